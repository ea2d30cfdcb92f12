package gates

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/rolling"
)

// harmless are tasks that nothing is lost with: consoles, and the refresh of package lists.
var harmless = []string{"vncproxy", "vncshell", "termproxy", "spiceproxy", "spiceshell", "aptupdate", "logrotate"}

// tasks looks for work in progress on the node that its going down would cut off.
func (f Facts) tasks() Verdict {
	const want, look = "no backup, migration, replication or other task in progress on the node or targeting the node", "pvenode task list --source active"
	if f.WorkersErr != nil {
		return closed(Tasks, f.WorkersErr.Error(), want, look, "")
	}
	var busy faults
	for _, w := range f.Workers {
		if !w.Harmless() {
			busy.add(busyProblem(w), "in progress: "+w.String())
		}
	}
	return busy.verdict(Tasks, "none", want, look, "wait for the task to finish, or stop it")
}

// guests proves that the node is empty, by the processes that exist on it.
func (f Facts) guests(o Options) Verdict {
	const want, look = "no running guest on the node", "qm list; pct list"
	if f.RunningErr != nil {
		return closed(Guests, f.RunningErr.Error(), want, look, "")
	}
	var here, allowed []string
	for _, id := range slices.Sorted(maps.Keys(f.Running)) {
		sid := fmt.Sprintf("%s:%d", f.Running[id], id)
		if slices.Contains(o.Stay, sid) {
			allowed = append(allowed, sid)
		} else {
			here = append(here, sid)
		}
	}
	if len(here) > 0 {
		v := closed(Guests, "guests are running on the node: "+strings.Join(here, ", "), want, look, "migrate or stop these guests first")
		v.Fault = rolling.GuestProblem(here[0])
		if o.StayOverride != nil {
			v.Override = o.StayOverride(here[0])
		}
		if f.leaving(here) || !slices.ContainsFunc(here, f.withoutTask) {
			return v
		}
		v.recheck = true
		return lasting(v)
	}
	if coming := f.coming(o); o.Coming && coming != "" {
		return closed(Guests, coming, want, "ha-manager status", "wait until these guests have left the node, or put the node into maintenance again").
			about(f.undrained())
	}
	saw := "no guest is running on the node"
	if len(allowed) > 0 {
		saw = strings.Join(allowed, ", ") + " running, which is allowed"
	}
	return open(Guests, saw, want)
}

// withoutTask reports whether no task is at work on a guest's process: a shutdown, a migration, or the backup of a stopped VM.
func (f Facts) withoutTask(sid string) bool {
	_, id, _ := strings.Cut(sid, ":")
	return !slices.ContainsFunc(f.Workers, func(w Worker) bool {
		own := w.Node == f.Node && (w.ID == "" || w.ID == id) && !w.Harmless()
		arriving := w.migrates() && w.ID == id // a drain can take it away only when it is there
		return own || arriving
	})
}

// leaving reports whether the HA manager has been told to take all of these guests away.
func (f Facts) leaving(here []string) bool {
	if f.HA == nil || f.HA.Manager == nil || !slices.Contains(f.HA.Manager.Maintenance, f.Node) {
		return false
	}
	return !slices.ContainsFunc(here, func(sid string) bool {
		_, managed := f.HA.Manager.Services[sid]
		return !managed
	})
}

// coming tells of guests that the HA manager is about to bring to the node: "" if there are none. An upgrade restarts the node's
// HA agent, and for that moment maintenance is not in effect: the manager takes the node for back, and returns its guests.
func (f Facts) coming(o Options) string {
	if f.HA == nil || f.HA.Manager == nil {
		return ""
	}
	m := f.HA.Manager
	dropped := f.undrained()
	dropped.Repairable = slices.Contains([]string{"unknown", "gone"}, m.Nodes[f.Node]) // it gets no guests
	var coming []string
	for _, sid := range slices.Sorted(maps.Keys(m.Services)) {
		if s := m.Services[sid]; s.Target == f.Node && s.Node != f.Node && (s.State == "migrate" || s.State == "relocate") {
			coming = append(coming, sid)
		}
	}
	switch agent := f.HA.LRMs[f.Node].Mode; {
	case len(coming) > 0:
		return "the HA manager is migrating " + strings.Join(coming, ", ") + " to the node"
	case len(m.Services) == 0 || !slices.Contains(m.Maintenance, f.Node):
	case o.Policy.Allows(dropped):
	case m.Nodes[f.Node] != "maintenance":
		return "maintenance mode is not active: the HA manager reports the node as " + m.Nodes[f.Node] + ", and may bring guests back"
	case agent != "maintenance":
		return "maintenance mode is not active: the node's HA agent is in mode " + agent + ", and the HA manager may bring guests back"
	}
	return ""
}

// undrained is a node to which the HA manager may bring guests.
func (f Facts) undrained() checks.Problem {
	return checks.Problem{Check: "drain", Node: f.Node, Subject: HA}
}
