package members

import (
	"context"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/unread"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// ReadClock returns the time by the clock of a host.
func ReadClock(ctx context.Context, t module.Target, host string) (time.Time, error) {
	r, err := Try(ctx, t, host, transport.Command{Argv: []string{"date", "+%s.%N"}, Timeout: 10 * time.Second})
	if err != nil {
		return time.Time{}, fmt.Errorf("%s: cannot read the clock: %w", host, err)
	}
	now, err := pve.ParseUnixTime(r.Out())
	if err != nil {
		return time.Time{}, unread.Output("date +%s.%N", r.Out())
	}
	return now, nil
}
