package health

import (
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
)

// explainDownOSDs gives each OSD that is down on a running node one finding with its cause. The findings that only follow from
// these OSDs are shown under them. They keep their names, because sites may have accepted those.
func (r *Report) explainDownOSDs(all Snapshot, s *ceph.Status, m *ceph.OSDMap) {
	var missed []checks.Problem
	explainsAll := true
	for _, o := range lists.Filter(m.OSDs, func(o ceph.OSD) bool { return !o.Up }) {
		n, found := lists.Find(all.Nodes, func(n Node) bool {
			_, has := ceph.StateOfOSD(n.answers, o.ID)
			// A disk that was moved leaves its folder behind.
			return n.Err == nil && (o.NodeName == n.Hostname || (has && o.NodeName == ""))
		})
		if found = found && pve.CauseOf(r.Lost, n.Hostname) == ""; found {
			r.explainDownOSD(n, o, m)
		}
		if s.Misses(m, o) {
			missed = append(missed, ceph.OSDProblem(o.ID))
			explainsAll = explainsAll && found
		}
	}
	for i, f := range r.Findings {
		followsOSDs := f.Check == "ceph" && slices.Contains(ceph.FollowOSDs, f.Subject)
		if followsOSDs && len(missed) > 0 && explainsAll && (s.OnlyLacksCopies() || f.Subject == "OSD_HOST_DOWN") {
			r.Findings[i].Follows = missed[0].Name()
			r.Findings[i].Fault.Parts = missed
		}
	}
}

func (r *Report) explainDownOSD(n Node, o ceph.OSD, m *ceph.OSDMap) {
	state, _ := ceph.StateOfOSD(n.answers, o.ID)
	d, problem := o.Diagnose(n.Host, state), ceph.OSDProblem(o.ID)
	switch work := r.States.Of(n.Host); {
	case work.Running && work.OutOfService && (work.State == nodestate.Rebooting || !state.Dead()):
		d = o.Diagnose(n.Host, "")
		d.Fix = work.NextStep()
	case state.Dead() && o.In && (m.Has("noout") || m.HasOn(o.Host, "noout")):
		d.Saw += "; because of noout, Ceph restores its copies only after ceph osd out " + strconv.Itoa(o.ID)
	}
	for i := range r.Findings {
		f := &r.Findings[i]
		switch name := f.Problem().Name(); {
		case name == problem.Name():
			f.Saw, f.Remedy, f.Cause = d.Saw, d.Fix, name
			f.Look = o.StatusCommand(n.Host)
		case name == pve.UnitProblem(n.Host, o.Unit()).Name():
			f.Follows = problem.Name()
			f.Fault.Parts = []checks.Problem{problem}
		case f.Subject == "RECENT_CRASH" && state.Dead():
			f.Follows = problem.Name()
		}
	}
}
