package incident

import (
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
		ends = append(ends, end{guest: "vm" + m[1], at: e.at(), how: how})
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

// crashes are the ends of guests that were not in good order, and that no task has asked for. A task explains one end.
func (s search) crashes(n node) []Incident {
	var crashed, quiet []end
	tasks, journal := slices.Clone(n.tasks), n.inService()
	for _, e := range slices.Concat(vmEnds(journal, tasks), containerEnds(journal, tasks)) {
		asked := slices.IndexFunc(tasks, func(t task) bool { return e.askedBy(t) && !e.ranAgainAfter(t, n.tasks) })
		// The backup of a stopped VM starts a QEMU, and ends it.
		forBackup := !s.mark.ran(e.guest) && slices.ContainsFunc(tasks, e.duringBackup)
		switch {
		case asked >= 0:
			tasks = slices.Delete(tasks, asked, asked+1)
		case e.quiet:
			quiet = append(quiet, e)
		case e.how != "" && !forBackup:
			crashed = append(crashed, e)
		}
	}
	return lists.Map(append(crashed, s.suspectEnds(n, quiet)...), func(e end) Incident {
		return Incident{
			Kind: Crash, Node: n.host, At: e.at, subject: e.guest, trouble: "crash:" + e.guest,
			What: s.describe(e.guest) + " crashed: " + e.how, Look: around(e.at),
		}
	})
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

func (e end) duringBackup(t task) bool { return t.Kind == "vzdump" && !t.Failed() && e.during(t) }

func (e end) during(t task) bool {
	return !e.at.Before(t.Start) && (t.End.IsZero() || e.at.Sub(t.End) <= endsWithin)
}
