package verdict

import (
	"cmp"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/incident"
)

// A container's power-off and its dead init leave the same traces. An end is suspect if the container had been running
// for establishedAfter, and has not outlived suspectWithin after pxrun started it on an upgraded node. So is an end
// that follows any start at once.
const (
	establishedAfter = time.Hour
	suspectWithin    = 10 * time.Minute
	// watchMargin is how much longer than its last life a restarted container must run.
	watchMargin = time.Minute
	// A fault tends to end each life after the same time, and an owner does not. Lives that differ take mostEnds to prove it.
	mostEnds = 3
)

// Outage is a time in which a guest was down, although nobody had planned that.
type Outage struct {
	Cause  asfound.Cause
	Node   string
	Detail string
	// From is zero if the traces do not tell. Until is zero while the guest is down.
	From, Until time.Time
}

// history replays the events of one guest. The last event decides.
type history struct {
	found asfound.Guest
	facts Facts

	// cause is "" while the guest should be running. It has applied since the time since.
	cause  asfound.Cause
	since  time.Time
	detail string
	// beforeStart is the cause that a start has yet to end, because its task is still running.
	beforeStart asfound.Cause
	// node is where the guest last ran, and started is when it began there.
	node, cameFrom string
	started        time.Time
	// noted says that pxrun has shut the guest down, and asked that somebody's shutdown has timed out.
	noted, asked bool
	// migration is the latest one since the guest's start.
	migration *incident.Event
	// hasMigrated says that any migration has begun since the guest was found.
	hasMigrated bool
	// switchedOn is the latest of its starts that no migration has caused.
	switchedOn time.Time
	// restart is the start of a VM that seemed to be running. The trace of its end may follow by seconds.
	restart *incident.Event
	// failedOn is the node on which the guest's latest start has failed.
	failedOn, failure string
	stoppedIn         string // the backup that may have shut the guest down, and then starts it without a task

	// young says that the guest may exist for one short job. probation says that pxrun has caused its present start, on an
	// upgraded node or after a suspect end.
	young, probation, startedAtHome bool
	// lived is the longest of the lives that have ended suspiciously, until a later life has outlasted it, and ends is their
	// number. endedAgain is when an end has confirmed the suspicion.
	lived      time.Duration
	ends       int
	endedAgain time.Time
	// endedWithUpdate says that the first of those ends was on an upgraded node.
	endedWithUpdate bool
	// leftUpdate says that the container has since moved to a node without the update, where its life proves nothing.
	leftUpdate bool

	outages []Outage
}

func replay(found asfound.Guest, f Facts) *history {
	h := &history{found: found, facts: f, node: cmp.Or(found.Node, f.Guest.Node)}
	if found.Cause == asfound.Unseen {
		h.cause = asfound.Unseen
	}
	began, remembered := time.Unix(found.Found, 0), found.Judged == 0
	events := slices.Clone(f.Events)
	for i := range events {
		h.bringForward(events[i:])
		e := events[i]
		gaveCause := e.Kind == incident.Ended && e.At.Unix() == found.Down // It may have been judged in the same second.
		if !remembered && e.At.Unix() >= found.Judged && !gaveCause {
			h.remember()
			remembered = true
		}
		isEarlier := e.At.Before(began) || e.At.Equal(began) && e.Node == found.Node // Both times are whole seconds.
		if e.Kind == incident.Started && e.ByTask && isEarlier {
			h.young = h.young || began.Sub(e.At) < establishedAfter && !isService(f.Guest) && !continuesLife(e, events[:i])
		} else if !e.Until.Before(began) {
			h.apply(e)
		}
	}
	if !remembered {
		h.remember()
	}
	return h
}

// bringForward orders the events of one second, which is all that tasks record: a guest leaves its node before it arrives on another.
func (h *history) bringForward(rest []incident.Event) {
	for i := 0; i < len(rest) && rest[i].At.Equal(rest[0].At); i++ {
		if e := rest[i]; e.Node == h.node {
			copy(rest[1:], rest[:i])
			rest[0] = e
			return
		}
	}
}

