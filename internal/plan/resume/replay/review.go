package replay

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// A Lua script has written a file, restarted a service, and failed in a third call. Its resume executes the script again from the
// first line. Before that, a review decides about each recorded call. Normally it skips the first two calls and retries the third.
// If the user has edited the write, the write and the restart start over. If somebody has changed the file, the user is asked.
//
// The review learns how the script behaves from dry runs, which execute it on recorded results and change nothing. It notes facts
// about each call, such as "edited", and resume.Decide turns them into an action. Each decision becomes a journal entry, such as
// Retry, which the resumed script and all later dry runs follow.
//
// To try out another result, the review appends trial entries to a copy of the journal, and makes a dry run on that copy. It
// compares the outcome with r.predictedResume, the dry run that has only the reviewer's real decisions.

// Review is what a resume has decided before its first change.
type Review struct {
	Items   []resume.Item    // the decisions and questions, as the plan shows them
	Refusal error            // an *OverwrittenError, or why Config.From is refused
	entries []pendingEntry   // the decisions, for the journal
	skipped map[address]bool // true for the calls that the plan does not announce as running again
	// abandoned has the unfinished calls that the script no longer makes, if commands have succeeded within them.
	abandoned []address
	// unobserved has the steps that stay skipped although they may have set an outer variable.
	unobserved []string
}

// ReviewPast decides what a resume skips, retries, starts over or asks. It only reads from the hosts.
func ReviewPast(cfg Config, choice resume.Choice, afterCrash bool, run DryRunFunc) Review {
	r := newReviewer(cfg, run)
	if len(r.recordedCalls) == 0 && !cfg.HasCompletedSteps && cfg.From == "" {
		return Review{}
	}
	r.choice = choice
	r.untouchedSinceCrash = afterCrash && !cfg.Edited

	// 1. Replay all recorded calls, to learn what each one does and what the hosts answer to it now.
	r.selectCallsToRecheck()
	fullReplay := r.executeDryRun(&dryRun{replaysAll: true}, nil)

	// 2. Let the user's edits take effect where calls would be skipped: in completed steps, and in the writes of files that an
	// earlier resume was told to keep.
	fileReview{r}.stopKeepingEditedFiles(fullReplay)
	r.updatePrediction()
	stepReview{r}.reopenSteps()
	fileReview{r}.stopKeepingEditedFiles(r.predictedResume) // again, for the writes in the steps that were just reopened
	skips, err := placeReview{r}.continueAtStep()
	if err != nil {
		return Review{Refusal: err}
	}

	// 3. Find the work that runs again because of failures, undos and edits.
	beforeRetries := r.predictedResume // A retry may lead the script to new calls, which must not be mistaken for edits.
	hasNewFailure := r.past.hasUnreviewedFailure()
	if hasNewFailure {
		failureReview{r}.reviewFailures()
	}
	undoReview{r}.reviewAlwaysUndos()
	undoReview{r}.reviewUnfinishedUndos()
	editReview{r}.reviewAdditions(beforeRetries)
	editReview{r}.reviewEdits(beforeRetries)
	waits := waitReview{r}.reviewWaits(beforeRetries)
	r.arrangeStartOvers()

	// 4. Knowing that work, judge what other people have changed on the hosts. More work may start over.
	answerReview{r}.reviewAnswers()
	fileReview{r}.reviewFiles()
	r.reviewBoots()
	r.arrangeStartOvers()
	before := len(r.decisions)
	abandoned := commandReview{r}.reviewCommands()
	if len(r.decisions) > before {
		r.updatePrediction()
	}

	if hasNewFailure {
		r.addDecisions(Entry{Kind: FailuresReviewed}) // later resumes do not review this failure again
	}
	stepReview{r}.reopenSteps() // the decisions may have led the script to further steps
	listing := reviewListing{r}
	listing.markUnpredictedRepeats()
	return Review{
		Items: slices.Concat(skips, stepReview{r}.items(), waits, listing.items()), Refusal: r.refusal,
		entries: r.decisions, skipped: listing.skippedCalls(), abandoned: abandoned, unobserved: r.predictedResume.unobservedSteps,
	}
}

