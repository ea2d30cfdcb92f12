package incidents

import (
	"context"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/incident"
)

// update is what the record of a rollback keeps of the update that it takes back.
type update struct {
	// Ahead are the nodes that may have the update, and Out those that it has left out of service.
	Ahead []string `json:"ahead,omitempty"`
	Out   []string `json:"out,omitempty"`
	// Open are its incidents, which do not stop the rollback. Kinds are the symptoms that it has shown.
	Open  []incident.Incident `json:"open,omitempty"`
	Kinds []incident.Kind     `json:"kinds,omitempty"`
	// Hazards are the nodes whose recent faults endanger guests. They are noted if the update has finished, and so has no incidents.
	Hazards []string `json:"hazards,omitempty"`
}

// explains reports whether an incident is one more of the update's, if its node still had the update then.
func (u update) explains(i incident.Incident) bool {
	if i.Kind == incident.Unread || !slices.Contains(u.Ahead, i.Node) {
		return false
	}
	return slices.Contains(u.Out, i.Node) || slices.Contains(u.Kinds, i.Kind)
}

// remaining are the incidents that still bind when some nodes are back.
func (u update) remaining(back func(node string) bool) []incident.Incident {
	if len(lists.Filter(u.Ahead, back)) == len(u.Ahead) {
		return nil
	}
	return lists.Filter(u.Open, func(i incident.Incident) bool { return !back(i.Node) })
}

// beginRollback gives a rollback a mark of its own. What has happened until now is the update's.
func (w *Watch) beginRollback(ctx context.Context, t module.Target, earlier *record) {
	u := &update{Ahead: t.Cluster().Nodes}
	if earlier != nil {
		w.read(ctx, t, earlier.Baseline)
		found := w.find(earlier, incident.Run{Upgrading: true})
		judged, _ := earlier.judge(found, checks.Policy{}, false)
		u.Open, u.Ahead = judged.Open, slices.Sorted(maps.Keys(w.reading.Updated(earlier.Baseline)))
		for _, i := range u.Open {
			if len(i.Packages) > 0 {
				u.Ahead = lists.AppendNew(u.Ahead, i.Node)
			}
		}
	}
	w.read(ctx, t, incident.Baseline{})
	u.Out = lists.Filter(t.Cluster().Nodes, func(node string) bool { return w.reading.Report.OutOfService[node] })
	for _, i := range slices.Concat(u.Open, w.reading.Recent()) {
		u.Kinds = lists.AppendNew(u.Kinds, i.Kind)
		if earlier == nil && i.IsHazardOn(i.Node) {
			u.Hazards = lists.AppendNew(u.Hazards, i.Node)
		}
	}
	w.record = &record{Format: format, Run: t.Run(), Baseline: w.reading.Baseline(), Update: u}
	w.stored, w.outdated, w.finish = false, true, u.Out
}

// adopt adds the incidents that the update explains to its list.
func (u *update) adopt(dismissed []incident.Dismissed) {
	for _, d := range dismissed {
		if d.Rule == incident.RuleRollback && !d.MayBeTemporary() && !slices.ContainsFunc(u.Open, d.Repeats) {
			u.Open = append(u.Open, d.Incident)
		}
	}
}

// endRollback lets the incidents go that the rollback has settled. Those of nodes that keep the update stay.
func (w *Watch) endRollback(ctx context.Context, t module.Target) error {
	changed := w.reading.Updated(w.record.Baseline)
	if len(changed) == 0 && !w.stored {
		return nil
	}
	left := w.record.Update.remaining(func(node string) bool {
		_, back := changed[node]
		return back
	})
	if len(left) == 0 {
		return remove(ctx, t)
	}
	for _, i := range left {
		t.Warn("", "the incident "+i.Problem().Name()+" stays open, because not all nodes were rolled back: "+i.Event())
	}
	w.record = &record{Format: format, Run: t.Run(), Baseline: w.reading.Baseline(), Open: left}
	return w.store(ctx, t)
}

// Suspects implements module.Watch.
func (w *Watch) Suspects() map[string]string {
	defer w.lock()()
	first := map[string]string{}
	if w.record != nil {
		for _, i := range slices.Backward(w.record.Open) {
			if !i.OfCeph() {
				first[i.Node] = i.Event()
			}
		}
	}
	return first
}

// EndangersGuests implements module.Watch.
func (w *Watch) EndangersGuests(ctx context.Context, t module.Target, host string) bool {
	defer w.lock()()
	if w.record == nil || w.record.Update == nil {
		return false
	}
	defer w.useScope(incident.OnlyPending)()
	_ = w.look(ctx, t) // The fault may have begun during the drain. If nothing can be read, no guest can return either.
	return w.record.hasHazardOn(host)
}

// KnowsHazardOn implements module.Watch.
func (w *Watch) KnowsHazardOn(host string) bool {
	defer w.lock()()
	return w.record != nil && w.record.hasHazardOn(host)
}

func (r record) hasHazardOn(host string) bool {
	isHazard := func(i incident.Incident) bool { return i.IsHazardOn(host) }
	return r.Update != nil && (slices.Contains(r.Update.Hazards, host) || slices.ContainsFunc(slices.Concat(r.Update.Open, r.Open), isHazard))
}

// ReadSuspects returns the nodes on which the stored update has an open incident.
func ReadSuspects(ctx context.Context, t module.Target) []string {
	r, _ := load(ctx, t) // the watch reports a record that cannot be read
	if r == nil {
		return nil
	}
	if r.Update != nil {
		r.Open = r.Update.Open
	}
	return lists.Map(r.Open, func(i incident.Incident) string { return i.Node })
}

// Remaining implements module.Watch.
func (w *Watch) Remaining(ctx context.Context, t module.Target) error {
	r, err := load(ctx, t)
	if r == nil {
		return err
	}
	return refusal(r.Open, nil, nil, fixRollback)
}
