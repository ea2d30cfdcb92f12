package system

import (
	"context"
	"testing"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/stretchr/testify/require"
)

type lastCommand struct {
	transport.Conn
	sent transport.Command
}

func (l *lastCommand) Run(_ context.Context, c transport.Command) (transport.Result, error) {
	l.sent = c
	return transport.Result{}, nil
}

func TestAWrapperScriptIsSheltered(t *testing.T) {
	conn := &lastCommand{}
	command := transport.Command{Script: "/root/patch.sh"}
	require.NoError(t, conditions{}.perform(t.Context(), testkit.NewTarget(t, "a", conn), command, false, "patch", false, []int{0}))
	require.True(t, conn.sent.Sheltered)
}
