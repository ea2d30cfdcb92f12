package incident

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/health"
)

// EventKind says what has happened to a guest.
type EventKind int

// The kinds of events.
const (
	Started     EventKind = iota
	StartFailed           // Detail has the error.
	Stopped               // A task has stopped the guest, or would have if it had run.
	StopFailed            // A shutdown has not ended in time. The guest may still obey it.
	StopNoted             // pxrun has noted that it shuts the guest down.
	Restarting            // A task reboots the guest, or rolls it back.
	Migrating             // Done says that the migration has succeeded.
	PoweredOff            // A VM has switched itself off.
	Ended                 // A container's init has ended, by a power-off or by dying.
	Crashed               // Detail says how.
	Vanished              // A VM has ended, and the traces do not say how.
	NodeBooted            // Whatever ran on the node before has ended.
	Destroyed             // A task has removed the guest. A later guest with its ID is another one.
)

// Event is one step in the life of a guest, by the clock of Node.
type Event struct {
	Kind EventKind
	Node string
	// Until is the end of a task; otherwise it equals At.
	At, Until time.Time
	Detail    string
	// ByTask is false for a start that only the journal shows, such as the one that ends a backup in the mode "stop".
	ByTask bool
	// Done is false while a task runs, and after its failure.
	Done bool
	// Arrives marks the start that receives a live migration.
	Arrives bool
	// Terminated marks a crash in which a program has ended QEMU in an orderly way.
	Terminated bool
	// AtOnce marks the end of a container that had only just started.
	AtOnce bool
	// Backup names the backup task that was running on the node; "" if there was none.
	Backup string
}

// Lives are the traces that guests have left on some nodes.
type Lives struct{ nodes []life }

type life struct {
	node
	// notes are the times at which pxrun has begun to shut guests down, by names such as "vm100".
	notes map[string]time.Time
}

var (
	scopeStartedLine = lazy.Compile(`^Started [0-9]+\.scope`)
	// The container's unit ends well even if the kernel has killed its init for lack of memory.
	containerStarvedLine = lazy.Compile(`oom-kill:.*task_memcg=/lxc/([0-9]+)[/,]`)
)

// lifeSelections are the parts of the journal that tell when guests and their nodes began and ended.
func lifeSelections() []selection {
	shared := lists.Filter(selections(), func(s selection) bool {
		return slices.Contains([]string{"i_boots", "i_units", "i_containers", "i_ends"}, s.name)
	})
	return append(shared,
		selection{name: "i_scopes", fields: []string{"MESSAGE_ID=" + unitStarted}, pattern: scopeStartedLine},
		selection{name: "i_starved", fields: []string{fromKernel}, pattern: containerStarvedLine})
}

// ReadLives reads the traces since a time, each node in one round trip. It needs neither quorum nor /etc/pve.
func ReadLives(ctx context.Context, hosts []string, connect health.Connector, since time.Time) Lives {
	probe := frame.Command(2*time.Minute, append(journalReads(lifeSelections(), "@"+strconv.FormatInt(since.Unix(), 10), false),
		shell("i_tasks", tasksScript(since.Add(-lookBack).Unix())),
		shell("i_packages", packagesScript(earliestLocalDay(since))),
		shell("i_uptime", uptimeScript),
		shell("i_now", "date +%s.%N"),
		shell("i_stop_notes", "grep -sH . "+pve.StopNotes+"*; true"),
		backupStopsRead(),
	)...)
	return Lives{wait.All(hosts, 64, func(host string) life {
		conn, err := connect(ctx, host)
		var answers frame.Answers
		if err == nil {
			answers, err = frame.Ask(ctx, conn, probe)
		}
		if err != nil {
			return life{node: node{host: host, silent: err.Error()}}
		}
		return parseLife(host, answers)
	})}
}

func parseLife(host string, answers frame.Answers) life {
	n := life{node: node{host: host}, notes: map[string]time.Time{}}
	n.now, _ = pve.ParseUnixTime(strings.TrimSpace(n.text(answers, "i_now", "the time"))) // a failed read is noted
	n.readUptime(answers)
	n.readJournal(answers, lifeSelections())
	n.tasks = parseTasks(n.text(answers, "i_tasks", "the task log"))
	n.installed = parseInstallations(string(answers.Text("i_packages")))
	for line := range strings.Lines(string(answers.Text("i_stop_notes"))) { // such as /var/lib/pxrun/stopped-vm:100:1700000000
		if part := strings.Split(strings.TrimPrefix(line, pve.StopNotes), ":"); len(part) == 3 {
			n.notes[part[0]+part[1]], _ = pve.ParseUnixTime(strings.TrimSpace(part[2])) // a damaged note is long ago
		}
	}
	n.stoppedForBackup = parseBackupStops(answers)
	return n
}

