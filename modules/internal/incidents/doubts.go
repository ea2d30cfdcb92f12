package incidents

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/pve/incident"
)

// maxPartialPolls makes every third poll of a wait a full reading, so the cluster is watched as closely as in a soak.
const maxPartialPolls = 2

// pollDoubts reads only what the doubts depend on, and reports whether all of them persist and nothing new has appeared.
// Otherwise a full reading is due. It records nothing.
func (w *Watch) pollDoubts(ctx context.Context, t module.Target) (unchanged bool) {
	// A silent node would delay both readings, and other clusters cannot be polled from here.
	if w.partialPolls >= maxPartialPolls || !w.reading.Complete() || len(w.elsewhere) > 0 {
		return false
	}
	w.partialPolls++
	w.reads.BeginPartial(func(host, read string) bool {
		return slices.ContainsFunc(w.doubts, func(i incident.Incident) bool { return i.DependsOn(host, read) })
	})
	run := incident.Run{Upgrading: true, Out: w.excused(t), Doubts: w.doubts, Policy: accept.PolicyOf(t)}
	if w.record.Update != nil {
		run.OfUpdate = w.record.Update.explains
	}
	found := incident.Find(w.record.Baseline, w.readNodes(ctx, t, w.record.Baseline), run)
	next, doubts := w.record.judge(found, run.Policy, false)
	sameDoubts := len(doubts) == len(w.doubts) && len(newAmong(doubts, w.doubts)) == 0
	return sameDoubts && len(next.Open) == 0
}