// isService reports whether a guest is configured to run at all times.
func isService(g guest.Guest) bool { return g.OnBoot || g.ByHA() }

// continuesLife reports whether a start only ends a reboot or a migration, such as that of an earlier upgrade.
func continuesLife(start incident.Event, before []incident.Event) bool {
	return slices.ContainsFunc(before, func(e incident.Event) bool {
		return (e.Kind == incident.Migrating || e.Kind == incident.Restarting) && start.At.Sub(e.Until) < time.Minute
	})
}

// remember applies the stored cause, whose traces may be gone.
func (h *history) remember() {
	if h.cause != h.found.Cause {
		h.cause, h.detail, h.since = h.found.Cause, h.found.Detail, time.Unix(h.found.Down, 0)
	}
}

func (h *history) apply(e incident.Event) {
	switch e.Kind {
	case incident.Started:
		h.start(e)
	case incident.StartFailed:
		h.failedOn, h.failure = e.Node, e.Detail
	case incident.StopNoted:
		// Only a running guest gets a note, so it has run after that boot. A jump of the node's clock also looks like a boot.
		if h.cause == "" || h.cause == asfound.NodeDown {
			h.end(asfound.Pxrun, e)
			h.noted = true
		}
	case incident.Stopped:
		if h.cause == "" || h.cause == asfound.Unseen { // A backup starts only a VM that it has found running.
			h.stoppedIn = e.Backup
		}
		if !h.noted {
			h.end(asfound.Person, e)
		}
	case incident.Destroyed:
		h.end(asfound.Removed, e)
	case incident.StopFailed:
		h.asked = true
	case incident.Restarting:
		if h.cause == "" {
			h.end(asfound.Restart, e)
		}
	case incident.Migrating:
		h.migration, h.hasMigrated = &e, true
	case incident.NodeBooted:
		if h.cause == "" && e.Node == h.node && !h.hasLeft() {
			h.end(asfound.NodeDown, e)
		}
	default:
		if e.Node == h.node || h.cause == asfound.Unseen { // Otherwise a failed migration has ended on its target.
			h.processEnded(e)
		}
	}
}

// hasLeft reports whether the guest has migrated to a node whose traces show no start, perhaps because they cannot be read.
func (h *history) hasLeft() bool {
	return h.migration != nil && h.migration.Done && h.migration.Node == h.node && h.node != h.facts.Guest.Node
}

// movedOffline reports whether a VM had ended before its latest migration, which then has not stopped it.
// Proxmox VE logs no end if the configuration leaves the node within a second.
func (h *history) movedOffline() bool {
	return h.facts.Guest.Kind == guest.VM && h.hasLeft() && h.facts.Unread == ""
}

func (h *history) start(e incident.Event) {
	migrated := h.migration != nil || e.Arrives
	switch {
	case e.Arrives && e.Node != h.facts.Guest.Node && !h.arrived(e):
		return
	case h.cause != "" && !e.ByTask && e.Backup != "" && e.Backup != h.stoppedIn && h.facts.Guest.Kind == guest.VM: // the QEMU of a stopped VM's backup
		return
	case h.cause == "" && e.Node == h.node && !migrated && !e.ByTask: // a reboot from inside
		return
	case h.cause == "" && e.Node != h.node && !migrated && h.facts.Guest.ByHA(): // HA has recovered it from a failed node
		h.outages = append(h.outages, Outage{Cause: asfound.NodeDown, Node: h.node})
	}
	if h.restart = nil; h.cause == "" && e.Node == h.node && !migrated && h.facts.Guest.Kind == guest.VM {
		h.restart = &e
	}
	h.setProbation(e, migrated)
	if !migrated {
		h.switchedOn = e.At
	}
	if last := len(h.outages) - 1; last >= 0 && h.outages[last].Until.IsZero() {
		h.outages = append(h.outages[:last:last], h.outages[last])
		h.outages[last].Until = e.Until
	}
	if e.Node != h.node {
		h.cameFrom = h.node
	}
	if e.ByTask {
		h.stoppedIn = ""
	}
	if h.beforeStart = ""; e.ByTask && !e.Done {
		h.beforeStart = h.cause
	}
	h.cause, h.detail, h.node, h.started = "", "", e.Node, e.At
	h.noted, h.asked, h.migration, h.failedOn, h.failure = false, false, nil, "", ""
}