func (l Lives) on(host string) life {
	return lists.First(l.nodes, func(n life) bool { return n.host == host })
}

// Now is the time of a node, or else the latest time of any node.
func (l Lives) Now(host string) (now time.Time) {
	for _, n := range l.nodes {
		if n.host == host && !n.now.IsZero() {
			return n.now
		}
		if n.now.After(now) {
			now = n.now
		}
	}
	return now
}

// Unread says why the traces of a node are incomplete; "" if they are complete.
func (l Lives) Unread(host string) string {
	n := l.on(host)
	if n.host == "" {
		return "the node was not asked"
	}
	return cmp.Or(n.silent, strings.Join(n.unread, "; "))
}

// Unanswered reports whether a node was asked, and has not answered.
func (l Lives) Unanswered(host string) bool { return l.on(host).silent != "" }

// Changed reports whether a node got packages, or booted, between two times.
func (l Lives) Changed(host string, from, until time.Time) bool {
	n := l.on(host)
	within := func(at time.Time) bool { return !at.Before(from) && !at.After(until) }
	return slices.ContainsFunc(n.installed, func(i installation) bool { return within(i.at) }) || slices.ContainsFunc(n.bootTimes(), within)
}

// RunningTask describes a task that is working on a guest, such as "vm100", on any node; "" if there is none. A backup of several
// guests names none, so it counts only for a guest that is locked by a backup.
func (l Lives) RunningTask(guest string, lockedByBackup bool) string {
	for _, n := range l.nodes {
		for _, t := range n.tasks {
			isOwn := t.ID == guest[2:] || lockedByBackup && t.Kind == "vzdump" && t.ID == ""
			if isOwn && !t.Ended() && t.Start.After(n.booted) { // a crash leaves tasks without an end
				return t.Kind + " on " + n.host
			}
		}
	}
	return ""
}

// StoppedForBackup reports whether the latest backup of a container on a node has shut it down.
func (l Lives) StoppedForBackup(host string, id int) bool {
	return slices.Contains(l.on(host).stoppedForBackup, strconv.Itoa(id))
}

// Events returns the events of all guests by names such as "vm100", oldest first. The boots of the nodes are under "".
func (l Lives) Events() map[string][]Event {
	migrations := map[string][]task{}
	for _, n := range l.nodes {
		for _, t := range lists.Filter(n.tasks, task.migrates) {
			if !t.Ended() && t.Start.Before(n.booted) { // The node has crashed during it.
				t.End = n.booted
			}
			migrations[t.ID] = append(migrations[t.ID], t)
		}
	}
	// arrives reports whether a task is part of a migration to its node. Only a failed one stops the guest there.
	arrives := func(t task) bool {
		return slices.ContainsFunc(migrations[t.ID], func(m task) bool {
			return m.Node != t.Node && t.isDuringLive(m) && (t.starts() || !m.Ended() || m.Failed())
		})
	}
	all := map[string][]Event{}
	for _, n := range l.nodes {
		add := func(guest string, e Event) {
			e.Node = n.host
			if e.Until.Before(e.At) {
				e.Until = e.At
			}
			all[guest] = append(all[guest], e)
		}
		for guest, at := range n.notes {
			add(guest, Event{Kind: StopNoted, At: at})
		}
		n.addTasks(arrives, add)
		n.addJournal(add)
		for _, at := range n.bootTimes() {
			add("", Event{Kind: NodeBooted, At: at})
		}
	}
	for _, events := range all {
		slices.SortStableFunc(events, func(a, b Event) int { return a.At.Compare(b.At) })
	}
	return all
}

// bootTimes are the beginnings of the present boot, and of those that the journal shows.
func (n node) bootTimes() (times []time.Time) {
	seen := map[string]bool{}
	for _, e := range n.journal {
		if began := e.at().Add(-e.sinceBoot()); !seen[e.Boot] && n.booted.Sub(began) > time.Minute {
			times = append(times, began)
		}
		seen[e.Boot] = true
	}
	if n.booted.IsZero() {
		return times
	}
	return append(times, n.booted)
}

