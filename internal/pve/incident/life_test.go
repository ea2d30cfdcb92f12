package incident

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/stretchr/testify/require"
)

// readLives lets both nodes answer ReadLives at second 3600.
func (w *world) readLives() (l Lives) {
	const at = 3600
	for _, p := range []*printer{w.pve1, w.pve2} {
		p.text["i_now"], p.text["i_uptime"] = fmt.Sprintln(second(at).Unix()), fmt.Sprintf("%d.00 1.00\n", at-p.booted)
		answers := map[string]frame.Answer{"i_tasks": {}}
		for _, s := range lifeSelections() {
			answers[s.name] = frame.Answer{}
		}
		for name, text := range p.text {
			answers[name] = frame.Answer{Text: []byte(text)}
		}
		l.nodes = append(l.nodes, parseLife(p.Host, frame.Of(answers)))
	}
	return l
}

var eventNames = map[EventKind]string{
	Started: "started", StartFailed: "start-failed", Stopped: "stopped", StopFailed: "stop-failed", StopNoted: "noted", Restarting: "restarting",
	Migrating: "migrating", PoweredOff: "powered-off", Ended: "ended", Crashed: "crashed", Vanished: "vanished", NodeBooted: "booted",
}

// summary is such as "pve1 started@100 arriving".
func summary(e Event) string {
	text := fmt.Sprintf("%s %s@%.0f", e.Node, eventNames[e.Kind], e.At.Sub(epoch).Seconds())
	if e.Arrives {
		text += " arriving"
	}
	if e.AtOnce {
		text += " at once"
	}
	if e.Backup != "" {
		text += " in a backup"
	}
	return text
}

// lifeStory expects the events of a guest. detail is a part of the last event's Detail.
type lifeStory struct {
	name, want, detail string
	happens            func(*world)
}

func tellLives(t *testing.T, guest string, stories []lifeStory) {
	t.Helper()
	for _, s := range stories {
		t.Run(s.name, func(t *testing.T) {
			w := newWorld()
			s.happens(w)
			lives := w.readLives()
			require.Empty(t, lives.Unread("pve1")+lives.Unread("pve2"))
			events := lives.Events()[guest]
			require.Equal(t, s.want, strings.Join(lists.Map(events, summary), ", "))
			if s.detail != "" {
				require.Contains(t, events[len(events)-1].Detail, s.detail)
			}
		})
	}
}

func TestEventsAtTheEndOfAVM(t *testing.T) {
	const timeout = "VM quit/powerdown failed - got timeout"
	terminated := vmEndsWith(afterSignal)
	tellLives(t, "vm100", []lifeStory{
		{name: "power-off", want: "pve1 powered-off@99", happens: vmEndsWith(afterPoweroff)},
		{name: "SIGKILL", want: "pve1 crashed@99", detail: died, happens: vmDies},
		{name: "after a needless start", want: "pve1 crashed@99", happens: inOrder(runs(95, "qmstart:100", "VM 100 already running"), vmDies)},
		{name: "SIGTERM", want: "pve1 crashed@99", detail: "terminated", happens: terminated},
		{name: "no witness", want: "pve1 vanished@99", happens: vmEndsWith(notRecorded)},
		{name: "an unplugged NIC is no witness", want: "pve1 vanished@99", happens: inOrder(logs(98, "tap100i0: left allmulticast mode"), vmEndsWith(notRecorded))},
		{name: "the command line of another cleanup", want: "pve1 vanished@99", happens: func(w *world) {
			w.pve1.log(99, "Starting cleanup for 100", "SYSLOG_IDENTIFIER=qmeventd", "_CMDLINE=/usr/bin/perl /usr/sbin/qm cleanup 102 1 1")
		}},
		{name: "out of memory", want: "pve1 crashed@99", detail: "memory", happens: inOrder(unitFails(97, "100.scope", "oom-kill"), logs(98, tapOfDeadVM), vmDies)},
		{name: "a task needs no witness", want: "pve1 stopped@95", happens: inOrder(runs(95, "qmstop:100", "OK"), vmEndsWith(notRecorded))},
		{name: "qm stop", want: "pve1 stopped@95", happens: inOrder(runs(95, "qmstop:100", "OK"), terminated)},
		{name: "SIGTERM after a failed shutdown", want: "pve1 stop-failed@10, pve1 stopped@99", happens: inOrder(runs(10, "qmshutdown:100", timeout), terminated)},
		{
			name: "SIGTERM in a later life", want: "pve1 stop-failed@10, pve1 started@50, pve1 crashed@99",
			happens: inOrder(runs(10, "qmshutdown:100", timeout), runs(50, "qmstart:100", "OK"), terminated),
		},
		{name: "SIGTERM after another VM's failed shutdown", want: "pve1 crashed@99", happens: inOrder(runs(10, "qmshutdown:102", timeout), terminated)},
		{name: "a remote migration", want: "pve1 migrating@95", happens: inOrder(runs(95, "qmigrate:100", "OK"), terminated)},
		{name: "SIGTERM in a migration", want: "pve1 migrating@95, pve1 crashed@99", happens: inOrder(runs(95, "qmigrate:100", "migration problems"), terminated)},
		{name: "the QEMU of a backup", want: "pve1 crashed@99 in a backup", happens: inOrder(runs(90, "vzdump:", "OK"), terminated)},
	})
}

