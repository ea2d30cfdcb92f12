package replay

import (
	"context"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// When a Lua runbook stops, pxrun repeats the script's reads once more and stores their results ("answers"). A resume
// can then distinguish the run's own changes, which these answers already show, from later changes by other people. The
// reads are repeated in a dry run, which executes the script with its recorded results and changes nothing.

// RecordAnswers repeats the reads of a run that has stopped, and keeps the answers on the controller.
func RecordAnswers(ctx context.Context, cfg Config, run DryRunFunc) error {
	r := newReviewer(cfg, run)
	r.selectCallsToRecheck()
	if len(r.needsAnswer) == 0 {
		return nil
	}
	r.executeDryRun(&dryRun{replaysAll: true, atStop: true}, nil)
	r.repeatCachedReads(ctx)
	for _, c := range r.calls {
		if sources := r.sources[c.address().digest()]; sources != "" {
			r.addDecisions(c.decision(Sources, sources))
		}
		if now := r.presentAnswer(c); now.Value != "" && !now.Unavailable {
			r.decided = append(r.decided, r.entryAtStop(c, now))
		}
	}
	r.log.cfg.Review.entries = r.decided
	return r.log.RecordReview(ctx)
}

// selectCallsToRecheck chooses the calls whose present answers are needed. After a crash, these are only the reads
// that a repeated change may depend on, and the changes that may be repeated.
func (r *reviewer) selectCallsToRecheck() {
	firstLost := slices.IndexFunc(r.calls, func(c *pastCall) bool { return c.Kind == Change && r.log.valueOf(c.Entry) == "" })
	nextChange := map[string]Kind{}       // by scope
	reads := map[string]map[string]bool{} // by scope, the digests up to that change
	for i, c := range slices.Backward(r.calls) {
		at := c.address()
		if c.Kind != Read || reads[c.Scope] == nil {
			nextChange[c.Scope] = c.Kind
			reads[c.Scope] = map[string]bool{}
		}
		lost := r.log.valueOf(c.Entry) == ""
		earlierPoll := !lost && reads[c.Scope][at.digest()] && r.past.isRepeatedLater(c)
		reads[c.Scope][at.digest()] = true
		needed := c.Kind == Read && (c.mustRepeat || nextChange[c.Scope] == Begun || lost)
		if c.Kind == Change || c.isPause() {
			followsLost := firstLost >= 0 && i >= firstLost
			needed = needed || c.mustRepeat || followsLost
		}
		finished := c.Kind != Begun && c.Kind != Failure
		if finished && !earlierPoll && (needed || !r.afterCrash) {
			r.needsAnswer[at] = true
		}
	}
}

// cacheAge is how long Proxmox VE may take to show a change: pvestatd reports every ten seconds.
const cacheAge = 12 * time.Second

// repeatCachedReads gets the answers at the stop again if they may not show the run's last changes yet.
func (r *reviewer) repeatCachedReads(ctx context.Context) {
	cached := lists.Filter(r.calls, func(c *pastCall) bool { return r.described[c.address()].Cached && r.past.isAltered(c) })
	if len(cached) == 0 || r.cfg.Sleep == nil || r.cfg.Sleep(ctx, cacheAge) != nil {
		return
	}
	for _, c := range cached {
		delete(r.present, c.address().digest())
	}
	r.executeDryRun(&dryRun{replaysAll: true, atStop: true}, nil)
}
