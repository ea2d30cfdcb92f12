package upgrade

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/modules/internal/incidents"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// An update can break a node's "functions", such as the tools qm and pct or the web interface, while all its services
// still run. Guests must not migrate back to such a node. The return to service (type filling) therefore wraps each of
// its changes with afterFunctionTest.

// functionTest holds the result of the test, which all changes of one return to service share.
type functionTest struct {
	begun atomic.Bool
	// done is closed when the fields below are set. Changes of one group wait for it in parallel.
	done chan struct{}
	err  error
	// tolerated are the functions that fail, but do not keep the node out of service.
	tolerated []string
}

// afterFunctionTest makes changes depend on the test. The test is not a change of its own.
func (f filling) afterFunctionTest(changes []module.Change) []module.Change {
	for i, change := range changes {
		changes[i].Apply = func(ctx context.Context, t module.Target) error {
			if err := f.testFunctionsOnce(ctx, t); err != nil {
				return module.Untouched(err)
			}
			return change.Apply(ctx, t)
		}
	}
	return changes
}

// testFunctionsOnce runs the test for the first caller. Other callers wait for its result.
func (f filling) testFunctionsOnce(ctx context.Context, t module.Target) error {
	test := f.functions
	if isFirst := !test.begun.Swap(true); isFirst {
		defer close(test.done)
		// CheckNode tests the functions, and searches the node's log for incidents since the drain moved the guests away.
		// Confirming a failure takes up to five minutes. The guests that went down with the node must not stay off that long,
		// so CheckNode calls startGuests before that wait.
		startGuests := sync.OnceFunc(func() { f.startStoppedGuests(ctx, t) })
		drainRecord := f.l
		test.tolerated, test.err = incidents.CheckNode(ctx, t, f.node, drainRecord.GuestsAwaySince(), startGuests)
		if test.err != nil && ctx.Err() == nil { // CheckNode may have failed before it called startGuests
			startGuests()
		}
		return test.err
	}
	select {
	case <-test.done:
		if test.err != nil { // the first change reports the cause
			return errors.New("not started")
		}
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// hasBrokenTool reports whether the tool that unlocks and starts the guest, qm or pct, is broken on the node.
func (test *functionTest) hasBrokenTool(g guest.Guest) bool {
	return slices.Contains(test.tolerated, g.Kind.Tool())
}

// refuseHAContainers keeps the node in maintenance if pct is broken, even if that failure is tolerated. The HA manager
// would stop the node's containers, move them back, and leave them locked.
func (f filling) refuseHAContainers() error {
	for _, g := range f.w.Guests {
		if g.Kind == guest.CT && f.returnsByHA(g) && f.functions.hasBrokenTool(g) {
			return module.Refusals{{
				Host: f.node, Gate: "return " + f.node + " to service",
				Saw:     "pct does not work, so " + g.String() + " would stay down after the HA manager has migrated it back",
				Problem: "function:" + f.node + ":pct",
				Want:    "a node that can start its HA containers", Look: "pct list", Fix: "repair pct, or roll the update back",
			}}
		}
	}
	return nil
}

// startingGuestsOnFailure is for a change that precedes the starts of the stopped guests. Its failure must not keep them down.
func (f filling) startingGuestsOnFailure(change module.Change) module.Change {
	apply := change.Apply
	change.Apply = func(ctx context.Context, t module.Target) error {
		err := apply(ctx, t)
		if err != nil && ctx.Err() == nil {
			f.startStoppedGuests(ctx, t)
		}
		return err
	}
	return change
}

// startStoppedGuests starts the guests that went down with the node, although its test has failed. They can run
// nowhere else, and a broken web interface is no reason to keep them off. If the drain has suspended HA for a guest, HA
// stays suspended.
func (f filling) startStoppedGuests(ctx context.Context, t module.Target) {
	queue := &moves.StartQueue{Servers: f.w.servers}
	for _, entry := range f.inStartOrder() {
		g, stillStopped := f.down(entry)
		stoppedByUser := f.staysStopped(entry.SID)
		if !stillStopped || !entry.DownWithNode() || stoppedByUser || g.Node != f.node {
			continue
		}
		// onLocked tells the queue that this start is waiting for the guest's lock.
		queue.Add(g, func(ctx context.Context, t module.Target, onLocked func()) error {
			stoppedAt := f.stoppedAt(ctx, t, entry.SID)
			err := f.runStartScript(ctx, t, g, entry, onLocked)
			if err == nil {
				f.recordDowntime(ctx, t, g, stoppedAt)
			}
			return moves.RecordStart(ctx, t, g, err)
		})
	}
	for _, start := range queue.Starts {
		if err := start.Run(ctx, t); err != nil {
			t.Warn(f.node, start.Guest.String()+" stays stopped: "+moves.FirstLine(err))
		}
	}
}
