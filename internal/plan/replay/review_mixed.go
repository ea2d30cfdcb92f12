package replay

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/textdiff"
)

// This file handles "mixed" answers in a resume: results of reads that differ both because of the run's own changes
// and for other reasons, such as a list of guests with their uptimes.

// maxMixedAnswer is the size of the largest answer that is compared word by word.
const maxMixedAnswer = 2 << 20

// isMixed reports whether an answer that differs from the one at the stop may also show the run's own changes.
func (r *reviewer) isMixed(c *pastCall) bool {
	stop := r.answerAtStop(c)
	return stop != "" && stop != r.firstAnswer(c) && len(r.laterChangesAffecting(c)) > 0
}

// removeOwnChanges takes the run's own changes out of a present answer. No host has given the resulting answer, so it is
// used only if each change that follows from it also follows from the first or the present answer.
func (r *reviewer) removeOwnChanges(c *pastCall) {
	now := r.presentAnswer(c)
	if !r.isMixed(c) || now.Failed || len(now.Value) > maxMixedAnswer {
		return
	}
	value := textdiff.Revert(r.firstAnswer(c), r.answerAtStop(c), now.Value)
	if value == now.Value || !json.Valid([]byte(value)) {
		return
	}
	t := r.dryRunWith(c.decision(Revised, value))
	if t.failed() && !r.current.failed() {
		return
	}
	known := slices.Concat(r.current.remainingWork(), r.dryRunWith(c.decision(Revised, now.Value)).remainingWork())
	digests := lists.Map(known, address.digest)
	if !slices.ContainsFunc(t.remainingWork(), func(at address) bool { return !slices.Contains(digests, at.digest()) }) {
		now.Value = value
		r.derived[c.address()] = now
	}
}

// looksReverted reports whether the script behaves with the present answer as it did with the first answer, and
// differently with the answer at the stop. This suggests that somebody has reverted the run's work.
func (r *reviewer) looksReverted(c *pastCall) bool {
	if !r.isMixed(c) {
		return false
	}
	atStop := r.dryRunWith(c.decision(Revised, r.answerAtStop(c)))
	if atStop.failed() || len(atStop.visits) >= len(r.current.visits) {
		return false
	}
	now := r.dryRunWith(c.decision(Revised, r.presentAnswer(c).Value))
	return !now.failed() && len(now.visits) == len(r.current.visits) && slices.Equal(now.remainingWork(), r.current.remainingWork())
}

// describeOmitted names the remaining work that a dry run with a new answer leaves out, or returns "".
func (r *reviewer) describeOmitted(t *dryRun) string {
	omitted := lists.Filter(r.current.remainingWork(), func(at address) bool { return t.reached[at] == nil })
	if t.failed() || len(t.remainingWork()) >= len(r.current.remainingWork()) {
		return ""
	}
	names := lists.Map(omitted, func(at address) string { return r.described[at].Work })
	return " (with the new answer, the script omits " + humanize.Few(names, 3) + ")"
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

// mayBeSavedValue reports whether the run may still need a first answer that cannot be read again. The run may have
// overwritten the value, or used it in a command, like a date in a name. t is the dry run with the present answer, and
// must not have failed.
func (r *reviewer) mayBeSavedValue(c *pastCall, t *dryRun) bool {
	if t.failed() || r.derived[c.address()].Value != "" {
		return false
	}
	if r.answerAtStop(c) == "" {
		return r.touchesAny(c, r.laterChangesAffecting(c))
	}
	isCommand := func(at address) bool { return r.described[at].Command }
	return r.isMixed(c) && slices.ContainsFunc(slices.Collect(maps.Keys(r.replacedIn(t))), isCommand)
}

// keepFirstAnswer accepts the present answer as the run's own work, so that a later resume does not ask again.
func (r *reviewer) keepFirstAnswer(c *pastCall) {
	if now := r.presentAnswer(c); !now.Secret {
		r.addDecisions(c.decision(AtStop, now.Value))
	}
}

// updateRetries corrects the descriptions of failed calls that new answers have altered or removed.
func (r *reviewer) updateRetries(t *dryRun) {
	before, after := r.current.remainingWork(), t.remainingWork()
	for i, at := range before {
		c := r.past.calls[at]
		switch {
		case c == nil || r.factsOf(c).Finished || t.failed() || t.reached[at] != nil:
		case len(before) == len(after):
			r.described[at] = r.described[after[i]]
		case len(before) > len(after):
			delete(r.described, at)
		}
	}
}
