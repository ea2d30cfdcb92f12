package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// Before a Lua runbook is resumed, the reviewer asks questions such as "what would the script do if this read returned
// another result?". It answers them with dry runs: it appends trial entries to a copy of the journal, and executes the
// script on that copy without making changes. This file starts dry runs and compares them with r.predictedResume, the dry run
// that has only the reviewer's real decisions. The result of a read is called its answer.

// updatePrediction makes r.predictedResume include the decisions so far.
func (r *reviewer) updatePrediction() { r.predictedResume = r.dryRunWith() }

// dryRunWith performs a dry run with the decisions so far and the additional entries.
func (r *reviewer) dryRunWith(more ...Entry) *dryRun { return r.executeDryRun(&dryRun{}, more) }

func (r *reviewer) dryRunWithAnswer(c *pastCall, answer string) *dryRun {
	return r.dryRunWith(c.withAnswer(answer))
}

// dryRunWithPresentAnswers performs a dry run in which the calls return what the hosts answer now.
func (r *reviewer) dryRunWithPresentAnswers(calls ...*pastCall) *dryRun {
	return r.dryRunWith(lists.Map(calls, func(c *pastCall) Entry { return c.withAnswer(r.presentAnswer(c).Value) })...)
}

// dryRunWithSubstitutes performs a dry run in which some calls return made-up results, such as the exit status 0 for a failed
// command. A completed Lua step normally makes no new calls. The step around each of these calls (Entry.Scope) is therefore
// reopened, so that it can react to the made-up result.
func (r *reviewer) dryRunWithSubstitutes(results []Entry) *dryRun {
	if len(results) == 0 {
		return r.predictedResume
	}
	steps := lists.Map(results, func(e Entry) Entry { return Entry{Kind: StepReopened, Scope: e.Scope} })
	return r.dryRunWith(append(steps, results...)...)
}

// executeDryRun runs the script on a copy of the journal that ends with r.decisions and more. dry has the settings, and gets the outcome.
func (r *reviewer) executeDryRun(dry *dryRun, more []Entry) *dryRun {
	dry.findings = r.findings
	dry.reached = map[address]*dryRunCall{}
	dry.unreplayedCalls = map[string]int{}
	cfg := r.cfg
	cfg.Write, cfg.Warn, cfg.Skip = nil, nil, nil
	cfg.Past = slices.Concat(cfg.Past, entriesIn(r.decisions), more)
	root := New(cfg)
	root.dryRun = dry
	root.loadedFiles = r.log.loadedFiles
	dry.err = r.runScript(root)
	return dry
}

func entriesIn(all []pendingEntry) []Entry {
	return lists.Map(all, func(e pendingEntry) Entry { return e.Entry })
}

// plansIdenticalChanges reports whether a dry run would make the same changes as r.predictedResume.
func (r *reviewer) plansIdenticalChanges(dry *dryRun) bool {
	return slices.Equal(r.predictedResume.plannedChanges(), dry.plannedChanges())
}

// callsMissedBy lists the recorded calls that the script makes in r.predictedResume, but not in dry.
func (r *reviewer) callsMissedBy(dry *dryRun) []*pastCall {
	return lists.Filter(r.recordedCalls, func(c *pastCall) bool {
		return r.predictedResume.reaches(c) && !dry.reaches(c)
	})
}

func (r *reviewer) introducesError(dry *dryRun) bool {
	return dry.failed() && !r.predictedResume.failed()
}
