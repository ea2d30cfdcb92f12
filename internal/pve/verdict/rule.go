// Package verdict has the one rule that says why a recorded guest does not run, whether pxrun starts it, and whether it
// spoils the result. docs/architecture.md has the rule as a table.
package verdict

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/incident"
)

// Facts are all that the rule needs to know about one guest.
type Facts struct {
	// Guest is its present configuration, or what the record has if it is Gone.
	Guest guest.Guest
	Gone  bool
	// Runs says that it has a process on its node. Silent says that neither that node nor the cluster can tell.
	Runs, Silent bool
	// Unanswered says that its node was asked for traces, and has not answered.
	Unanswered bool
	Now        time.Time
	// Events are its own and the boots of all nodes, oldest first. Unread says why those of its node are incomplete.
	Events []incident.Event
	Unread string
	// Task is a running task that works on it. StoppedForBackup says that its latest backup has shut it down without a task.
	Task             string
	StoppedForBackup bool
	// Upgraded reports whether the run had changed a node at a time.
	Upgraded func(node string, at time.Time) bool
	// Worked says that the run has worked on its node, and Named that an open incident concerns it.
	Worked, Named bool
	// Written is the record's latest change.
	Written time.Time
	// Excuse names the argument or the acceptance that lets it stay down.
	Excuse string
}

// Verdict is the rule's answer for one guest.
type Verdict struct {
	Guest guest.Guest
	Found asfound.Guest
	// Cause is "" for a guest that runs. It has applied since Since, which is zero if that is not known.
	Cause  asfound.Cause
	Since  time.Time
	Detail string
	// Starts says that pxrun, or HA for it, starts the guest. Difference says that the run fails while it is down.
	Starts, Difference bool
	// Counted says that the run answers for the guest. Forgotten says that it concerns no run any more.
	Counted, Forgotten bool
	Excuse             string
	// Settling says that the cause may change within a minute, because a task or a trace is still to come.
	Settling bool

	// LastRan is the node on which it last ran, since Started if that is known, and CameFrom the node before.
	LastRan, CameFrom string
	Started           time.Time
	// Nodes are those on which it may have a process.
	Nodes []string
	// Failure is the error of its latest start, on the node FailedOn.
	FailedOn, Failure string
	// OwnLock says that a failed migration of pxrun has left the guest locked.
	OwnLock bool

	// WatchUntil is how long a restarted container must run before the next installation. EndedAgain is when it has failed to.
	WatchUntil, EndedAgain time.Time
	Outages                []Outage
	// Now is the time of the guest's node.
	Now time.Time
}

// settlesWithin is how long the last trace of an end may take to appear, and a restart to begin.
const settlesWithin = 15 * time.Second

// Judge applies the rule.
func Judge(found asfound.Guest, f Facts) Verdict {
	h := replay(found, f)
	v := Verdict{
		Guest: f.Guest, Found: found, Now: f.Now, Excuse: f.Excuse, Outages: h.outages, EndedAgain: h.endedAgain,
		LastRan: h.node, CameFrom: h.cameFrom, Started: h.started, Nodes: h.nodes(), FailedOn: h.failedOn, Failure: h.failure,
		Counted: found.Counted || found.Home != "" || f.Worked || f.Named,
		OwnLock: f.Guest.Lock == "migrate" && h.hasMigrated && found.Moves && f.Task == "",
	}
	v.Cause, v.Detail = h.decide()
	if v.WatchUntil = h.watchUntil(v.Cause); v.Cause == "" {
		return v
	}
	v.Since = h.since
	if h.cause == "" {
		v.Since = time.Time{}
		if h.migration != nil {
			v.Since = h.migration.At
		}
	}
	age := f.Now.Sub(v.Since)
	isOld := !v.Since.IsZero() && age > asfound.Relevance
	switch v.Cause {
	case asfound.Pxrun:
		v.Starts, v.Difference = true, true
	case asfound.Migration:
		failedOnUpdate := h.failure != "" && f.Upgraded(h.failedOn, f.Now)
		v.Starts, v.Difference = found.Moves || failedOnUpdate, true
	case asfound.Crash, asfound.NodeDown, asfound.EarlyEnd, asfound.Restart:
		v.Starts, v.Difference = !isOld, true
	case asfound.Paused, asfound.Offline:
		v.Difference = true
	case asfound.Unknown:
		v.Difference = !found.Reported
	case asfound.Busy:
		isOwed := slices.Contains([]asfound.Cause{asfound.Pxrun, asfound.Crash, asfound.NodeDown, asfound.EarlyEnd}, cmp.Or(h.cause, h.beforeStart))
		v.Difference = isOwed || found.Moves && h.migration != nil && h.migration.Node == found.Home
	default: // pxrun only mentions the guest
	}
	v.Forgotten = v.isForgotten(f.Written)
	if !v.Counted || v.Forgotten || v.Excuse != "" {
		v.Starts, v.Difference = false, false
	}
	untraced := v.Cause == asfound.Unknown && h.cause == "" && f.Unread == "" && !found.Awaited && !found.Reported && !v.Forgotten
	fresh := age < settlesWithin && (v.Cause == asfound.Restart || v.Cause == asfound.EarlyEnd)
	v.Settling = v.Counted && (untraced || fresh || v.Cause == asfound.Busy && !found.Awaited)
	return v
}

