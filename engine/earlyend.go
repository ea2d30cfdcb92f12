package engine

import (
	"context"
	"time"

	"github.com/pxrun/pxrun/engine/module"
)

// earlyEndTimeout bounds how long reports may delay the end of a run.
const earlyEndTimeout = 2 * time.Minute

// reportEarlyEnd gives the tasks that a failed run has not reached a chance to warn. For example, a late task of an upgrade
// checks that all guests still run, and the user needs to know that most of all after a failure.
func (r *run) reportEarlyEnd(ctx context.Context) {
	hasFailed := r.failureOrStop() != nil
	wasInterrupted := r.stopped() != nil || ctx.Err() != nil
	if !hasFailed || wasInterrupted {
		return
	}
	ctx, stop := r.stopper.untilStopped(ctx)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, earlyEndTimeout)
	defer cancel()
	for _, taskRecord := range r.records {
		n := taskRecord.n
		reporter, ok := n.task.Module.(module.EarlyEndReporter)
		if !ok || taskRecord.begun || n.isDeselected() {
			continue
		}
		r.e.dropAllCachedReads()
		panicked := guard(n.spec.Name, func() error {
			reporter.ReportEarlyEnd(ctx, r.newTarget(n, r.b.inventory(n.hosts)))
			return nil
		})
		r.e.tellCrash(ctx, n, noHost, panicked)
	}
}
