package records

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/plan/undo"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/stretchr/testify/require"
)

// undoListener is a node that notes whether it was sent an event of some kind.
type undoListener struct {
	transport.Conn
	kind     string
	received atomic.Bool
}

func (l *undoListener) Run(_ context.Context, c transport.Command) (transport.Result, error) {
	if strings.Contains(strings.Join(c.Argv, " "), l.kind) {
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
		require.Equal(t, !lacksLease, lastReachesNode(t, meta, undo.Started{ID: "u"}))
	}
}

func TestTheNodesLearnAtOnceThatTheUndoOfAScriptIsObsolete(t *testing.T) {
	for _, origin := range []*undo.Origin{{}, nil} { // The undo of a module does no harm, and is not worth a round trip.
		registered := event.UndoRegistered{ID: "u", Undo: module.Undo{Host: "pve1", Origin: origin}}
		require.Equal(t, origin != nil, lastReachesNode(t, journal.Meta{}, registered, event.UndoDone{ID: "u", ByChange: true}))
	}
}

// lastReachesNode reports whether a node has the last of some events by the time that the run goes on.
func lastReachesNode(t *testing.T, meta journal.Meta, bodies ...event.Body) (received bool) {
	synctest.Test(t, func(t *testing.T) {
		node := &undoListener{kind: bodies[len(bodies)-1].Kind()}
		run, err := (&journal.Store{Dir: t.TempDir()}).Create(meta)
		require.NoError(t, err)
		m := NewMirror(Config{
			Run: run, Site: &inventory.Site{Hosts: []inventory.Host{{Name: "pve1", Cluster: "lab"}}},
			Connect: func(context.Context, string) (transport.Conn, error) { return node, nil },
			Export:  func(m journal.Meta) journal.Meta { return m },
			Warn:    func(text string) { t.Error(text) },
		})
		for _, body := range bodies {
			e := event.Event{Host: "pve1", Body: body}
			require.NoError(t, run.Handle(t.Context(), e))
			require.NoError(t, m.Handle(t.Context(), e))
			require.NoError(t, m.Sync(t.Context()))
		}
		received = node.received.Load()
		require.NoError(t, m.Close())
		require.NoError(t, run.Close())
	})
	return received
}