func stoppedForBackup(w *world) { w.pve1.text["i_backup_stops"] = "/var/log/vzdump/lxc-200.log\n" }

func TestEventsAtTheEndOfAContainer(t *testing.T) {
	lives := func(seconds int) func(*world) { return func(w *world) { w.pve1.lives(100, seconds) } }
	starves := func(at, id int) func(*world) {
		return logs(at, fmt.Sprintf("oom-kill:constraint=CONSTRAINT_MEMCG,nodemask=(null),cpuset=ns,mems_allowed=0,"+
			"oom_memcg=/lxc/%d,task_memcg=/lxc/%[1]d/ns/init.scope,task=systemd,pid=4711,uid=100000", id))
	}
	// The clock is set by step during a life of some seconds.
	livesAcross := func(step, seconds int) func(*world) {
		return func(w *world) {
			w.pve1.container(100, unitStarted)
			w.pve1.booted += step
			w.pve1.container(100+step+seconds, unitEnded)
		}
	}
	tellLives(t, "ct200", []lifeStory{
		{name: "quiet", want: "pve1 started@96, pve1 ended@160", happens: lives(60)},
		{name: "at once", want: "pve1 started@96, pve1 ended@104 at once", happens: lives(4)},
		{name: "a start begins before the old unit has ended", want: "pve1 started@96, pve1 ended@160, pve1 started@160", happens: func(w *world) {
			w.pve1.lives(100, 60)
			w.pve1.task(157, "vzstart:200", "OK")
			w.pve1.container(161, unitStarted)
		}},
		{name: "the OOM killer ends its init", want: "pve1 started@96, pve1 crashed@160", detail: "memory", happens: inOrder(lives(60), starves(159, 200))},
		{name: "it has survived the OOM killer", want: "pve1 started@96, pve1 ended@160", happens: inOrder(lives(60), starves(130, 200))},
		{name: "another container lacks memory", want: "pve1 started@96, pve1 ended@160", happens: inOrder(lives(60), starves(159, 2001))},
		{name: "a short life, while the clock is set forward", want: "pve1 started@100, pve1 ended@704 at once", happens: livesAcross(600, 4)},
		{name: "a long life, while the clock is set back", want: "pve1 started@100, pve1 ended@104", happens: livesAcross(-600, 604)},
		{
			name: "a task explains the end of one life", want: "pve1 stopped@95, pve1 started@97, pve1 ended@98 at once",
			happens: inOrder(runs(95, "vzshutdown:200", "OK"), func(w *world) {
				w.pve1.container(96, unitEnded)
				w.pve1.task(97, "vzstart:200", "OK")
				w.pve1.container(97, unitStarted)
				w.pve1.container(98, unitEnded)
			}),
		},
		{name: "in a backup of all guests", want: "pve1 started@96, pve1 ended@160", happens: inOrder(lives(60), runs(150, "vzdump:", ""))},
		{name: "a backup stops it", want: "pve1 started@96, pve1 ended@160 in a backup", happens: inOrder(lives(60), runs(150, "vzdump:", ""), stoppedForBackup)},
		{
			name: "a backup whose log is gone restarts it", want: "pve1 started@96, pve1 ended@160 in a backup, pve1 started@300 in a backup",
			happens: inOrder(lives(60), runs(150, "vzdump:", ""), func(w *world) { w.pve1.container(300, unitStarted) }),
		},
		{name: "a reboot from inside", want: "pve1 started@96, pve1 started@161", happens: inOrder(lives(60), func(w *world) { w.pve1.container(161, unitStarted) })},
	})
}

