package engine

import (
	"cmp"
	"context"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/watch"
)

// A rolling upgrade checks for incidents, such as a crashed guest, before it starts each host. No host follows the last one, so
// the block ends with one more check by its blockWatch. If a run stops just before that check, the next run makes up for it.

// endWatch makes the final check for incidents. An incident fails the block even if the block was complete or
// postponed.
func (g *rolling) endWatch(ctx context.Context) {
	r, blockState := g.r, g.w
	if g.watch == nil || r.stopped() != nil || ctx.Err() != nil {
		return
	}
	ending := g.endingForWatch()
	err := r.runFinalIncidentCheck(ctx, g.watch, ending)
	if ending == watch.Complete { // The monitor, which watches during a soak, may have seen an incident that has passed since.
		err = cmp.Or(err, g.monitor.incident())
	}
	if err == nil {
		return
	}
	if hasFailedAlready := blockState.reason != "" && !blockState.postponed; hasFailedAlready { // Keep the first cause.
		r.e.tell(ctx, noStep, noHost, event.Warning{Text: err.Error()})
		return
	}
	blockState.reason, blockState.postponed = "", false // The incident replaces a postponement.
	blockState.refuse(err.Error())
}

func (g *rolling) endingForWatch() watch.Ending {
	blockState := g.w
	hasStoppedEarly := blockState.reason != ""
	switch {
	case len(blockState.failed) > 0:
		return watch.Failed
	case !hasStoppedEarly:
		return watch.Complete
	case blockState.postponed:
		return watch.Postponed
	default:
		return watch.Failed
	}
}

// runFinalIncidentCheck ends a watch, and keeps its refusals for the summary of the run.
func (r *run) runFinalIncidentCheck(ctx context.Context, w *blockWatch, how watch.Ending) error {
	err := w.runCheck(ctx, r.watchTarget(w, ""), func(t module.Target) error { return w.End(ctx, t, how) })
	r.mu.Lock()
	defer r.mu.Unlock()
	r.refused = append(r.refused, refusals(err)...)
	return err
}

// endUnfinishedWatches makes the final check for incidents when the plan is empty. An earlier run may have stopped
// between its last host and that check. The planner has put such watches into book.unfinished.
func (r *run) endUnfinishedWatches(ctx, work context.Context) error {
	for _, block := range RollingBlocks(r.b.rb.Steps) {
		value, _ := r.b.unfinished.Load(block)
		w, _ := value.(*blockWatch)
		if w == nil {
			continue
		}
		release, err := r.hold(ctx, work, true) // The check writes, so take the lease. true: wait if another lease is about to expire.
		if err != nil {
			return err
		}
		err = r.runFinalIncidentCheck(work, w, watch.Complete)
		release()
		if err != nil {
			r.e.tell(ctx, noStep, noHost, event.Warning{Text: err.Error()}) // no task reports this error
			return err
		}
	}
	return nil
}
