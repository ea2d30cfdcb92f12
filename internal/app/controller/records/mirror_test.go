package records

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/plan/undo"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/stretchr/testify/require"
)

// undoListener is a node that notes whether it was sent the start of an undo.
type undoListener struct {
	transport.Conn
	received atomic.Bool
}

func (l *undoListener) Run(_ context.Context, c transport.Command) (transport.Result, error) {
	if strings.Contains(strings.Join(c.Argv, " "), "undo_started") {
		l.received.Store(true)
	}
	return transport.Result{}, nil
}

func TestTheNodesLearnOfAnUndoBeforeItRuns(t *testing.T) {
	for _, lacksLease := range []bool{false, true} {
		var meta journal.Meta
		if lacksLease { // A resume starts its mirror only when it has the lease.
			meta.Resumed = []journal.Resumption{{}}
		}
		run, err := (&journal.Store{Dir: t.TempDir()}).Create(meta)
		require.NoError(t, err)
		node := &undoListener{}
		m := NewMirror(Config{
			Run: run, Site: &inventory.Site{Hosts: []inventory.Host{{Name: "pve1", Cluster: "lab"}}},
			Connect: func(context.Context, string) (transport.Conn, error) { return node, nil },
			Export:  func(m journal.Meta) journal.Meta { return m },
			Warn:    func(text string) { t.Error(text) },
		})
		e := event.Event{Host: "pve1", Body: undo.Started{ID: "u"}}
		require.NoError(t, run.Handle(t.Context(), e))
		require.NoError(t, m.Handle(t.Context(), e))
		require.NoError(t, m.Sync(t.Context()))

		require.Equal(t, !lacksLease, node.received.Load())
		require.NoError(t, m.Close())
		require.NoError(t, run.Close())
	}
}
