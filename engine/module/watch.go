package module

import (
	"context"
	"time"
)

// The engine checks for incidents during a rolling block. Modules implement the checks, so the engine need not know what an
// incident is (ADR 100). An incident is a failure after an update, such as a crashed guest. It stops the upgrade of the remaining
// nodes. A soak is the time for which an upgraded node is watched before the next one begins.

// IncidentGate is the heading of every refusal that reports an incident. It is only for display: test the refusal's code instead.
const IncidentGate = "an incident stops the update"

// Watcher is implemented by a Roller, the module that orders a rolling block's hosts, if it also checks for
// incidents.
type Watcher interface {
	// Watch receives the arguments of the Roller's task on each host. It returns nil if the block installs no update.
	Watch(t Target, args []any) Watch
}

// Watch checks for incidents during one plan or one execution of a rolling block. Its methods return unresolved
// incidents as refusals. An update is unfinished while only some of the nodes have it.
type Watch interface {
	// Plan checks for incidents since an unfinished update began. It writes nothing.
	Plan(ctx context.Context, t Target) error
	// Unfinished reports whether the latest check found an unfinished update.
	Unfinished() bool
	// BeforeHost is called before a host is chosen. The hosts in finish may go on despite the error: they have the
	// update already, and are out of service.
	BeforeHost(ctx context.Context, t Target) (finish []string, err error)
	// BeforeChange is called before a host gets the update.
	BeforeChange(ctx context.Context, t Target, host string) error
	// Poll is called repeatedly during a soak. Like the other checks, it gives a temporary fault time to clear.
	Poll(ctx context.Context, t Target) error
	// End is called after the work on the last host, unless the run was interrupted.
	End(ctx context.Context, t Target, how Ending) error
	// Suspects has the first open incident of each node, as of the latest check. It omits Ceph's, which no rollback ends.
	Suspects() map[string]string
	// EndangersGuests checks again during a rollback, and reports whether a host has a fault that endangers guests.
	EndangersGuests(ctx context.Context, t Target, host string) bool
	// KnowsHazardOn is EndangersGuests as of the latest check.
	KnowsHazardOn(host string) bool
	// Remaining returns refusals for the incidents that are still recorded in the cluster after End.
	Remaining(ctx context.Context, t Target) error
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
	// BlockComplete means that all hosts of the block are finished.
	BlockComplete Ending = iota
	// BlockPostponed means that some hosts are left for the next run.
	BlockPostponed
	// BlockFailed says that a host has failed or was refused. It may be in any state.
	BlockFailed
)

// Alert is recorded as soon as a run finds incidents, which may be long before the run ends.
type Alert struct {
	// Names are the names of the problems, and Saw describes each.
	Names []string `json:"names"`
	Saw   []string `json:"saw"`
	// MayPass means that the run has not stopped, and is waiting for these faults to clear.
	MayPass bool `json:"may_pass,omitempty"`
}

// Kind names the record.
func (Alert) Kind() string { return "incident" }

// Activity is what a run is currently doing to a host. It determines whether an unresponsive host counts as an
// incident.
type Activity int

const (
	// Idle is a host on which no task of a rolling block runs.
	Idle Activity = iota
	// Working is a host whose tasks run. They have their own time limits, and a hook may reboot the host.
	Working
	// Rebooting is a host whose return from a reboot the run is waiting for.
	Rebooting
)
