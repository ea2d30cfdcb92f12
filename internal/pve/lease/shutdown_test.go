package lease

import (
	"context"
	"os"
	"testing"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

// systemState is a host whose systemd reports a state.
type systemState struct {
	transport.Conn
	state string
}

func (c systemState) Run(ctx context.Context, cmd transport.Command) (transport.Result, error) {
	cmd.Script = "systemctl() { echo " + c.state + "; }\n" + cmd.Script
	return c.Conn.Run(ctx, cmd)
}

func TestAHostThatShutsDownHasNotLostTheLease(t *testing.T) {
	for state, lost := range map[string]bool{"stopping": false, "running": true} {
		t.Run(state, func(t *testing.T) {
			w := newWorld(t, "pve1")
			h := New(Config{}).holding("run1", []byte("{}"), func(_ context.Context, host string) (transport.Conn, error) {
				return systemState{w.conns[host], state}, nil
			})
			_, err := h.step(t.Context(), "take", "pve1")
			require.NoError(t, err)

			require.NoError(t, os.RemoveAll(w.path("lock-pve1"))) // as when /run/lock is unmounted
			require.Error(t, h.renew(t.Context(), "pve1"))
			require.Equal(t, lost, h.lost() != nil)
		})
	}
}