func (h *history) setProbation(start incident.Event, migrated bool) {
	upgraded := h.facts.Upgraded(start.Node, start.At)
	firstAtHome := upgraded && h.found.Stops && start.Node == h.found.Home && !h.startedAtHome
	restarted := h.cause == asfound.EarlyEnd && (h.found.Retried > 0 || h.facts.Guest.ByHA())
	restarted = restarted || upgraded && h.cause == asfound.Crash && h.since.Equal(h.endedAgain)
	// A migration or a reboot during the watch proves nothing. But an end on a node without the update says nothing about the update.
	cutShort := upgraded && h.cause != asfound.PowerOff && h.isSuspect(start.At)
	if upgraded && !h.endedWithUpdate {
		h.lived, cutShort = 0, false
	}
	h.probation = restarted || cutShort || upgraded && (firstAtHome || h.found.Moves && (migrated || start.Node != h.node))
	h.startedAtHome = h.startedAtHome || firstAtHome
	h.leftUpdate = !upgraded && h.endedWithUpdate && h.cause != asfound.PowerOff && h.isSuspect(start.At)
	if !restarted && !cutShort && !h.leftUpdate {
		h.lived = 0
	}
}

// isSuspect reports whether a container has ended suspiciously, and no later life has been long enough to clear it.
func (h *history) isSuspect(at time.Time) bool {
	return h.lived > 0 && (h.leftUpdate || h.watchedFor(at) < h.lived+watchMargin)
}

// watchUntil is the earliest time at which a container can be cleared; zero if there is nothing to wait for. verdict is its present cause.
func (h *history) watchUntil(verdict asfound.Cause) time.Time {
	switch {
	case h.leftUpdate: // The watch continues when it returns to an upgraded node.
	case h.lived > 0 && verdict == "" && h.cause == "":
		return h.started.Add(h.lived + watchMargin)
	case h.isSuspect(h.facts.Now) && (h.cause == asfound.Restart && verdict == "" || verdict == asfound.Restart || verdict == asfound.Busy):
		return h.facts.Now.Add(h.lived + watchMargin)
	}
	return time.Time{}
}

// watchedFor is how long the guest's latest life has lasted, if the next one begins at a time.
func (h *history) watchedFor(next time.Time) time.Duration {
	switch {
	case h.cause != "":
		return h.since.Sub(h.started)
	case h.migration != nil:
		return h.migration.At.Sub(h.started)
	}
	return next.Sub(h.started)
}

// arrived reports whether the live migration of a start has succeeded, or a later one has left from its node.
func (h *history) arrived(start incident.Event) bool {
	return slices.ContainsFunc(h.facts.Events, func(e incident.Event) bool {
		const skew = 5 * time.Second
		covers := e.At.Sub(start.At) <= skew && start.At.Sub(e.Until) <= skew
		return e.Kind == incident.Migrating && e.Done && covers
	})
}

func (h *history) processEnded(e incident.Event) {
	restart := h.restart
	h.restart = nil
	livesOn := h.facts.Runs || slices.ContainsFunc(h.facts.Events, func(later incident.Event) bool { return later.At.After(e.At) && later.Node == e.Node })
	switch {
	case restart != nil && livesOn && h.cause == "" && e.At.Sub(restart.At) <= settlesWithin:
		if e.Kind == incident.Crashed {
			h.outages = append(h.outages, Outage{Cause: asfound.Crash, Node: e.Node, Detail: e.Detail, From: restart.At, Until: restart.Until})
		}
	case e.Terminated && h.cause == "" && e.Backup != "" && e.Backup == h.stoppedIn:
		// A backup ends only the QEMU of a stopped VM, so the shutdown during that job was not the job's own.
		e.Detail = ""
		h.end(asfound.Person, e)
	case e.Kind == incident.Crashed && (h.cause == "" || e.Backup == ""):
		h.node = e.Node
		h.end(asfound.Crash, e)
	case h.diedWithUpdate(e):
		e.Detail = "it ended by itself after the update"
		h.end(asfound.Crash, e)
	case h.cause != "": // pxrun's note or a task explains it
	case h.asked:
		h.end(asfound.Person, e)
	case e.Kind == incident.Vanished:
		h.end(asfound.Unknown, e)
	case h.endsSoon(e) && !h.young:
		h.endedOnProbation(e)
	case h.endsSoon(e):
		e.Detail = "or its init has died soon after its restart"
		h.end(asfound.PowerOff, e)
	case e.Kind == incident.Ended && e.Backup != "" && h.facts.StoppedForBackup:
		h.end(asfound.Restart, e)
	default:
		h.end(asfound.PowerOff, e)
	}
}

