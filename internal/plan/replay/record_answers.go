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
	// The answers are written in the same way as the decisions of a resume.
	r.log.cfg.Review.entries = r.decided
	return r.log.RecordReview(ctx)
}

// selectCallsToRecheck chooses the calls whose present answers are needed. After a crash, these are only the reads
// that a repeated change may depend on, and the changes that may be repeated.
func (r *reviewer) selectCallsToRecheck() {
	isLost := func(c *pastCall) bool { return r.log.valueOf(c.Entry) == "" } // this controller lacks the result
	firstLostChange := slices.IndexFunc(r.calls, func(c *pastCall) bool { return c.Kind == Change && isLost(c) })
	// The loop goes backwards, so these maps tell, by scope, what follows the current call.
	nextChange := map[string]Kind{}            // the kind of the next call that is not a Read
	laterReads := map[string]map[string]bool{} // the digests of the calls up to that one
	for i, c := range slices.Backward(r.calls) {
		at := c.address()
		if c.Kind != Read || laterReads[c.Scope] == nil {
			nextChange[c.Scope] = c.Kind
			laterReads[c.Scope] = map[string]bool{}
		}
		// Of the equal reads in a polling loop, only the last one is expected to hold.
		isSuperseded := !isLost(c) && laterReads[c.Scope][at.digest()] && r.past.isRepeatedLater(c)
		laterReads[c.Scope][at.digest()] = true
		if !c.isFinished() || isSuperseded {
			continue
		}
		precedesInterruption := nextChange[c.Scope] == Begun
		isNeededRead := c.Kind == Read && (c.mustRepeat || precedesInterruption || isLost(c))
		followsLostChange := firstLostChange >= 0 && i >= firstLostChange // the work runs again from that change on
		mayBeRepeated := (c.Kind == Change || c.isPause()) && (c.mustRepeat || followsLostChange)
		if !r.afterCrash || isNeededRead || mayBeRepeated {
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
		delete(r.present, c.address().digest()) // a dry run fetches only the answers that are missing
	}
	r.executeDryRun(&dryRun{replaysAll: true, atStop: true}, nil)
}
