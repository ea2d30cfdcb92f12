package guarded

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// cutConn is a connection that a change has cut.
type cutConn struct{ transport.Conn }

func (cutConn) Close() error { return nil }

func (cutConn) Run(ctx context.Context, _ transport.Command) (r transport.Result, err error) {
	<-ctx.Done()
	return r, ctx.Err()
}

func TestSilenceNamesTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &node{name: "pve1", fresh: cutConn{}}
		_, err := n.send(t.Context(), verb("id", "status"))
		if want := "pve1 did not respond over SSH in time"; err == nil || err.Error() != want {
			t.Errorf("got %v, want %s", err, want)
		}
	})
}
