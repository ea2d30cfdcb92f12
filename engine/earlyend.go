package engine

import (
	"context"
	"time"

	"github.com/pxrun/pxrun/engine/module"
)

// earlyEndTimeout bounds how long reports may delay the end of a run.
const earlyEndTimeout = 2 * time.Minute

// reportEarlyEnd lets the tasks that a failed run has not reached report their findings. See module.EarlyEndReporter.
func (r *run) reportEarlyEnd(ctx context.Context) {
	if r.blocked() == nil || r.stopped() != nil || ctx.Err() != nil {
		return
	}
	ctx, stop := r.stopper.untilStopped(ctx)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, earlyEndTimeout)
	defer cancel()
	for _, rec := range r.records {
		n := rec.n
		reporter, ok := n.task.Module.(module.EarlyEndReporter)
		if !ok || rec.begun || n.left != "" {
			continue
		}
		r.e.links.forget(everyHost)
		r.e.tellCrash(ctx, n, "", guard(n.spec.Name, func() error {
			reporter.ReportEarlyEnd(ctx, &target{e: r.e, b: r.b, n: n, hosts: r.b.inventory(n.hosts), run: r})
			return nil
		}))
	}
}
