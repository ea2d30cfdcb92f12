package members

import (
	"context"
	"fmt"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/api"
)

// Call makes an API call that writes, and repeats it while a lock of pmxcfs is taken. answer may be nil.
func Call(ctx context.Context, t module.Target, host string, c api.Call, answer any) error {
	var failed error
	try := func(ctx context.Context) error {
		conn, err := t.Conn(ctx, host)
		if err != nil {
			return err
		}
		if failed = api.Do(ctx, conn, c, answer); failed != nil && locked(failed.Error()) {
			return failed
		}
		return nil
	}
	if try(ctx) != nil {
		if err := t.WaitFor(ctx, module.Condition{Name: host + ": " + c.String(), Timeout: lockWait, Check: try}); err != nil {
			return err
		}
	}
	if failed != nil {
		return fmt.Errorf("%s: %w", host, failed)
	}
	return nil
}
