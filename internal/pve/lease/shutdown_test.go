package lease

import (
	"context"
	"fmt"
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
	for _, c := range []struct {
		state         string
		noLogin, lost bool
	}{
		{state: "stopping"},
		{state: "", noLogin: true},
		{state: "unknown", noLogin: true},
		{state: "running", lost: true},
		{state: "running", noLogin: true, lost: true}, // a shutdown is only scheduled
		{state: "", lost: true},                       // the host has no systemd
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			w := newWorld(t, "pve1")
			h := New(Config{}).holding("run1", []byte("{}"), func(_ context.Context, host string) (transport.Conn, error) {
				return systemState{w.conns[host], c.state}, nil
			})
			_, err := h.step(t.Context(), "take", "pve1")
			require.NoError(t, err)

			if c.noLogin {
				require.NoError(t, os.WriteFile(w.path("../nologin"), nil, 0o600))
			}
			require.NoError(t, os.RemoveAll(w.path("lock-pve1"))) // as when /run/lock is unmounted
			require.Error(t, h.renew(t.Context(), "pve1"))
			require.Equal(t, c.lost, h.lost() != nil)
		})
	}
}
