package rolling_test

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
)

// reaction is how long after a symptom a node may still begin: the way from pxrun's last look to dpkg's first package.
const reaction = 5 * time.Second

// never is when a symptom without a trace can be seen.
const never = 100 * endless

// oracle reads from the lab when a symptom shows and when each node begins to install.
type oracle struct {
	n       *night
	symptom symptom
	close   func()

	mu      sync.Mutex
	hits    int            // of the symptom
	agents  []int          // the VMs whose agent answered before the update
	paused  map[int]string // where the symptom has paused an HA guest
	home    map[int]string // where each guest has run all the time
	visible time.Duration  // from when the traces of the first symptom can be read
	erased  bool           // a person or HA has ended a pause or a silence of a VM, which leaves no trace
	begun   map[string]bool
	stopped map[int]bool          // guests that people or they themselves have stopped
	ran     map[int]time.Duration // when each guest was last seen running
}

func newOracle(n *night) *oracle {
	return &oracle{
		n: n, visible: never, begun: map[string]bool{}, stopped: map[int]bool{}, ran: map[int]time.Duration{},
		home: map[int]string{}, paused: map[int]string{},
	}
}

func (o *oracle) watch(s symptom) {
	o.symptom = s
	for _, g := range o.n.shape.guests {
		for _, node := range o.n.w.lab.Guests().Where(g.ID) {
			o.home[g.ID] = node
			if s.kind == silentAgent && g.Agent && !o.isSilent(node, g.ID) {
				o.agents = append(o.agents, g.ID)
			}
		}
	}
	ctx, stop := context.WithCancel(o.n.t.Context())
	var watching sync.WaitGroup
	watching.Go(func() {
		for o.n.w.lab.Clock().Sleep(ctx, 500*time.Millisecond) == nil {
			o.lookAtSymptom()
			o.lookAtNodes()
		}
	})
	o.close = func() {
		stop()
		watching.Wait()
	}
}

func (o *oracle) lookAtSymptom() {
	if !o.struckAgain() {
		return
	}
	s := o.symptom
	for _, g := range o.n.shape.guests {
		o.n.w.watch.addExcuse(g.ID, "the update is bad") // requireRunningOrNamed takes over
	}
	if !o.leftATrace() {
		o.n.log("the symptom leaves no trace: %s %s", s.kind, s.phase)
		return
	}
	o.n.log("the symptom shows: %s %s", s.kind, s.phase)
	o.mu.Lock()
	o.visible = min(o.visible, o.n.now()+s.latency)
	o.mu.Unlock()
	if s.pauses() {
		o.notePausedHAGuests()
	}
}

func (o *oracle) notePausedHAGuests() {
	for _, g := range lists.Filter(o.n.shape.guests, func(g placed) bool { return g.ha }) {
		node := lists.First(o.n.w.lab.Guests().List(), func(s guest.State) bool { return s.ID == g.ID }).Node
		if node != "" && o.isPaused(node, g.ID) {
			o.mu.Lock()
			o.paused[g.ID] = node
			o.mu.Unlock()
		}
	}
}

func (o *oracle) isPaused(node string, id int) bool {
	_, code := o.n.w.on(node, fmt.Sprintf("qm status %d | grep -q -e -error", id))
	return code == 0
}

// struckAgain notes where the guests run, and reports a new hit of a symptom that could not be seen so far.
func (o *oracle) struckAgain() bool {
	hits := lists.First(o.n.w.lab.Faults(), func(f lab.Fault) bool { return f.Package != "" }).Hits
	places := o.n.w.lab.Guests().Places()
	o.mu.Lock()
	defer o.mu.Unlock()
	for id := range places {
		o.ran[id] = o.n.now()
	}
	maps.DeleteFunc(o.home, func(id int, node string) bool { return !slices.Contains(places[id], node) })
	for id, node := range o.paused { // a live migration resumes it
		o.erased = o.erased || slices.ContainsFunc(places[id], func(now string) bool { return now != node })
	}
	again := hits > o.hits
	o.hits = hits
	return again && o.visible == never
}

// leftATrace knows the hits that nobody can tell from a good night (docs/incidents.md): a reset that only cuts pxrun's
// own reboot short, a replication that meets a reboot, the end of a guest that a task is stopping, a pause in the middle
// of a migration, and the silence of an agent that never answered, or whose VM has neither moved nor restarted.
func (o *oracle) leftATrace() bool {
	if o.symptom.phase == "replication:sync" {
		return !o.n.w.watch.rebooting()
	}
	if o.symptom.pauses() {
		return !slices.ContainsFunc(o.n.shape.names(), o.pausedInItsMove)
	}
	switch o.symptom.kind {
	case "reset":
		return !o.n.w.watch.restarting()
	case "guest-crash", "guest-kill", "guest-oom":
		return !slices.ContainsFunc(o.n.shape.names(), o.endedInItsStop)
	case silentAgent:
		return slices.ContainsFunc(o.agents, func(id int) bool {
			o.mu.Lock()
			_, stayed := o.home[id]
			o.mu.Unlock()
			where := o.n.w.lab.Guests().Where(id)
			return !stayed && len(where) > 0 && o.isSilent(where[0], id)
		})
	}
	return true
}

