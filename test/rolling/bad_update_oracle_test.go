package rolling_test

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/pxrun/pxrun/lab"
)

// reaction is how long after a symptom a node may still begin: the way from pxrun's last look to dpkg's first package.
const reaction = 5 * time.Second

// oracle reads from the lab when a symptom shows and when each node begins to install.
type oracle struct {
	n       *night
	symptom symptom
	close   func()

	mu      sync.Mutex
	shown   bool
	visible time.Duration // from when the traces of the first symptom can be read
	erased  bool          // a person has ended a pause or a silence of a VM, which leaves no trace
	begun   map[string]bool
	stopped map[int]bool          // guests that people or they themselves have stopped
	ran     map[int]time.Duration // when each guest was last seen running
}

func newOracle(n *night) *oracle {
	return &oracle{n: n, begun: map[string]bool{}, stopped: map[int]bool{}, ran: map[int]time.Duration{}}
}

func (o *oracle) watch(s symptom) {
	o.symptom = s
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
	s := o.symptom
	faults := o.n.w.lab.Faults()
	at := slices.IndexFunc(faults, func(f lab.Fault) bool { return f.Package != "" })
	o.mu.Lock()
	defer o.mu.Unlock()
	for id := range o.n.w.lab.Guests().Places() {
		o.ran[id] = o.n.now()
	}
	if at < 0 || faults[at].Hits == 0 || o.shown {
		return
	}
	o.shown, o.visible = true, o.n.now()+s.latency
	o.n.log("the symptom shows: %s %s", s.kind, s.phase)
	for _, g := range o.n.shape.guests {
		o.n.w.watch.addExcuse(g.ID, "the update is bad") // requireRunningOrNamed takes over
	}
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
	return o.shown
}

// shownBy reports whether a symptom came early enough to decide what happens at a time.
func (o *oracle) shownBy(at time.Duration) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.shown && !o.erased && o.visible+reaction < at
}

// beforeStop notes that a person is about to end a VM that an error has paused, or whose agent has fallen silent.
func (o *oracle) beforeStop(node string, id int) {
	var afflicted string
	switch {
	case o.symptom.latency > 0:
		afflicted = fmt.Sprintf("grep -q '/%d:.*-error:' /etc/pve/.rrd", id)
	case o.symptom.kind == "guest-agent-silent" && o.hasShown():
		afflicted = fmt.Sprintf("qm agent %d ping 2>&1 | grep -q 'agent is not running'", id)
	default:
		return
	}
	_, code := o.n.w.on(node, afflicted)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.erased = o.erased || code == 0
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
	for _, id := range o.down() {
		named := regexp.MustCompile(fmt.Sprintf(`(\b|vm|ct)%d\b`, id)).MatchString(firstError.FindString(out))
		if slices.Contains(down, id) && !named {
			o.n.fail("guest %d ran, is down after the revert, and the run does not name it", id)
		}
	}
}
