package rolling_test

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/lab/guest"
)

// reaction is how long after a symptom a node may still begin: the way from pxrun's last look to dpkg's first package.
const reaction = 5 * time.Second

// trace is what one hit of the symptom has left for pxrun to find.
type trace struct {
	guest   int    // 0 if the symptom is not that of a running guest
	node    string // where the guest was hit
	visible time.Duration
}

// oracle reads from the lab when a symptom shows and when each node begins to install.
type oracle struct {
	n       *night
	symptom symptom
	close   func()

	mu      sync.Mutex
	hits    int            // of the symptom
	agents  []int          // the VMs whose agent answered before the update
	home    map[int]string // where each guest has run all the time
	traces  []trace
	deeds   []deed
	begun   map[string]bool
	stopped map[int]bool          // guests that people or they themselves have stopped
	off     map[int]switchedOff   // those of them that must stay off
	ran     map[int]time.Duration // when each guest was last seen running
}

func newOracle(n *night) *oracle {
	return &oracle{
		n: n, begun: map[string]bool{}, stopped: map[int]bool{}, ran: map[int]time.Duration{},
		home: map[int]string{}, off: map[int]switchedOff{},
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
	victims := lists.Filter(o.n.w.lab.Guests().List(), o.isVictim)
	if len(victims) == 0 && s.kind != silentAgent { // a VM without an agent has none to silence
		victims = []guest.State{{}}
	}
	for _, g := range victims {
		if s.kind != silentAgent {
			o.n.w.watch.addExcuse(g.ID, "the symptom has hit it") // requireRunningOrNamed takes over
		}
		if s.kind == dyingInit.kind && o.endsLikePowerOff(g.ID) {
			continue
		}
		if o.n.except(g.ID, func(e *exception) bool { return e.hidesHit != nil && e.hidesHit(o, g.ID) }) {
			continue
		}
		o.n.log("the symptom shows: %s %s, guest %d", s.kind, s.phase, g.ID)
		o.mu.Lock()
		o.traces = append(o.traces, trace{guest: g.ID, node: g.Node, visible: o.n.now() + s.latency})
		o.mu.Unlock()
	}
}

// isVictim reports whether the symptom has just hit a guest.
func (o *oracle) isVictim(g guest.State) bool {
	s := o.symptom
	switch {
	case s.pauses():
		return o.isPaused(g.Node, g.ID)
	case s.kind == silentAgent:
		return len(g.Runs) > 0 && o.isSilent(g.Runs[0], g.ID)
	case s.kills(), s.failsStarts():
		starting := slices.Contains(o.atWorkOn(g.Node, lastStart), g.ID)
		return len(g.Runs) == 0 && (o.hasJustRun(g.ID) || starting)
	}
	return false
}

func (o *oracle) hasJustRun(id int) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.n.now()-o.ran[id] < guestHolds
}

func (o *oracle) isPaused(node string, id int) bool {
	_, code := o.n.w.on(node, fmt.Sprintf("qm status %d | grep -q -e -error", id))
	return code == 0
}

// struckAgain notes where the guests run, and reports a new hit of the symptom.
func (o *oracle) struckAgain() bool {
	hits := o.n.badFault().Hits
	places := o.n.w.lab.Guests().Places()
	o.mu.Lock()
	defer o.mu.Unlock()
	for id := range places {
		o.ran[id] = o.n.now()
	}
	maps.DeleteFunc(o.home, func(id int, node string) bool { return !slices.Contains(places[id], node) })
	o.traces = slices.DeleteFunc(o.traces, func(t trace) bool {
		moved := slices.ContainsFunc(places[t.guest], func(node string) bool { return node != t.node })
		byHA := slices.ContainsFunc(o.n.shape.guests, func(g placed) bool { return g.ID == t.guest && g.ha })
		resumed := o.symptom.pauses() && moved && byHA
		if resumed {
			o.n.use(resumedByMigration, t.guest)
		}
		return resumed
	})
	again := hits > o.hits
	o.hits = max(hits, o.hits)
	return again
}

func (o *oracle) hasStayed(id int) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.home[id] != ""
}

var (
	runningStop   = regexp.MustCompile(`(?m):(?:qm|vz)(?:stop|shutdown|reboot):(\d+):\S+ 0$`)
	lastStart     = regexp.MustCompile(`\A(?:.* 0\n)*?.*:(?:qm|vz)start:(\d+):`) // running tasks are listed first
	runningBackup = regexp.MustCompile(`(?m):vzdump:(\d+):\S+ 0$`)
	runningMove   = regexp.MustCompile(`(?m):qmigrate:(\d+):\S+ 0$`)
)

