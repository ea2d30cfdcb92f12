package replay

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/internal/plan/resume"
)

// A resume executes a Lua runbook again from its first line. Before that, a review decides for each recorded call
// whether it is skipped, is retried, starts over, or needs a choice by the user.
//
// The review learns how the script behaves from dry runs, which execute it with recorded or substituted results and
// change nothing. Each review_*.go file collects one kind of facts about the calls, and resume.Decide turns the facts
// into an action. The decisions are journal entries, which the resumed script then follows.

// Review is what a resume has decided before its first change.
type Review struct {
	Items []resume.Item
	// Refusal is an *OverwrittenError if no choice makes the resume safe.
	Refusal error
	entries []pendingEntry
	// skipped has the calls that Items does not announce as running again.
	skipped map[address]bool
}

// ReviewPast decides what a resume skips, retries, starts over or asks. It only reads from the hosts.
func ReviewPast(cfg Config, choice resume.Choice, afterCrash bool, run DryRunFunc) Review {
	r := newReviewer(cfg, run)
	if len(r.recordedCalls) == 0 {
		return Review{}
	}
	r.choice = choice
	r.untouchedSinceCrash = afterCrash && !cfg.Edited

	// 1. Replay the whole record, to describe its calls and to fetch their present results from the hosts.
	r.selectCallsToRecheck()
	record := r.executeDryRun(&dryRun{replaysAll: true}, nil)

	// 2. Predict the resume, with any edits of the script in effect.
	r.stopKeepingEditedFiles(record)
	r.updatePrediction()
	r.reopenEditedSteps()
	r.stopKeepingEditedFiles(r.predictedResume) // It reaches the writes in the reopened steps too.
	beforeRetries := r.predictedResume          // later predictions also differ from the record through retried calls

	// 3. Find the work that runs again because of failures, undos and edits.
	hasNewFailure := r.past.hasUnreviewedFailure()
	if hasNewFailure {
		r.reviewFailures()
	}
	r.reviewAlwaysUndos()
	r.reviewAdditions(beforeRetries)
	r.reviewEdits(beforeRetries)
	r.arrangeStartOvers()

	// 4. Knowing that work, judge what other people have changed on the hosts. More work may start over.
	r.reviewAnswers()
	r.reviewFiles()
	r.arrangeStartOvers()

	if hasNewFailure {
		r.addDecisions(Entry{Kind: FailuresReviewed}) // later resumes do not review this failure again
	}
	r.markUnpredictedRepeats()
	return Review{Items: r.items(), Refusal: r.refusal, entries: r.decisions, skipped: r.skippedCalls()}
}

// reviewer is the state of ReviewPast.
type reviewer struct {
	*findings // what all dry runs have learnt: the description and the present result of each call
	cfg       Config
	runScript DryRunFunc
	choice    resume.Choice
	// untouchedSinceCrash means that the run has crashed, and that nobody seems to have changed the hosts or the script since.
	// The user is then only asked about a lost result or a changed file.
	untouchedSinceCrash bool

	// What the earlier processes have recorded.
	log           *Log
	past          *past
	recordedCalls []*pastCall // the latest entry of each call, in order

	// What the review has concluded so far.
	decisions       []pendingEntry // for the journal
	predictedResume *dryRun        // what the script would do, as of the last updatePrediction
	refusal         error
}

func newReviewer(cfg Config, run DryRunFunc) *reviewer {
	log := New(cfg).Log
	r := &reviewer{cfg: cfg, runScript: run, log: log, past: log.past}
	r.findings = &findings{
		descriptions: map[address]Description{}, outputUsed: map[address]bool{}, sourceDigests: map[string]string{},
		hostAnswers: map[string]Answer{}, adjustedAnswers: map[address]Answer{}, needsPresentAnswer: map[address]bool{},
	}
	for _, c := range r.past.callAt {
		isCall := c != nil && slices.Contains([]Kind{Read, GuestSelection, ChangeBegun, ChangeDone, TaskFailed}, c.Kind)
		if isCall && r.past.calls[c.address()] == c {
			r.recordedCalls = append(r.recordedCalls, c)
		}
	}
	return r
}

// actionFor returns what the facts so far and the user's choice mean for a call.
func (r *reviewer) actionFor(c *pastCall) resume.Action {
	return resume.Decide(c.facts, r.choice).Action
}

// addDecisions adds entries for the journal. Their values may come from hosts, and so stay on the controller, unless
// they merely say InEffect or NotInEffect.
func (r *reviewer) addDecisions(entries ...Entry) {
	for _, e := range entries {
		r.decisions = append(r.decisions, pendingEntry{Entry: e, private: !isStateVerdict(e.Value)})
	}
}

// askAboutNewAnswer replaces the facts about a read by those for which resume.Decide asks the user.
func (c *pastCall) askAboutNewAnswer() {
	c.facts = resume.History{Finished: true, AnswerChanged: true}
}

// decideRetry discards the recorded result of a call, so that the resume executes the call.
func (r *reviewer) decideRetry(call *pastCall) { r.addDecisions(call.amendment(Retry, "")) }

// RecordReview writes the decisions of Config.Review to the journal, so that they hold for later resumes.
func (l *Log) RecordReview(ctx context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer func(file string) { l.privateFile = file }(l.privateFile)
	l.privateFile += "-review" // the pass may store other values for the same calls
	return l.write(ctx, l.cfg.Review.entries)
}
