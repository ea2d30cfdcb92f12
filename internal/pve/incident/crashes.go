package incident

import (
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// Proxmox VE logs that a VM has ended, but not why. Two traces tell a QEMU that has quit from one that has died.
const (
	vmEnded = `^Starting cleanup for ([0-9]+)`
	// A QEMU that quits leaves the end of qmeventd's last command unread. The line names no VM.
	vmQuit = `^read: Connection reset by peer`
	// A QEMU that quits takes its NICs off their bridges. After its death the kernel does, while it unregisters them.
	tapLeft = `^tap([0-9]+)i[0-9]+( \(unregistering\))?: left (?:allmulticast|promiscuous) mode`
)

// endsWithin is how long after a guest's end its cleanup may begin.
const endsWithin = 30 * time.Second

var (
	vmEndedLine = lazy.Compile(vmEnded)
	vmQuitLine  = lazy.Compile(vmQuit)
	tapLeftLine = lazy.Compile(tapLeft)
	vmScope     = lazy.Compile(`^([0-9]+)\.scope$`)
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
	// again says that a container has ended once more after a suspect end (see Run.EndedAgain).
	again bool
	// requested says that a task has ended the guest, and rebooted that a container has started again by itself.
	requested, rebooted bool
	// count numbers the quiet ends of a container that nothing explains. It is 0 for other ends.
	count int
	entry entry
}

// orderly reports whether a VM's QEMU has quit.
func (e end) orderly() bool { return e.how == "" && !e.quiet }

func (e end) describe() string {
	switch {
	case e.requested:
		return "was stopped by a task"
	case e.how != "":
		return "crashed: " + e.how
	case !e.suspect():
		return "stopped"
	case e.early:
		return "crashed: it stopped right after starting"
	}
	return fmt.Sprintf("crashed: it has stopped unexpectedly %d times", e.count)
}

// witness is a trace of how a VM has ended.
type witness struct {
	at  time.Time
	how string
}

const died = "QEMU ended without a shutdown"

// vmEnds pairs each end of a VM with the traces before it. A VM that has moved away quits, and gets no cleanup.
func vmEnds(journal []entry, tasks []task) []end {
	moves := lists.Filter(tasks, func(t task) bool { return t.Kind == "qmigrate" && !t.End.IsZero() && !t.Failed() })
	var ends []end
	var quits []time.Time
	named := map[string]witness{}
	for _, e := range journal {
		if vmQuitLine.MatchString(e.Text) {
			ending := func(t task) bool { return t.End.Sub(e.at()).Abs() <= oneEvent }
			if i := slices.IndexFunc(moves, ending); i >= 0 {
				moves = slices.Delete(moves, i, i+1)
			} else {
				quits = append(quits, e.at())
			}
		}
		if id, how, tells := e.witness(); tells {
			named[id] = witness{at: e.at(), how: how}
		}
		m := vmEndedLine.FindStringSubmatch(e.Text)
		if m == nil {
			continue
		}
		old := func(at time.Time) bool { return e.at().Sub(at) > endsWithin }
		quits = slices.DeleteFunc(quits, old)
		how := died
		if own := named[m[1]]; !old(own.at) {
			how = own.how
		} else if len(quits) > 0 {
			how = ""
		}
		if how == "" && len(quits) > 0 {
			quits = quits[1:]
		}
		delete(named, m[1])
		ends = append(ends, end{guest: "vm" + m[1], at: e.at(), how: how, entry: e})
	}
	return ends
}

// witness reads a line that names a VM and tells how it has ended.
func (e entry) witness() (id, how string, tells bool) {
	if m := vmScope.FindStringSubmatch(e.Unit); m != nil && e.Result == "oom-kill" {
		return m[1], "the node ran out of memory and killed QEMU", true
	}
	m := tapLeftLine.FindStringSubmatch(e.Text)
	switch {
	case m == nil:
		return "", "", false
	case m[2] == "":
		return m[1], "", true
	}
	return m[1], died, true
}

// guestEnds are all ends of guests. A task explains one end.
func (s search) guestEnds(n node) (all []candidate) {
	tasks := slices.Clone(n.tasks)
	counts := map[string]int{}
	for _, e := range slices.Concat(vmEnds(n.journal, tasks), containerEnds(n.journal, tasks)) {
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
		return c.end.duringBackup(t) && (!t.Failed() || s.neverRan(c.end.guest))
	})
}

func (s search) neverRan(guest string) bool {
	return !s.mark.ran(guest) && !s.anyTask(func(t task) bool { return t.starts() && t.guest() == guest })
}

// endingTasks lacks qmigrate: a VM that has moved away leaves no end to explain.
var endingTasks = []string{
	"qmstop", "qmshutdown", "qmreboot", "qmsuspend", "qmrollback",
	"vzstop", "vzshutdown", "vzreboot", "vzsuspend", "vzrollback", "vzmigrate",
}

// askedBy also holds for a start that has failed, which is judged as such.
func (e end) askedBy(t task) bool {
	if t.guest() != e.guest || !e.during(t) {
		return false
	}
	if t.Failed() {
		return t.starts()
	}
	return slices.Contains(endingTasks, t.Kind)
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

// A backup of several guests has no ID.
func (e end) duringBackup(t task) bool {
	return t.Kind == "vzdump" && (t.ID == "" || t.ID == e.guest[2:]) && e.during(t)
}

func (e end) during(t task) bool {
	return !e.at.Before(t.Start) && (t.End.IsZero() || e.at.Sub(t.End) <= endsWithin)
}
