package rolling_test

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/lab"
)

// How long what must always hold may fail to hold while daemons agree on a change.
const (
	quorumHolds = 12 * time.Second // a token and a new membership
	groupsHold  = 8 * time.Second  // peering
	guestHolds  = 3 * time.Second  // the last moment of a live migration
	// endless is longer than any upgrade takes with all its troubles and resumes, in the lab's time.
	endless = 12 * time.Hour
	// notice is how long after a fault pxrun may still act as if it had not happened.
	notice = 30 * time.Second
)

// watch looks at the lab at each of its ticks and notes what must never be.
type watch struct {
	w    *world
	stop chan struct{}
	over sync.WaitGroup

	mu      sync.Mutex
	ticks   int
	broken  []string
	said    map[string]bool
	boot    map[string]string // the boot id of each node at the last tick
	up      map[string]bool   // whether it was up
	sent    map[string]bool   // pxrun restarts it
	takenAt time.Duration     // when pxrun took the last node down
	taken   bool              // whether it took any
	faultAt time.Duration     // when the last fault took something down
	fault   bool              // whether one did
	hits    map[int]int       // of the lab's faults
	now     map[int][]string  // where each guest runs
	full    map[string][]int  // which guests run on each node
	runs    map[int][]string  // where each guest ran last
	since   map[string]time.Duration
	excused map[int]string // guests that a fault stopped
	missing map[int]string // guests that nothing excuses so far
	paused  map[int]bool   // VMs that a hanging pmxcfs has caught at their switch-over; they must run again in the end
	doubled []int          // guests that ran twice because a node was not fenced
	drained bool           // whether any node was ever out
	reboots map[string]int // that pxrun asked for
	must    map[int]placed // guests that ran in the beginning

	// The rest is for the comparison with pxrun's verdict. Times are the lab's, and guests are by ID.
	verdict                []module.GuestDown // the latest
	firstDrain             time.Duration
	ranAt, missedAt, offAt map[int]time.Duration
	moved, orderedOff      map[int]bool
	worked                 map[string]bool
}

func newWatch(w *world) *watch {
	v := &watch{
		w: w, stop: make(chan struct{}), said: map[string]bool{}, boot: map[string]string{}, up: map[string]bool{}, sent: map[string]bool{},
		ranAt: map[int]time.Duration{}, missedAt: map[int]time.Duration{}, offAt: map[int]time.Duration{},
		moved: map[int]bool{}, orderedOff: map[int]bool{}, worked: map[string]bool{},
		reboots: map[string]int{}, paused: map[int]bool{},
		hits: map[int]int{}, runs: map[int][]string{}, since: map[string]time.Duration{}, excused: map[int]string{}, missing: map[int]string{}, must: map[int]placed{},
	}
	for _, g := range w.shape.guests {
		if g.Running {
			v.must[g.ID] = g
		}
	}
	v.look()
	v.over.Go(func() {
		for {
			select {
			case <-v.stop:
				return
			case <-w.lab.Ticks():
				v.look()
				if w.lab.Clock().Elapsed() > endless { // what hangs cannot be ended from here, and time would go on for ever
					panic(w.t.Name() + " has not ended after " + endless.String() + " of the lab's time")
				}
			}
		}
	})
	return v
}

func (v *watch) end() []string {
	close(v.stop)
	v.over.Wait()
	v.mu.Lock()
	defer v.mu.Unlock()
	for id, text := range v.missing {
		if v.excused[id] == "" { // a node that hangs takes its guests down before it falls itself
			v.breach("%s", text)
		}
	}
	return v.broken
}

// breach notes what must not be, once.
func (v *watch) breach(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if !v.said[text] {
		v.said[text] = true
		v.broken = append(v.broken, fmt.Sprintf("at %s (tick %d): %s", v.w.lab.Clock().Elapsed().Round(time.Millisecond), v.ticks, text))
	}
}

// lasting reports whether something has been so for a while.
func (v *watch) lasting(what string, is bool, while time.Duration) bool {
	now := v.w.lab.Clock().Elapsed()
	if !is {
		delete(v.since, what)
		return false
	}
	if _, known := v.since[what]; !known {
		v.since[what] = now
	}
	return now-v.since[what] > while
}

// blamed reports whether what is lost now is lost by pxrun's doing: no fault took anything, or pxrun took one more node
// although the fault was to be seen.
func (v *watch) blamed() bool {
	return !v.fault || v.taken && v.takenAt > v.faultAt+notice
}

