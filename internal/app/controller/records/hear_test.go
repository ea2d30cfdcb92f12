package records

import (
	"context"
	"io"
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/undo"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/stretchr/testify/require"
)

// keeping is a host with one file.
type keeping struct {
	transport.Conn
	log []byte
}

func (k keeping) Get(_ context.Context, _ string, to io.Writer) error {
	_, err := to.Write(k.log)
	return err
}

func TestTheUndoOfAScriptOnAnotherHostIsTakenFromThatHost(t *testing.T) {
	copyWith := func(script string) []byte {
		u := module.Undo{Host: "kube", Command: transport.Command{Script: script}, Origin: &undo.Origin{Host: "pve1"}}
		return logOf(t, nil, 0, line(t, "kube", event.UndoRegistered{ID: "x", Undo: u}))
	}
	logs := map[string][]byte{"pve1": copyWith("altered")}
	nodes := Nodes{
		Site:    &inventory.Site{Hosts: []inventory.Host{{Name: "pve1", Cluster: "lab"}, {Name: "kube"}}},
		Connect: func(_ context.Context, host string) (transport.Conn, error) { return keeping{log: logs[host]}, nil },
	}
	a := assembly{id: id}
	a.add(logs["pve1"], nodes.speaksFor("pve1"))
	require.False(t, nodes.hear(t.Context(), &a, "1.log"))

	logs["kube"] = copyWith("uncordon")
	require.True(t, nodes.hear(t.Context(), &a, "1.log"))
	_, history := a.journal()
	require.Len(t, history.Pending, 1)
	require.Equal(t, "uncordon", history.Pending[0].Undo.Command.Script)
}
