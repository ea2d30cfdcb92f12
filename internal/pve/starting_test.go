package pve

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

// startingNode reports a state of pveproxy until the service is ready. Only a fresh read sees the change.
type startingNode struct {
	transport.Conn
	state string
	ready time.Time
}

func (n startingNode) Run(ctx context.Context, _ transport.Command) (transport.Result, error) {
	if transport.WantsFresh(ctx) && !time.Now().Before(n.ready) {
		n.state = "active"
	}
	text := "@@n begin\n@@n units\nId=pveproxy.service\nLoadState=loaded\nActiveState=" + n.state + "\n@@n rc 0\n@@n end\n"
	return transport.Result{Stdout: []byte(text)}, nil
}

func TestAStartingServiceIsReadAgain(t *testing.T) {
	const soon = 3 * time.Second
	for _, c := range []struct {
		state         string
		needs, waited time.Duration
	}{
		{"activating", soon, soon},
		{"reloading", soon, soon},
		{"inactive\nJob=81", soon, soon},
		{"deactivating\nJob=81", soon, soon},
		{"inactive\nJob=", soon, 0},
		{"activating\nSubState=auto-restart", soon, 0},
		{"activating", time.Hour, startLimit},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			s := ReadNode(t.Context(), "pve1", startingNode{state: c.state, ready: began.Add(c.needs)}, Options{})
			require.Equal(t, c.waited, time.Since(began), c.state)
			require.Equal(t, c.waited == c.needs, s.Units["pveproxy"].Running(), c.state)
		})
	}
}