// diedWithUpdate reports whether a rollback finds a container down that should be running, by its settings or its recent move.
// The rollback is the admin's word that the update is bad, so an unexplained end is not taken for a power-off.
func (h *history) diedWithUpdate(e incident.Event) bool {
	unexplained := e.Kind == incident.Ended && e.Backup == "" && !h.asked && (h.cause == "" || h.cause == asfound.Unseen)
	justMoved := !h.young && h.started.Sub(h.switchedOn) >= establishedAfter && e.At.Sub(h.started) < suspectWithin
	return h.found.Cause == asfound.Unseen && unexplained && (isService(h.facts.Guest) || justMoved)
}

// endsSoon reports whether a container has ended unexplained, and soon after its start.
func (h *history) endsSoon(e incident.Event) bool {
	lived := e.At.Sub(h.started)
	return e.Kind == incident.Ended && e.Backup == "" && (h.probation && lived < suspectWithin+watchMargin || e.AtOnce)
}

func (h *history) endedOnProbation(e incident.Event) {
	switch lived := e.At.Sub(h.started); {
	case h.lived > 0 && h.ends+1 < mostEnds && !areAlike(lived, h.lived):
		h.lived, h.ends, e.Detail = max(h.lived, lived), h.ends+1, "again; a third end stops the upgrade"
		h.end(asfound.EarlyEnd, e)
	case h.lived > 0:
		h.endedAgain, h.ends, e.Detail = e.At, mostEnds, "it stopped again soon after its restart"
		h.end(asfound.Crash, e)
	case lived < suspectWithin:
		h.lived, h.ends = max(lived, time.Second), 1 // The times of tasks are rounded.
		h.endedWithUpdate = h.facts.Upgraded(e.Node, e.At)
		h.end(asfound.EarlyEnd, e)
	default:
		h.end(asfound.PowerOff, e)
	}
}

// areAlike allows for a tenth of a life, and for the varying duration of a start.
func areAlike(a, b time.Duration) bool { return (a - b).Abs() <= max(10*time.Second, b/10) }

func (h *history) end(cause asfound.Cause, e incident.Event) {
	wasRunning := h.cause == "" || h.cause == asfound.Unseen
	h.cause, h.detail, h.since = cause, e.Detail, e.At
	planned := cause == asfound.NodeDown && h.found.Stops && e.Node == h.found.Home
	if wasRunning && !planned && slices.Contains([]asfound.Cause{asfound.Crash, asfound.NodeDown, asfound.EarlyEnd}, cause) {
		outage := Outage{Cause: cause, Node: e.Node, Detail: e.Detail, From: e.At}
		if cause == asfound.NodeDown { // The event is the next boot.
			outage.From = time.Time{}
		}
		h.outages = append(slices.Clip(h.outages), outage)
	}
}

// nodes are those on which the guest may have a process.
func (h *history) nodes() []string {
	nodes := []string{h.facts.Guest.Node}
	if h.migration == nil && h.facts.Guest.Lock != "migrate" {
		return nodes
	}
	nodes = lists.AppendNew(nodes, h.node)
	if h.facts.Guest.Lock == "migrate" && h.cameFrom != "" {
		nodes = lists.AppendNew(nodes, h.cameFrom)
	}
	for _, e := range h.facts.Events {
		if e.Arrives && !e.At.Before(h.started) {
			nodes = lists.AppendNew(nodes, e.Node)
		}
	}
	return nodes
}
