package replay

import (
	"context"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// This file lets a resume distinguish the run's own changes from other people's. Suppose that a script reads "v1", installs v2
// and fails. pxrun then repeats the read, and stores the result ("answer") "v2". If the resume reads "v3", somebody else has acted.
// The reads are repeated in a dry run, which executes the script with its recorded results and changes nothing.

// RecordAnswers repeats the reads of a run that has stopped, and stores the answers on the controller.
//
// It uses a reviewer, the type with which a resume checks recorded calls against the hosts. Nothing is decided here:
// r.decisions is only the list of journal entries that RecordReview writes.
func RecordAnswers(ctx context.Context, cfg Config, run DryRunFunc) error {
	r := newReviewer(cfg, run)
	r.selectCallsToRecheck() // fills needsPresentAnswer
	if len(r.needsPresentAnswer) == 0 {
		return nil
	}
	r.fetchMissingAnswers()
	r.repeatCachedReads(ctx)
	for _, c := range r.recordedCalls {
		// The digest of a task's source files, such as templates, lets a resume see that they were edited.
		if sources := r.sourceDigests[c.address().digest()]; sources != "" {
			r.addDecisions(c.amendment(SourcesAtStop, sources))
		}
		if now := r.presentAnswer(c); now.Value != "" && !now.DoNotRecord {
			r.decisions = append(r.decisions, r.entryAtStop(c, now))
		}
	}
	r.log.cfg.Review.entries = r.decisions
	return r.log.RecordReview(ctx)
}

// fetchMissingAnswers replays the script up to its stop. On the way, it asks the hosts for each needed answer that
// r.hostAnswers lacks.
func (r *reviewer) fetchMissingAnswers() {
	r.executeDryRun(&dryRun{replaysAll: true, stopsAtNewCall: true}, nil)
}

// cacheAge is how long Proxmox VE may take to show a change: pvestatd reports every ten seconds.
const cacheAge = 12 * time.Second

// repeatCachedReads waits for the cache of Proxmox VE, and fetches again the answers that the run's changes may alter.
func (r *reviewer) repeatCachedReads(ctx context.Context) {
	cached := lists.Filter(r.recordedCalls, func(c *pastCall) bool { return r.describe(c).Cached && r.past.runMayHaveOverwritten(c) })
	if len(cached) == 0 || r.cfg.Sleep == nil {
		return
	}
	if err := r.cfg.Sleep(ctx, cacheAge); err != nil {
		return
	}
	for _, c := range cached {
		delete(r.hostAnswers, c.address().digest())
	}
	r.fetchMissingAnswers()
}