var (
	runningStop = regexp.MustCompile(`(?m):(?:qm|vz)(?:stop|shutdown|reboot):(\d+):\S+ 0$`)
	runningMove = regexp.MustCompile(`(?m):qmigrate:(\d+):\S+ 0$`)
)

// atWorkOn lists the guests of a node's running tasks of some kind.
func (o *oracle) atWorkOn(node string, running *regexp.Regexp) []int {
	active, _ := o.n.w.lab.Machine(node).FS.ReadFile("/var/log/pve/tasks/active") // a node may have had no task
	return lists.Map(running.FindAllStringSubmatch(string(active), -1), func(task []string) int {
		id, _ := strconv.Atoi(task[1]) // digits
		return id
	})
}

// endedInItsStop reports whether a guest is gone while the task that stops it is still at work.
func (o *oracle) endedInItsStop(node string) bool {
	gone := func(id int) bool { return len(o.n.w.lab.Guests().Where(id)) == 0 }
	return slices.ContainsFunc(o.atWorkOn(node, runningStop), gone)
}

// pausedInItsMove reports whether a paused VM is leaving its node. The target resumes it before pvestatd has looked.
func (o *oracle) pausedInItsMove(node string) bool {
	return slices.ContainsFunc(o.atWorkOn(node, runningMove), func(id int) bool { return o.isPaused(node, id) })
}

func (o *oracle) isSilent(node string, id int) bool {
	_, code := o.n.w.on(node, fmt.Sprintf("qm agent %d ping 2>&1 | grep -q 'agent is not running'", id))
	return code == 0
}

func (o *oracle) lookAtNodes() {
	for _, node := range o.n.shape.names() {
		if o.begun[node] || !o.n.w.has(node, "/var/log/dpkg.log")() {
			continue
		}
		o.begun[node] = true
		o.n.log("%s begins to install", node)
		if o.shownBy(o.n.now()) {
			o.n.fail("%s begins to install after a symptom", node)
		}
	}
}

func (o *oracle) hasShown() bool {
	o.lookAtSymptom() // a run can end between two looks
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.hits > 0
}

// shownBy reports whether a symptom came early enough to decide what happens at a time.
func (o *oracle) shownBy(at time.Duration) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return !o.erased && o.visible+reaction < at
}

// beforeDeed notes that a person is about to end the pause of a VM, or the silence of its agent.
func (o *oracle) beforeDeed(deed, node string, id int) {
	restarts := slices.Contains(stops, deed) || strings.Contains(deed, "reboot") || strings.Contains(deed, "stop")
	var afflicted bool
	switch {
	case !o.hasShown():
	case o.symptom.pauses() && (restarts || strings.Contains(deed, "migrate")):
		afflicted = o.isPaused(node, id)
	case o.symptom.kind == silentAgent && restarts:
		afflicted = o.isSilent(node, id)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.erased = o.erased || afflicted
}

// mayStayDown notes that a guest is stopped on purpose.
func (o *oracle) mayStayDown(id int) {
	o.n.w.watch.addExcuse(id, "it was stopped on purpose")
	o.mu.Lock()
	defer o.mu.Unlock()
	o.stopped[id] = true
}

// down lists the guests that ran in the beginning and should run now, but can be seen not to.
func (o *oracle) down() (ids []int) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, g := range o.n.shape.guests {
		if g.Running && !o.stopped[g.ID] && o.ran[g.ID]+statusRound+reaction < o.n.now() {
			ids = append(ids, g.ID)
		}
	}
	return ids
}

// firstError is where a run's output turns from plan and progress, which name all guests, to what went wrong.
var firstError = regexp.MustCompile(`(?ms)(^(Error|Failed|Stopped|Refused|Blocked| +saw:)|: failed|: refused).*`)

// requireRunningOrNamed wants each guest that was down when the run failed to run by now, or to be named by the failure.
func (o *oracle) requireRunningOrNamed(down []int, out string) {
	if strings.Contains(out, "no reachable node is quorate") { // then nobody can list the guests
		return
	}
	for _, id := range o.down() {
		named := regexp.MustCompile(fmt.Sprintf(`(\b|vm|ct)%d\b`, id)).MatchString(firstError.FindString(out))
		if slices.Contains(down, id) && !named {
			o.n.fail("guest %d ran, is down after the revert, and the run does not name it", id)
		}
	}
}