// reviewer is the state of ReviewPast. Each job of the review is a type that embeds it, such as failureReview.
type reviewer struct {
	*findings // what all dry runs have learnt: the description and the present result of each call
	cfg       Config
	runScript DryRunFunc
	choice    resume.Choice
	// untouchedSinceCrash means that the run has crashed, and that nobody seems to have changed the hosts or the script since.
	// The user is then only asked about a lost result, a changed file, an unfinished undo, or a command within an unfinished call.
	untouchedSinceCrash bool

	// What the earlier processes have recorded.
	log           *Log
	past          *past
	recordedCalls []*pastCall // the latest entry of each call, in order

	// What the review has concluded so far.
	decisions       []pendingEntry // for the journal
	predictedResume *dryRun        // what the script would do, as of the last updatePrediction
	refusal         error
	reopenedSteps   []string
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
		if isCall && r.past.calls[c.address()] == c && !r.past.isSkipped(c) {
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
	// The review gets a private file of its own, because the script may later store other values for the same calls.
	scriptFile := l.privateFile
	defer func() { l.privateFile = scriptFile }()
	l.privateFile += "-review"
	return l.write(ctx, l.cfg.Review.entries)
}

// describe returns the call's function, arguments and machine, or the zero value if the script no longer makes the call.
func (r *reviewer) describe(c *pastCall) Description { return r.descriptions[c.address()] }

// isStillMade reports whether the present script makes the call with the recorded arguments.
func (r *reviewer) isStillMade(c *pastCall) bool {
	_, described := r.descriptions[c.address()]
	return described
}

// callsAfter lists the calls that followed c. If c is in an item of parallel(), it omits the calls of other items, which do
// not depend on c.
func (r *reviewer) callsAfter(c *pastCall) []*pastCall {
	const outsideParallel = ""
	ownItem := r.past.itemAround(c.Scope)
	return lists.Filter(r.recordedCalls, func(other *pastCall) bool {
		if other.position <= c.position {
			return false
		}
		if ownItem == outsideParallel {
			return true
		}
		otherItem := r.past.itemAround(other.Scope)
		return otherItem == outsideParallel || otherItem == ownItem
	})
}

// isFinishedChange reports whether a call has changed a machine or a server, and still counts as done. A call that the
// journal has invalidated must run again, unless its step is completed.
func (r *reviewer) isFinishedChange(c *pastCall) bool {
	countsAsDone := !c.invalidated || r.isInCompletedStep(c)
	return c.Kind == ChangeDone && !c.isNotification() && countsAsDone
}

// isInCompletedStep reports whether the resume is predicted to reach the call inside a step that stays completed.
func (r *reviewer) isInCompletedStep(c *pastCall) bool {
	v := r.predictedResume.reached[c.address()]
	return v != nil && v.inCompletedStep
}

// sharesMachineWithAny reports whether c may work on the same machine as one of the others.
func (r *reviewer) sharesMachineWithAny(c *pastCall, others []*pastCall) bool {
	return slices.ContainsFunc(others, func(other *pastCall) bool { return r.shareMachine(c, other) })
}

// shareMachine tests both directions, because a change of a host may alter a guest, but not the reverse.
func (r *reviewer) shareMachine(a, b *pastCall) bool {
	return r.machineOf(a).mayAlter(r.machineOf(b)) || r.machineOf(b).mayAlter(r.machineOf(a))
}

// machineOf returns the host or guest that a call works on. If the script no longer makes the call, it has no
// description, and the subject in its journal entry is used.
func (r *reviewer) machineOf(c *pastCall) Subject {
	if d, known := r.descriptions[c.address()]; known {
		return d.Machine
	}
	if c.On == "" && c.Kind != Read { // older records have no subjects
		return Anything
	}
	return c.On.machine()
}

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
	dry.stepEffects = map[string]StepEffect{}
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