func TestEventsOfStopall(t *testing.T) {
	stopall := inOrder(runs(95, "stopall:", "OK"), runs(96, "qmshutdown:100", "OK"), vmEndsWith(afterPoweroff))
	boots := func(at int) func(*world) { return func(w *world) { w.pve1.boot(at) } }
	tellLives(t, "vm100", []lifeStory{
		{name: "by a person", want: "pve1 stopped@96", happens: stopall},
		{name: "by a person, long before a boot", want: "pve1 stopped@96", happens: inOrder(stopall, boots(3000))},
		{name: "in an announced shutdown", happens: inOrder(shutsDown, stopall, boots(3000))},
		{name: "in a shutdown that only the next boot shows", happens: inOrder(stopall, boots(200))},
		{name: "a person's stop just before a shutdown", want: "pve1 stopped@80", happens: inOrder(runs(80, "qmstop:100", "OK"), shutsDown, runs(95, "stopall:", "OK"), boots(200))},
	})
}

func TestEventsOfAnArrival(t *testing.T) {
	arrives := func(result string) func(*world) {
		return func(w *world) {
			w.pve2.task(100, "qmigrate:101", result)
			w.pve1.task(101, "qmstart:101", "OK")
		}
	}
	const arrival = "pve2 migrating@100, pve1 started@101 arriving"
	tellLives(t, "vm101", []lifeStory{
		{name: "a failed migration stops its target", want: arrival, happens: inOrder(arrives("migration problems"), runs(104, "qmstop:101", "OK"))},
		{name: "a stop as the migration succeeds", want: arrival + ", pve1 stopped@104", happens: inOrder(arrives("OK"), runs(104, "qmstop:101", "OK"))},
		{name: "a stop long after the failure", want: arrival + ", pve1 stopped@900", happens: inOrder(arrives("migration problems"), runs(900, "qmstop:101", "OK"))},
		{name: "a stop on the source", want: arrival + ", pve2 stopped@104", happens: inOrder(arrives("migration problems"), func(w *world) { w.pve2.task(104, "qmstop:101", "OK") })},
	})
}

func TestEventsOfStopNotes(t *testing.T) {
	notes := func(guest string, at int) func(*world) {
		return func(w *world) {
			w.pve1.text["i_stop_notes"] += fmt.Sprintf("%s%s:%d\n", pve.StopNotes, guest, second(at).Unix())
		}
	}
	shutdown := runs(95, "qmshutdown:100", "OK")
	tellLives(t, "vm100", []lifeStory{
		{name: "before a task of the same second", want: "pve1 noted@95, pve1 stopped@95", happens: inOrder(shutdown, notes("vm:100", 95), vmEndsWith(afterPoweroff))},
		{name: "of an earlier life", want: "pve1 noted@10, pve1 started@50, pve1 stopped@95", happens: inOrder(notes("vm:100", 10), runs(50, "qmstart:100", "OK"), shutdown)},
		{name: "of other guests", want: "pve1 stopped@95", happens: inOrder(notes("vm:102", 95), notes("ct:100", 95), shutdown)},
	})
}

func TestAStartInTheSecondOfABootFollowsIt(t *testing.T) {
	w := newWorld()
	w.pve1.boot(100)
	w.pve1.task(100, "qmstart:100", "OK")
	lives := w.readLives()
	lives.nodes[0].booted = lives.nodes[0].booted.Add(700 * time.Millisecond)
	require.True(t, lives.Events()["vm100"][0].At.After(lives.nodes[0].booted))
}