func (n node) addTasks(arrives func(task) bool, add func(string, Event)) {
	tasks, boots := slices.Clone(n.tasks), n.bootTimes()
	ends := map[string][]time.Time{}
	for _, e := range slices.Concat(vmEnds(n.journal), containerEnds(n.journal, n.tasks)) {
		ends[e.guest] = append(ends[e.guest], e.at)
	}
	slices.SortStableFunc(tasks, func(a, b task) int {
		return cmp.Or(a.Start.Compare(b.Start), cmp.Compare(a.ProcessStart, b.ProcessStart))
	})
	for _, t := range tasks {
		if t.ID == "" || t.Failed() && notTried(t.Result) && !t.migrates() {
			continue
		}
		e := Event{At: t.Start, Until: t.End, ByTask: true, Done: t.Ended() && !t.Failed()}
		if !t.Ended() && t.Start.After(n.booted) {
			e.Until = n.now
		}
		action := t.Kind[2:]
		switch {
		case t.starts() && t.Failed():
			e.Kind, e.Detail = StartFailed, t.Result
		case t.starts():
			e.Kind, e.Arrives = Started, arrives(t)
			e.At = n.timeOfStart(t, boots, ends[t.guest()])
		case t.migrates():
			e.Kind = Migrating
		case action == "destroy" && !t.Failed():
			e.Kind = Destroyed
		case (action == "reboot" || action == "rollback") && !t.Failed():
			e.Kind = Restarting
		case action != "stop" && action != "shutdown" && action != "suspend", n.stopsWithNode(t), arrives(t):
			continue
		case t.Failed():
			e.Kind = StopFailed
		default:
			e.Kind, e.Backup = Stopped, n.backupAt(end{guest: t.guest(), at: t.Start})
		}
		add(t.guest(), e)
	}
}

// timeOfStart is later than a boot, or an end of the guest, that has preceded the start. The time of a task is rounded down, and
// HA may begin to restart a container seconds before its old unit has ended.
func (n node) timeOfStart(t task, boots, ends []time.Time) time.Time {
	at := t.Start
	for _, boot := range boots {
		if t.Start.Equal(boot.Truncate(time.Second)) {
			at = boot.Add(time.Millisecond)
		}
	}
	for _, ended := range ends {
		beginsLater := func(e entry) bool {
			start := end{guest: e.startedGuest(), at: e.at()}
			return start.at.After(ended) && start.duringStart(t)
		}
		if !ended.Before(at) && slices.ContainsFunc(n.journal, beginsLater) {
			at = ended.Add(time.Millisecond)
		}
	}
	return at
}

// startedGuest names the guest whose unit has started, such as "vm100"; "" for any other entry.
func (e entry) startedGuest() string {
	if e.ID != unitStarted {
		return ""
	}
	if m := containerUnit.FindStringSubmatch(e.Unit); m != nil {
		return "ct" + m[1]
	}
	if m := vmScope.FindStringSubmatch(e.Unit); m != nil {
		return "vm" + m[1]
	}
	return ""
}

// stopsWithNode reports whether a task is part of the stopall with which its node shuts down. A person may run stopall too.
func (n node) stopsWithNode(t task) bool {
	const longestReboot = 15 * time.Minute
	return slices.ContainsFunc(n.tasks, func(all task) bool {
		if all.Kind != "stopall" || t.Start.Before(all.Start) || all.Ended() && t.Start.After(all.End) {
			return false
		}
		announced := slices.ContainsFunc(n.journal, func(e entry) bool { return e.ID == shutdownBegins && all.Start.Sub(e.at()).Abs() < settlesWithin })
		return announced || slices.ContainsFunc(n.bootTimes(), func(at time.Time) bool {
			return at.After(t.Start) && at.Sub(cmp.Or(all.End, all.Start)) < longestReboot
		})
	})
}

func (n node) backupAt(e end) string {
	return lists.First(n.tasks, func(t task) bool { return n.mayExplain(t, e) && (t.Ended() || t.Start.After(n.booted)) }).UPID
}

