package replay

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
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
}

// noChoice means that the user has not answered the questions of the resume.
const noChoice resume.Choice = ""

// ReviewPast decides what a resume skips, retries, starts over or asks. It only reads from the hosts.
func ReviewPast(cfg Config, choice resume.Choice, afterCrash bool, run DryRunFunc) Review {
	r := newReviewer(cfg, run)
	if len(r.calls) == 0 {
		return Review{}
	}
	r.choice = choice
	r.afterCrash = afterCrash && !cfg.Edited
	r.selectCallsToRecheck()
	r.executeDryRun(&dryRun{replaysAll: true}, nil) // describes the recorded calls, and fetches their present results
	r.releaseEditedFiles()
	r.current = r.dryRunWith()
	r.reopenEditedSteps()
	// Edits are found in this dry run, because later ones also differ from the record through retried calls.
	beforeRetry := r.current
	hasNewFailure := r.past.hasUnreviewedFailure()
	if hasNewFailure {
		r.reviewFailures()
	}
	r.reviewAlwaysUndos()
	r.reviewAdditions(beforeRetry)
	r.reviewEdits(beforeRetry)
	r.startOver() // the next two reviews must know which calls run again
	r.reviewAnswers()
	r.reviewFiles()
	r.startOver() // the answers and files may have added work that starts over
	if hasNewFailure {
		r.addDecisions(Entry{Kind: Settled}) // later resumes do not review this failure again
	}
	return Review{Items: r.items(), Refusal: r.refusal, entries: r.decided}
}

// reviewer is the state of ReviewPast.
type reviewer struct {
	*findings
	cfg    Config
	run    DryRunFunc
	choice resume.Choice
	// afterCrash means that the run crashed and nobody has intervened since. Only a lost result or a changed
	// file then causes a question.
	afterCrash bool
	// log holds the recorded entries without this review's decisions. calls holds the latest entry of each call, in order.
	log   *Log
	past  *past
	calls []*pastCall
	facts map[*pastCall]*resume.History
	// remarks explain, for a read in doubt, what the choices would do.
	remarks map[*pastCall]string
	// decided holds the decisions so far, and current is the dry run that includes them.
	decided []pendingEntry
	current *dryRun
	// refusal becomes Review.Refusal.
	refusal error
}

func newReviewer(cfg Config, run DryRunFunc) *reviewer {
	log := New(cfg).Log
	r := &reviewer{cfg: cfg, run: run, log: log, past: log.past, facts: map[*pastCall]*resume.History{}}
	r.remarks = map[*pastCall]string{}
	r.findings = &findings{
		described: map[address]Description{}, outputUsed: map[address]bool{}, sources: map[string]string{},
		present: map[string]Answer{}, derived: map[address]Answer{}, needsAnswer: map[address]bool{},
	}
	for _, c := range r.past.order {
		isCall := c != nil && slices.Contains([]Kind{Read, Selection, Begun, Change, Failure}, c.Kind)
		if isCall && r.past.calls[c.address()] == c {
			r.calls = append(r.calls, c)
		}
	}
	return r
}

// RecordReview writes the decisions of Config.Review to the journal, so that they hold for later resumes.
func (l *Log) RecordReview(ctx context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer func(file string) { l.file = file }(l.file)
	l.file += "-review" // the pass may store other values for the same calls
	return l.write(ctx, l.cfg.Review.entries)
}

// dryRunWith performs a dry run with the decisions so far and the additional entries.
func (r *reviewer) dryRunWith(more ...Entry) *dryRun { return r.executeDryRun(&dryRun{}, more) }

func (r *reviewer) executeDryRun(dry *dryRun, more []Entry) *dryRun {
	dry.findings = r.findings
	dry.reached = map[address]*visit{}
	dry.repeats = map[string]int{}
	cfg := r.cfg
	cfg.Write, cfg.Warn, cfg.Skip = nil, nil, nil
	cfg.Past = slices.Concat(cfg.Past, entriesIn(r.decided), more)
	root := New(cfg)
	root.dryRun = dry
	root.files = r.log.files
	dry.err = r.run(root)
	return dry
}

func entriesIn(all []pendingEntry) []Entry {
	return lists.Map(all, func(e pendingEntry) Entry { return e.Entry })
}

func (r *reviewer) addDecisions(entries ...Entry) {
	for _, e := range entries {
		r.decided = append(r.decided, pendingEntry{Entry: e, private: !isEffect(e.Value)})
	}
}

// factsOf gives the facts about a call, for the caller to add to.
func (r *reviewer) factsOf(c *pastCall) *resume.History {
	if r.facts[c] == nil {
		r.facts[c] = &resume.History{Finished: c.isFinished()}
	}
	return r.facts[c]
}

func (r *reviewer) actionFor(c *pastCall) resume.Action {
	if r.facts[c] == nil {
		return resume.Skip
	}
	return resume.Decide(*r.facts[c], r.choice).Action
}

// isFinishedChange reports whether a call has changed a machine or a server, and no earlier event has reverted it.
func (r *reviewer) isFinishedChange(c *pastCall) bool {
	v := r.current.reached[c.address()]
	holds := !c.mustRepeat || (v != nil && v.inFinishedStep) // a completed step repeats none of its calls
	return c.Kind == Change && !c.isMessage() && holds
}

func (r *reviewer) machineOf(c *pastCall) Subject {
	if d, known := r.described[c.address()]; known {
		return d.Machine
	}
	if c.On == "" && c.Kind != Read { // older records have no subjects
		return Anything
	}
	return c.On.machine()
}

func (r *reviewer) shareMachine(a, b *pastCall) bool {
	return r.machineOf(a).alters(r.machineOf(b)) || r.machineOf(b).alters(r.machineOf(a))
}

// callsAfter lists the calls that followed c. It omits the other items of the same parallel, which do not depend on c.
func (r *reviewer) callsAfter(c *pastCall) []*pastCall {
	item := r.past.itemAround(c.Scope)
	return lists.Filter(r.calls, func(later *pastCall) bool {
		if later.position <= c.position {
			return false
		}
		if item == "" { // c is not in a parallel
			return true
		}
		other := r.past.itemAround(later.Scope)
		return other == "" || other == item
	})
}

// startOver adds the entries for the work that starts over, and for the later work on the same machines.
func (r *reviewer) startOver() {
	before := len(r.decided)
	for _, c := range r.calls {
		if r.actionFor(c) != resume.StartOver || c.redone {
			continue
		}
		c.redone = true
		r.addDecisions(c.decision(Redo, ""))
		if !r.facts[c].FollowsChange { // a follower has no followers of its own
			r.markFollowers(c)
		}
	}
	if len(r.decided) > before {
		r.current = r.dryRunWith()
	}
}

// markFollowers marks the later work on the same machine as c, so that it starts over too.
func (r *reviewer) markFollowers(c *pastCall) {
	facts := r.facts[c]
	if c.Kind != Change && !facts.AnswerChanged && !facts.WorkReverted {
		return // a read that is merely repeated does not affect later work
	}
	around := r.past.stepsAround(c.Scope)
	for _, later := range r.callsAfter(c) {
		step := r.past.stepAround(later.Scope)
		// A step that starts over because it has cleaned up after a failure leaves the other steps alone.
		independent := facts.CleanedUp && step != "" && !slices.Contains(around, step)
		isWork := r.isFinishedChange(later) || later.Kind == Read
		if isWork && !independent && r.shareMachine(c, later) {
			r.factsOf(later).FollowsChange = true
		}
	}
}
