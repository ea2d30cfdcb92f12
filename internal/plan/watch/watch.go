// Package watch defines the interfaces through which the engine checks for incidents during a rolling block. Modules
// implement the checks, so the engine need not know what an incident is (ADR 100).
//
// An incident is a failure after an update, such as a crashed guest. It stops the upgrade of the remaining nodes. A
// soak is the time for which an upgraded node is watched before the next one begins.
package watch

import (
	"context"
	"time"

	"github.com/pxrun/pxrun/engine/module"
)

// Gate is the heading of every refusal that reports an incident. It is only for display: test the refusal's code instead.
const Gate = "an incident stops the update"

// Keeper is implemented by a module.Roller, the module that orders a rolling block's hosts, if it also checks for
// incidents.
type Keeper interface {
	// Watch receives the arguments of the Roller's task on each host. It returns nil if the block installs no update.
	Watch(t module.Target, args []any) Watch
}

// Watch checks for incidents during one plan or one execution of a rolling block. Its methods return unresolved
// incidents as refusals. An update is unfinished while only some of the nodes have it.
type Watch interface {
	// Plan checks for incidents since an unfinished update began. It writes nothing.
	Plan(ctx context.Context, t module.Target) error
	// Unfinished reports whether the latest check found an unfinished update.
	Unfinished() bool
	// BeforeHost is called before a host is chosen. The hosts in finish may go on despite the error: they have the
	// update already, and are out of service.
	BeforeHost(ctx context.Context, t module.Target) (finish []string, err error)
	// BeforeChange is called before a host gets the update.
	BeforeChange(ctx context.Context, t module.Target, host string) error
	// Poll is called repeatedly during a soak. Like the other checks, it gives a temporary fault time to clear.
	Poll(ctx context.Context, t module.Target) error
	// End is called after the work on the last host, unless the run was interrupted.
	End(ctx context.Context, t module.Target, how Ending) error
	// Suspects has the first open incident of each node, as of the latest check. It omits Ceph's, which no rollback ends.
	Suspects() map[string]string
	// EndangersGuests reports whether the update that is being rolled back has an open incident that endangers the guests of a host.
	EndangersGuests(host string) bool
	// Remaining returns refusals for the incidents that are still recorded in the cluster after End.
	Remaining(ctx context.Context, t module.Target) error
}

const (
	// pollEvery leaves time to confirm a fault and to send its notification within two minutes.
	pollEvery = 45 * time.Second
	// rehearsedPolls limits the checks during one soak of a rehearsal, in which days pass in seconds.
	rehearsedPolls = 20
)

// PollInterval is the pause between the calls of Watch.Poll during a soak.
func PollInterval(soak time.Duration, rehearsal bool) time.Duration {
	if rehearsal {
		return max(pollEvery, soak/rehearsedPolls)
	}
	return pollEvery
}

// Ending is how a block has ended.
type Ending int

const (
	// Complete means that all hosts of the block are finished.
	Complete Ending = iota
	// Postponed means that some hosts are left for the next run.
	Postponed
	// Failed says that a host has failed or was refused. It may be in any state.
	Failed
)

// RollKeeper is a target that keeps the last input of its block's Roller.
// That input lists the block's hosts with their planned work, so a task can see what is ahead on the other hosts.
type RollKeeper interface{ LastRoll() module.Roll }

// RollOf returns the last input that the Roller of the task's block received in this run, or the zero value.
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