func (v *watch) look() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.ticks++
	v.now, v.full = v.w.lab.Guests().Places(), map[string][]int{}
	for _, g := range v.w.shape.guests {
		for _, node := range v.now[g.ID] {
			v.full[node] = append(v.full[node], g.ID)
		}
	}
	v.faults()
	out := v.nodes()
	v.drained = v.drained || len(out) > 0
	for _, node := range out {
		v.worked[node], v.firstDrain = true, cmp.Or(v.firstDrain, v.w.lab.Clock().Elapsed())
	}
	if len(out) > max(1, v.w.shape.out) {
		v.breach("%d nodes are out: %s", len(out), strings.Join(out, ", "))
	}
	v.guests()
	v.quorum()
	if v.w.shape.ceph {
		n := v.w.lab.Ceph().Inactive()
		if v.lasting("inactive", n > 0, groupsHold) && v.blamed() {
			v.breach("placement groups are inactive")
		}
	}
}

// faults notes when the lab's faults strike.
func (v *watch) faults() {
	for _, f := range v.w.lab.Faults() {
		if f.Hits > v.hits[f.ID] {
			v.hits[f.ID] = f.Hits
			v.fault, v.faultAt = true, v.w.lab.Clock().Elapsed()
		}
	}
}

// hasDoubled reports whether a guest has run twice, because its node was not fenced.
func (v *watch) hasDoubled() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return len(v.doubled) > 0
}

// ignoreFault keeps a fault that takes nothing down from excusing anything.
func (v *watch) ignoreFault(id int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.hits[id] = math.MaxInt
}

// nodes looks at which nodes are up and why not, and gives those that are out by pxrun's doing.
func (v *watch) nodes() []string {
	var out []string
	for _, h := range v.w.lab.Spec().Hosts {
		m := v.w.lab.Machine(h.Name)
		up, boot := m.Up(), m.BootID()
		text, _ := m.FS.ReadFile("/var/lib/pxrun/reboot")
		sent := strings.Contains(string(text), "boot_id "+v.boot[h.Name]+"\n")
		if sent && !v.sent[h.Name] {
			v.reboots[h.Name]++
			v.taken, v.takenAt = true, v.w.lab.Clock().Elapsed()
			for _, id := range v.full[h.Name] {
				if !v.must[id].left && slices.Contains(v.w.lab.Guests().Where(id), h.Name) { // still: the file was read later than the guests
					v.breach("%s is restarted while guest %d runs on it", h.Name, id)
				}
			}
		}
		if fell := v.up[h.Name] && !up || v.boot[h.Name] != "" && boot != v.boot[h.Name] && up; fell && !v.sent[h.Name] && !sent {
			v.fault, v.faultAt = true, v.w.lab.Clock().Elapsed()
			for id, nodes := range v.runs {
				if slices.Contains(nodes, h.Name) || v.arriving(id, h.Name) {
					v.excused[id] = h.Name + " went down"
				}
			}
		}
		v.up[h.Name], v.sent[h.Name] = up, sent && boot == v.boot[h.Name]
		v.boot[h.Name] = boot
		if _, err := m.FS.ReadFile("/var/lib/pxrun/rolling.json"); err == nil || v.sent[h.Name] {
			out = append(out, h.Name)
		}
	}
	return out
}

func (v *watch) guests() {
	for _, g := range v.w.shape.guests {
		where := v.now[g.ID]
		if len(where) > 1 && slices.ContainsFunc(where, v.unfenced) {
			v.doubled = lists.AppendNew(v.doubled, g.ID)
		} else if len(where) > 1 {
			v.breach("guest %d runs on %s at once", g.ID, strings.Join(where, " and "))
		}
		v.noteGuest(g.ID, where)
		was, must := v.must[g.ID]
		away := v.lasting(fmt.Sprint("guest ", g.ID), must && len(where) == 0, guestHolds)
		v.paused[g.ID] = len(where) == 0 && (v.paused[g.ID] || v.hangsUnder(g))
		if away && !was.mayStop && !v.paused[g.ID] && v.excused[g.ID] == "" && v.missing[g.ID] == "" {
			v.missing[g.ID] = fmt.Sprintf("guest %d, which may not stop, runs no more since %s (last on %s)", g.ID, v.w.lab.Clock().Elapsed().Round(time.Second), strings.Join(v.runs[g.ID], ", "))
		}
		if len(where) > 0 {
			v.direction(g.ID, where[0])
			v.runs[g.ID] = where
		}
	}
}