// isForgotten reports whether a guest was never seen running, or has stopped long after the record was written.
func (v Verdict) isForgotten(written time.Time) bool {
	found := v.Found
	unjudged, lastKnown := found.Judged == 0 || v.Started.Unix() > found.Judged, v.Since
	if v.IsMeant() || v.Since.IsZero() {
		lastKnown = v.Now
	}
	afterTheRun := found.Inherited && (unjudged || v.IsMeant()) && lastKnown.Sub(written) > asfound.Relevance
	return v.Cause == asfound.Unseen || afterTheRun && v.Cause != asfound.Pxrun && !found.Reported
}

// decide combines the history with the present. It returns "" for a guest that runs.
func (h *history) decide() (_ asfound.Cause, detail string) {
	f, g := h.facts, h.facts.Guest
	stopRequested := g.ByHA() && g.Managed.State != "started" && !h.found.Disabled
	leftByMigration := g.Lock == "migrate" && f.Task == "" && g.Status != "running" && g.Status != ""
	switch {
	case f.Gone:
		return asfound.Removed, ""
	case f.Runs && (pve.PausedByError(g.Status) || g.Kind == guest.VM && leftByMigration) && h.cause != asfound.Unseen:
		return asfound.Paused, g.Status
	case f.Runs:
		return "", ""
	case h.cause == asfound.Unseen:
		return h.cause, ""
	case stopRequested:
		return asfound.Person, ""
	case f.Silent && (h.cause == "" || h.cause == asfound.Pxrun), f.Unanswered && h.cause == "":
		return asfound.Offline, ""
	case f.Task != "" && g.Lock == "backup" && (h.cause == asfound.Restart || h.cause == asfound.Person || h.cause == "" && f.StoppedForBackup):
		return asfound.Backup, ""
	case f.Task != "" && g.Lock != "backup" && h.cause != asfound.Person && !h.noted:
		return asfound.Busy, f.Task
	case h.found.Disabled, g.ByHA() && slices.Contains([]asfound.Cause{"", asfound.Person, asfound.PowerOff, asfound.Unknown}, h.cause):
		return asfound.Restart, "" // The tasks of the HA manager look like a person's.
	case h.migration != nil && h.migration.Done && h.migration.Node == g.Node && g.Lock == "migrate":
		return asfound.Person, "" // It runs in another cluster now.
	case h.cause != "":
		return h.cause, h.detail
	}
	return h.decideWithoutEnd()
}

// decideWithoutEnd is for a guest whose traces show no end.
func (h *history) decideWithoutEnd() (_ asfound.Cause, detail string) {
	switch {
	case h.migration != nil && !h.movedOffline():
		return asfound.Migration, ""
	case h.migration != nil && h.young && !h.facts.Upgraded(h.node, h.migration.At): // Neither pxrun nor the update had touched it.
		return asfound.PowerOff, "or its QEMU has ended without a trace"
	}
	return asfound.Unknown, h.facts.Unread
}

// IsMeant reports whether the guest is down because somebody, or the guest itself, wants that.
func (v Verdict) IsMeant() bool { return v.Cause.IsMeant() }

// WouldEndAgain reports whether the guest is down because it has ended twice with the update, so that a start there is in vain.
func (v Verdict) WouldEndAgain() bool {
	return v.Cause == asfound.Crash && v.Since.Unix() == v.EndedAgain.Unix()
}

// AwaitsReturn reports whether the guest is down only because its node's drain has planned that.
func (v Verdict) AwaitsReturn() bool {
	return v.Starts && v.Found.Stops && v.Failure == "" && (v.Cause == asfound.Pxrun || v.Cause == asfound.NodeDown)
}

// Held is the verdict on a guest that AwaitsReturn, for as long as its node stays drained.
func (v Verdict) Held() Verdict {
	v.Starts, v.Difference, v.Excuse = false, false, "its node is drained"
	return v
}

// Refuges are the other nodes on which the guest has just run, the latest first.
func (v Verdict) Refuges() []string {
	if !v.Found.Moves {
		return nil
	}
	return lists.Without(lists.AppendNew([]string{v.LastRan}, v.CameFrom, v.Found.Home), v.Guest.Node, "")
}

