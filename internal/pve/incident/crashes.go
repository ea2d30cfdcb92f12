package incident

import (
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// No message of Proxmox VE says why a VM has ended. See §6.8 in docs/internals/guests.md.
const (
	vmEnded = `^Starting cleanup for ([0-9]+)`
	// A QEMU that quits takes its NICs off their bridges. After its death the kernel does, while it unregisters them.
	tapAbandoned = `^tap([0-9]+)i[0-9]+ \(unregistering\): left (?:allmulticast|promiscuous) mode`
)

// endsWithin is how long after a guest's end its cleanup may begin.
const endsWithin = 30 * time.Second

var (
	vmEndedLine      = lazy.Compile(vmEnded)
	tapAbandonedLine = lazy.Compile(tapAbandoned)
	// The arguments are the VM, whether QEMU has announced its end, and whether the guest has asked for it.
	cleanupCommand = lazy.Compile(`\bqm cleanup ([0-9]+) ([01]) ([01])$`)
	vmScope        = lazy.Compile(`^([0-9]+)\.scope$`)
)

// end is the end of a guest's process.
type end struct {
	guest string
	at    time.Time
	// how is "" if the guest ended in good order.
	how string
	// quiet says that the traces do not tell how a container ended, and early that it had only just started.
	quiet, early bool
	// unclear says that the traces do not tell how a VM ended.
	unclear bool
	// terminated says that QEMU has quit at the host's request: a signal such as SIGTERM, or its monitor's command "quit".
	terminated bool
	// again says that a container has ended once more after a suspect end (see Run.EndedAgain).
	again bool
	// requested says that a task has ended the guest, and rebooted that a container has started again by itself.
	requested, rebooted bool
	// count numbers the quiet ends of a container that nothing explains. It is 0 for other ends.
	count int
	entry entry
}

// poweredOff reports whether a VM has switched itself off.
func (e end) poweredOff() bool { return e.how == "" && !e.quiet && !e.unclear && !e.terminated }

func (e end) describe() string {
	switch {
	case e.requested:
		return "was stopped by a task"
	case e.how != "":
		return "crashed: " + e.how
	case !e.suspect():
		return "stopped"
	case e.count == 1: // The earlier end was on another node.
		return "crashed: it has stopped again soon after its restart"
	}
	return fmt.Sprintf("crashed: it has stopped unexpectedly %d times", e.count)
}

// death is a trace which shows that a QEMU has died.
type death struct {
	at  time.Time
	how string
}

const died = "QEMU ended without a shutdown"

// vmEnds has an end for each cleanup. A VM that has moved to another node gets none.
func vmEnds(journal []entry) []end {
	var ends []end
	deaths := map[string]death{}
	for _, e := range journal {
		if m := vmScope.FindStringSubmatch(e.Unit); m != nil && e.Result == "oom-kill" {
			deaths[m[1]] = death{at: e.at(), how: "the node ran out of memory and killed QEMU"}
		} else if m := tapAbandonedLine.FindStringSubmatch(e.Text); m != nil && e.at().Sub(deaths[m[1]].at) > endsWithin {
			deaths[m[1]] = death{at: e.at(), how: died}
		} else if m := vmEndedLine.FindStringSubmatch(e.Text); m != nil {
			ends = append(ends, e.vmEnd(m[1], deaths[m[1]]))
			delete(deaths, m[1])
		}
	}
	return ends
}

// vmEnd interprets the entry with which a VM's cleanup begins.
func (e entry) vmEnd(id string, latest death) end {
	ended := end{guest: "vm" + id, at: e.at(), entry: e}
	switch args := cleanupCommand.FindStringSubmatch(e.Command); {
	case e.at().Sub(latest.at) <= endsWithin:
		ended.how = latest.how
	case args == nil || args[1] != id:
		ended.unclear = true
	case args[2] == "0":
		ended.how = died
	case args[3] == "0":
		ended.terminated = true
	}
	return ended
}

// guestEnds are all ends of guests. A task explains one end.
func (s search) guestEnds(n node) (all []candidate) {
	tasks := slices.Clone(n.tasks)
	counts := map[string]int{}
	for _, e := range slices.Concat(vmEnds(n.journal), containerEnds(n.journal, tasks)) {
		asked := slices.IndexFunc(tasks, func(t task) bool { return e.askedBy(t) && !e.ranAgainAfter(t, n.tasks) })
		if asked >= 0 && !e.rebooted {
			e.requested = true
			tasks = slices.Delete(tasks, asked, asked+1)
		}
		c := candidate{node: &n, entry: e.entry, end: e, fault: e.how}
		if s.counts(c) {
			counts[e.guest]++
			c.end.count = counts[e.guest]
			c.end.again = s.run.EndedAgain[e.guest].Equal(e.at)
		}
		c.Incident = Incident{
			Kind: Crash, Node: n.host, At: e.at, subject: e.guest, trouble: "crash:" + e.guest,
			What: s.describe(e.guest) + " " + c.end.describe(), Look: around(e.at),
		}
		all = append(all, c)
	}
	return all
}

// The backup of a stopped VM starts a QEMU, and ends it. A backup in stop mode shuts a container down.
func (s search) stoppedByBackup(c candidate) bool {
	plausible := c.end.quiet || !s.mark.ran(c.end.guest)
	return plausible && slices.ContainsFunc(c.node.tasks, func(t task) bool {
		// A failed backup is judged as such. It explains only the end of a QEMU that ran no guest.
		return c.node.mayExplain(t, c.end) && (!t.Failed() || s.neverRan(c.end.guest))
	})
}

func (s search) neverRan(guest string) bool {
	return !s.mark.ran(guest) && !s.anyTask(func(t task) bool { return t.starts() && t.guest() == guest })
}

// endingTasks lacks qmigrate, which explains no crash.
var endingTasks = []string{
	"qmstop", "qmshutdown", "qmreboot", "qmsuspend", "qmrollback",
	"vzstop", "vzshutdown", "vzreboot", "vzsuspend", "vzrollback", "vzmigrate",
}

// askedBy also holds for a start that has failed, which is judged as such, but not for one that Proxmox VE has refused.
func (e end) askedBy(t task) bool {
	if t.guest() != e.guest || !e.during(t) {
		return false
	}
	if t.Failed() {
		return t.starts() && !notTried(t.Result)
	}
	leftCluster := t.Kind == "qmigrate" && e.terminated // a remote migration keeps the config, so a cleanup follows
	return leftCluster || slices.Contains(endingTasks, t.Kind)
}

// followsFailedStop reports whether somebody has tried in vain to stop the guest since its latest start.
func (e end) followsFailedStop(tasks []task) bool {
	return slices.ContainsFunc(tasks, func(t task) bool {
		stops := t.Kind == "qmshutdown" || t.Kind == "qmstop"
		return stops && t.guest() == e.guest && t.Failed() && !t.Start.After(e.at) && !e.ranAgainAfter(t, tasks)
	})
}

// ranAgainAfter reports whether the guest was started between a task and this end: the task was about an earlier life.
// The cleanup that follows a task at once is still its own.
func (e end) ranAgainAfter(earlier task, all []task) bool {
	if !earlier.Ended() || e.at.Sub(earlier.End) <= oneEvent {
		return false
	}
	return slices.ContainsFunc(all, func(t task) bool {
		started := t.starts() && t.guest() == e.guest && t.Ended() && !t.Failed()
		return started && !t.Start.Before(earlier.End) && !t.End.After(e.at)
	})
}

func (e end) during(t task) bool {
	return !e.at.Before(t.Start) && (t.End.IsZero() || e.at.Sub(t.End) <= endsWithin)
}