// unfenced reports whether corosync has crashed on a node before its idle LRM had noticed an arriving guest. The LRM
// looks every five seconds, and HA does not wait for that. No watchdog then ends the node's copy (pve-ha-manager, LRM.pm).
func (v *watch) unfenced(node string) bool {
	crashed := slices.ContainsFunc(v.w.lab.Faults(), func(f lab.Fault) bool {
		return f.Kind == "daemon-crash" && f.Value == "corosync" && f.Hits > 0
	})
	m := v.w.lab.Machine(node)
	_, unarmed := m.FS.Stat("/run/watchdog-mux.active")
	return crashed && !m.UnitActive("corosync.service") && unarmed != nil
}

// arriving reports whether a migration has given a VM to a node, which has not let it run yet.
func (v *watch) arriving(id int, node string) bool {
	if len(v.now[id]) > 0 || len(v.runs[id]) == 0 {
		return false
	}
	fs, enough := v.w.files(v.runs[id][0])
	defer enough()
	_, err := fs.ReadFile(fmt.Sprintf("/etc/pve/nodes/%s/qemu-server/%d.conf", node, id))
	return err == nil
}

// hangsUnder reports whether pmxcfs hangs on the node where a VM ran last, or where it is arriving.
func (v *watch) hangsUnder(g placed) bool {
	return g.Type != "lxc" && slices.ContainsFunc(v.w.lab.Faults(), func(f lab.Fault) bool {
		return f.Kind == "pmxcfs-hang" && f.Hits > 0 && (slices.Contains(v.runs[g.ID], f.Target) || v.arriving(g.ID, f.Target))
	})
}

// direction notes a guest that has gone from Proxmox VE 9 to 8.
func (v *watch) direction(id int, to string) {
	for _, from := range v.runs[id] {
		if from != to && v.w.lab.Machine(from).Debian() == "trixie" && v.w.lab.Machine(to).BootedDebian() != "trixie" && v.excused[id] == "" {
			v.breach("guest %d went from %s to %s, which runs 8", id, from, to)
		}
	}
}

// turns reports whether any node was ever drained, and how often pxrun has restarted one.
func (v *watch) turns(node string) (anyDrained bool, reboots int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.drained, v.reboots[node]
}

// restarting reports whether a node that pxrun has told to restart has yet to boot.
func (v *watch) restarting() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.ContainsFunc(v.w.shape.names(), func(node string) bool {
		return v.sent[node] && !v.w.lab.Machine(node).Up()
	})
}

// rebooting is restarting from the order on, while the node still shuts down.
func (v *watch) rebooting() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.ContainsFunc(v.w.shape.names(), func(node string) bool { return v.sent[node] })
}

// quorum looks whether every node that runs guests is in a part of the cluster that has the majority.
func (v *watch) quorum() {
	for _, name := range v.w.shape.names() {
		view, _ := v.w.lab.Node(name)
		without := v.up[name] && !v.sent[name] && len(v.full[name]) > 0 && !view.Quorate
		if v.lasting("quorum "+name, without, quorumHolds) && v.blamed() {
			v.breach("%s runs guests without quorum: %d of %d votes, it sees %s", name, view.Total, view.Expected, strings.Join(view.Members, ", "))
		}
	}
}

// excuse is why a guest may have stopped; "" if no fault was near it.
func (v *watch) excuse(id int) string {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.excused[id]
}

// note adds a breach that somebody else has found.
func (v *watch) note(format string, args ...any) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.breach(format, args...)
}

// troubled reports whether anything did not hold so far.
func (v *watch) troubled() bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return len(v.broken) > 0
}

// allowStop notes that a person has given a guest the policy shutdown.
func (v *watch) allowStop(id int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	g := v.must[id]
	g.mayStop = true
	v.must[id] = g
}

// allowLeave lets a guest go down with its node.
func (v *watch) allowLeave(id int) {
	v.mu.Lock()
	defer v.mu.Unlock()
	g := v.must[id]
	g.mayStop, g.left = true, true
	v.must[id] = g
}

// addExcuse notes why a guest may be down for good.
func (v *watch) addExcuse(id int, why string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.excused[id] = why
}