// HAGaveUp reports whether the guest's HA resource is in the state "error".
func (v Verdict) HAGaveUp() bool { return v.Guest.ByHA() && v.Guest.Managed.Service.State == "error" }

// Problem is the name under which a site accepts that a guest stays down.
func Problem(g guest.Guest) checks.Problem { return pve.GuestDownProblem(key(g)) }

// key is a name such as "vm100".
func key(g guest.Guest) string { return fmt.Sprint(g.Kind, g.ID) }

var reasons = map[asfound.Cause]string{
	asfound.Person:    "it was stopped outside this run",
	asfound.Removed:   "it was removed outside this run",
	asfound.PowerOff:  "it powered itself off",
	asfound.Backup:    "a backup has shut it down, and will start it again",
	asfound.Busy:      "a task is working on it",
	asfound.Pxrun:     "pxrun shut it down",
	asfound.Migration: "a migration has left it stopped",
	asfound.Restart:   "it did not start again",
	asfound.NodeDown:  "it went down with its node",
	asfound.Crash:     "it crashed",
	asfound.EarlyEnd:  "it stopped soon after its start",
	asfound.Paused:    "an error has paused it",
	asfound.Offline:   "its node does not answer",
	asfound.Unknown:   "no trace shows why it has stopped",
}

// Why says why the guest does not run.
func (v Verdict) Why() string {
	why := reasons[v.Cause]
	if v.Detail != "" {
		why += " (" + v.Detail + ")"
	}
	switch {
	case v.IsMeant():
	case v.HAGaveUp():
		why += "; the HA manager has stopped retrying"
	case v.Failure != "":
		why += fmt.Sprintf("; its start on %s failed: %s", v.FailedOn, humanize.Shorten(v.Failure, 200))
	}
	return why
}

// Saw describes the guest's state.
func (v Verdict) Saw() string {
	state := "is not running"
	switch {
	case v.Cause == asfound.Removed:
		return v.Guest.String() + " was removed outside this run"
	case v.Cause == asfound.Offline:
		return fmt.Sprintf("%s last ran on %s, which does not answer", v.Guest, v.Guest.Node)
	case v.Cause == asfound.Paused:
		state = "is paused"
	case v.HAGaveUp():
		state = "is in state error"
	}
	locked := ""
	if v.Guest.Lock != "" {
		locked = ", and is locked (" + v.Guest.Lock + ")"
	}
	return fmt.Sprintf("%s %s on %s%s: %s", v.Guest, state, v.Guest.Node, locked, v.Why())
}

// Fix is the command that makes the guest run again, on its node; "" if there is nothing to do.
func (v Verdict) Fix() string {
	g := v.Guest
	command := func(verb string) string { return fmt.Sprintf("%s %s %d", g.Kind.Tool(), verb, g.ID) }
	fix := command("start")
	switch {
	case v.IsMeant(), v.Cause == asfound.Backup, v.Cause == asfound.Busy:
		return ""
	case v.HAGaveUp():
		fix = fmt.Sprintf("ha-manager set %s --state disabled && sleep 30 && ha-manager set %[1]s --state started", g.SID())
	case v.Cause == asfound.Paused && g.Status != "internal-error":
		fix = command("resume")
	case v.Cause == asfound.Paused:
		fix = command("stop") + " && " + fix
	}
	if g.Lock == "migrate" {
		return command("unlock") + " && " + fix
	}
	return fix
}

// Result is the verdict as a run reports it.
func (v Verdict) Result(cluster string) module.GuestDown {
	return module.GuestDown{
		ID: v.Guest.ID, Guest: v.Guest.String(), Cluster: cluster, Node: v.Guest.Node, Cause: v.Cause, Why: v.Why(), Since: v.Since.UTC(),
		Difference: v.Difference, Problem: Problem(v.Guest).Name(), Excuse: v.Excuse, Fix: v.Fix(),
	}
}

// Remembered is the guest's entry with the cause, if that cause is one of the past, which later reads may no longer show.
func (v Verdict) Remembered(g asfound.Guest) asfound.Guest {
	g.Counted = v.Counted
	switch v.Cause {
	case asfound.Backup, asfound.Busy, asfound.Paused, asfound.Offline, asfound.Unknown, asfound.Unseen, asfound.Restart:
	default:
		if v.Cause == asfound.EarlyEnd && v.Starts {
			g.Retried = v.Now.Unix()
		}
		if v.Cause != g.Cause || v.Since.Unix() > g.Judged {
			g.Cause, g.Detail, g.Down, g.Judged = v.Cause, v.Detail, v.Since.Unix(), v.Now.Unix()
		}
	}
	return g
}
