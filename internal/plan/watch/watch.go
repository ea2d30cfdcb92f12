// Package watch is how the engine has a rolling block watched for incidents, without knowing what they are (ADR 100).
package watch

import (
	"context"

	"github.com/pxrun/pxrun/engine/module"
)

// Gate is the gate of every refusal that reports an incident. Decisions read the code of the refusal.
const Gate = "an incident stops the update"

// Keeper is a Roller that watches its block.
type Keeper interface {
	// Watch gets the arguments of the Roller's task on each host. It is nil if the block spreads no update.
	Watch(t module.Target, args []any) Watch
}

// Watch lasts for one plan of a block, or for one pass through it. Its refusals are the open incidents.
type Watch interface {
	// Plan judges what has happened since an unfinished update began. It writes nothing.
	Plan(ctx context.Context, t module.Target) error
	// Unfinished reports whether the last call has met such an update.
	Unfinished() bool
	// BeforeTurn is called before a host is chosen. The hosts in finish may go on despite the error: they have the
	// update already, and are out of service.
	BeforeTurn(ctx context.Context, t module.Target) (finish []string, err error)
	// BeforeChange is called before a host gets the update.
	BeforeChange(ctx context.Context, t module.Target, host string) error
	// Poll is called repeatedly during a soak. It waits for a fault that may pass, as the calls above do.
	Poll(ctx context.Context, t module.Target) error
	// End is called after the last turn, unless the run was interrupted.
	End(ctx context.Context, t module.Target, how Ending) error
	// Suspects has the first open incident of each node, as of the last call.
	Suspects() map[string]string
	// Remaining refuses the incidents that the cluster has on record, after End.
	Remaining(ctx context.Context, t module.Target) error
}

// Ending is how a block has ended.
type Ending int

const (
	// Complete says that all its hosts are through.
	Complete Ending = iota
	// Postponed says that some are left for the next run.
	Postponed
	// Failed says that a host has failed or was refused. It may be in any state.
	Failed
)

// RollKeeper is a target that keeps the last input of its block's Roller.
type RollKeeper interface{ LastRoll() module.Roll }

// RollOf is what the Roller of the task's block was last asked in this run; the zero value if nothing.
func RollOf(t module.Target) module.Roll {
	if keeper, ok := t.(RollKeeper); ok {
		return keeper.LastRoll()
	}
	return module.Roll{}
}

// Watched is a target that knows the watch of its task's rolling block.
type Watched interface{ BlockWatch() Watch }

// Of returns the watch of the task's rolling block during a run, or nil.
func Of(t module.Target) Watch {
	if watched, ok := t.(Watched); ok {
		return watched.BlockWatch()
	}
	return nil
}
