package lab

import (
	"context"
	"fmt"
	"time"
)

// now is the true time of day in the lab, as its time servers tell it.
func (l *Lab) now() time.Time { return time.Now().Add(time.Duration(l.skipped.Load())) }

func skipTime(_ context.Context, l *Lab, _ *host, f Fault) (func() error, error) {
	d, err := time.ParseDuration(f.Value)
	if err != nil || d <= 0 {
		return nil, fmt.Errorf("%q is not a positive duration such as 90s", f.Value)
	}
	l.skipped.Add(int64(d))
	return func() error { return nil }, nil // uptimes never go back
}