// addJournal adds the starts and ends that no task explains.
func (n node) addJournal(add func(string, Event)) {
	tasksOf := map[string][]task{}
	for _, t := range n.tasks {
		tasksOf[t.guest()] = append(tasksOf[t.guest()], t)
	}
	starts := map[string][]time.Time{}
	for _, e := range n.journal {
		start := end{guest: e.startedGuest(), at: e.at()}
		starts[start.guest] = append(starts[start.guest], start.at)
		if start.guest != "" && !slices.ContainsFunc(tasksOf[start.guest], start.duringStart) {
			add(start.guest, Event{Kind: Started, At: start.at, Backup: n.backupAt(start)})
		}
	}
	explained := map[string]time.Time{} // by UPID: the first end that the task has caused
	for _, e := range slices.Concat(vmEnds(n.journal), containerEnds(n.journal, n.tasks)) {
		own := tasksOf[e.guest]
		causes := lists.Filter(own, func(t task) bool {
			first, isUsed := explained[t.UPID]
			isLaterLife := isUsed && slices.ContainsFunc(starts[e.guest], func(at time.Time) bool { return at.After(first) && at.Before(e.at) })
			stoppedToMigrate := t.Kind == "vzmigrate" && e.quiet && e.during(t)
			return (e.askedBy(t) || stoppedToMigrate) && !isLaterLife && !e.ranAgainAfter(t, own) && !e.followsStartDuring(t, own)
		})
		for _, t := range causes {
			explained[t.UPID] = cmp.Or(explained[t.UPID], e.at)
		}
		if !e.rebooted && !e.entry.inShutdown && len(causes) == 0 {
			add(e.guest, n.eventOf(e))
		}
	}
}

// followsStartDuring reports whether a container's migration, which does not end before the start on its target, has started it here.
func (e end) followsStartDuring(t task, all []task) bool {
	return t.Kind == "vzmigrate" && slices.ContainsFunc(all, func(start task) bool {
		return start.starts() && !start.Failed() && start.Start.After(t.Start) && start.Start.Before(e.at)
	})
}

func (n node) eventOf(e end) Event {
	event := Event{Kind: Crashed, At: e.at, Detail: e.how, Backup: n.backupAt(e)}
	starved := func(line entry) bool {
		m := containerStarvedLine.FindStringSubmatch(line.Text)
		return m != nil && "ct"+m[1] == e.guest && e.at.Sub(line.at()).Abs() <= 5*time.Second
	}
	switch {
	case e.unclear:
		event.Kind, event.Detail = Vanished, ""
	case e.terminated && e.followsFailedStop(n.tasks): // The signal has done what the task could not.
		event.Kind = Stopped
	case e.terminated:
		event.Detail, event.Terminated = "a program on the node terminated QEMU", true
	case e.poweredOff():
		event.Kind = PoweredOff
	case e.quiet && slices.ContainsFunc(n.journal, starved):
		event.Detail = "the kernel killed its init for lack of memory"
	case e.quiet:
		event.Kind, event.AtOnce = Ended, e.early
	}
	return event
}

// Runs reports whether a guest, such as "vm100", has a process on any node of the reading.
func (r Reading) Runs(guest string) bool {
	return slices.ContainsFunc(r.nodes, func(n node) bool { return slices.Contains(n.running, guest) })
}

// UnexplainedEnds counts how often containers have ended on nodes that have the update, without a task or a backup.
func (r Reading) UnexplainedEnds(since Baseline) (count int) {
	s := search{Reading: r, mark: since, run: Run{Upgrading: true}}
	for _, n := range r.nodes {
		count += len(lists.Filter(s.guestEnds(n), func(c candidate) bool { return c.end.count > 0 }))
	}
	return count
}

// Endangers reports whether an open incident endangers the guests of a node. One of the update does not if the node is rolledBack.
func (p Progress) Endangers(node string, rolledBack bool) bool {
	isHazard := func(i Incident) bool { return i.IsHazardOn(node) }
	return slices.ContainsFunc(p.Open, isHazard) || !rolledBack && p.RollingBack != nil && slices.ContainsFunc(p.RollingBack.Open, isHazard)
}

// Names reports whether an open incident of the update concerns a guest, such as "vm100", or has restarted its node.
func (p Progress) Names(guest, node string) bool {
	names := func(i Incident) bool {
		subject, _, _ := strings.Cut(i.Name, "@")
		return strings.HasSuffix(subject, ":"+guest) || i.Node == node && (i.Kind == Boot || i.Kind == Unread)
	}
	return slices.ContainsFunc(p.Open, names) || p.RollingBack != nil && p.RollingBack.Names(guest, node)
}