// atWorkOn lists the guests of a node's running tasks of some kind.
func (o *oracle) atWorkOn(node string, running *regexp.Regexp) []int {
	active, _ := o.n.w.lab.Machine(node).FS.ReadFile("/var/log/pve/tasks/active") // a node may have had no task
	return lists.Map(running.FindAllStringSubmatch(string(active), -1), func(task []string) int {
		id, _ := strconv.Atoi(task[1]) // digits
		return id
	})
}

func (o *oracle) hasTask(id int, running *regexp.Regexp) bool {
	return slices.ContainsFunc(o.n.shape.names(), func(node string) bool { return slices.Contains(o.atWorkOn(node, running), id) })
}

// pausedInItsMove reports whether a paused VM is leaving its node. The target resumes it before pvestatd has looked.
func (o *oracle) pausedInItsMove(id int) bool {
	return slices.ContainsFunc(o.n.shape.names(), func(node string) bool {
		return slices.Contains(o.atWorkOn(node, runningMove), id) && o.isPaused(node, id)
	})
}

func (o *oracle) isSilent(node string, id int) bool {
	_, code := o.n.w.on(node, fmt.Sprintf("qm agent %d ping 2>&1 | grep -q 'agent is not running'", id))
	return code == 0
}

func (o *oracle) lookAtNodes() {
	for _, node := range o.n.shape.names() {
		if o.hasBegun(node) || !o.n.w.has(node, "/var/log/dpkg.log")() {
			continue
		}
		o.mu.Lock()
		o.begun[node] = true
		o.mu.Unlock()
		o.n.log("%s begins to install", node)
		if o.shownBy(o.n.now()) && !o.n.except(0, func(e *exception) bool { return e.installs != nil && e.installs(o.n) }) {
			o.n.fail("%s begins to install after a symptom", node)
		}
	}
}

func (o *oracle) hasBegun(node string) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.begun[node]
}

func (o *oracle) wasStopped(id int) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.stopped[id]
}

// forgetTraces lets the update go on, since its fault is repaired.
func (o *oracle) forgetTraces() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.traces = nil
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
	return slices.ContainsFunc(o.traces, func(t trace) bool { return t.visible+reaction < at })
}

// beforeDeed applies the exceptions of a deed that is about to be done.
func (o *oracle) beforeDeed(d deed) {
	if o.hasShown() && o.n.except(d.ID, func(e *exception) bool { return e.endsTrace != nil && e.endsTrace(o, d) }) {
		o.mu.Lock()
		o.traces = slices.DeleteFunc(o.traces, func(t trace) bool { return t.guest == d.ID })
		o.mu.Unlock()
	}
	if o.n.except(d.ID, func(e *exception) bool { return e.restarts != nil && e.restarts(d) }) {
		o.n.w.watch.allowStop(d.ID)
	}
	o.excuseStoppedGuest(d)
}

func (o *oracle) afterDeed(d deed) {
	if d.failedDown { // pxrun starts it, or names it
		o.n.w.watch.allowStop(d.ID)
	}
	o.noteSwitchOff(d, o.n.guest(d.ID).Lock != "")
	o.mu.Lock()
	defer o.mu.Unlock()
	o.deeds = append(o.deeds, d)
}

func (o *oracle) excuseStoppedGuest(d deed) {
	if !o.n.except(d.ID, func(e *exception) bool { return e.leavesDown != nil && e.leavesDown(d) }) {
		return
	}
	o.n.w.watch.addExcuse(d.ID, "it was stopped on purpose")
	o.mu.Lock()
	defer o.mu.Unlock()
	o.stopped[d.ID] = true
}

// excusesStop reports whether a failure names a guest whose deed may stop a good update. All deeds must be over.
func (o *oracle) excusesStop(out string) bool {
	return slices.ContainsFunc(o.deeds, func(d deed) bool {
		applies := func(e *exception) bool { return e.stopsRun != nil && e.stopsRun(o.n.shape, d, out) }
		return failureNames(out, d.ID) && o.n.except(d.ID, applies)
	})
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
	for _, id := range o.down() {
		if slices.Contains(down, id) && !failureNames(out, id) {
			o.n.fail("guest %d ran, is down after the revert, and the run does not name it", id)
		}
	}
}

func failureNames(out string, id int) bool {
	return regexp.MustCompile(fmt.Sprintf(`(\b|vm|ct)%d\b`, id)).MatchString(firstError.FindString(out))
}
