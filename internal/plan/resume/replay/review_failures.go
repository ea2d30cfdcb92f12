package replay

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// Suppose that a Lua script runs a command, and then stops at assert(result.exit == 0). The journal shows a finished command. If a
// resume replayed the command's result, the assertion would fail again, so the command must be retried. The journal does not say
// which result the script has rejected.
//
// This file finds the calls to retry by experiment. A substitute is a made-up journal Entry that gives one call another result in
// a dry run, such as the exit status 0. If that dry run gets further than r.predictedResume, the replaced results have caused the
// error. Where one command has run on several machines and no exit status points to the bad one, each output in turn is
// substituted for the others.
//
// The rejected command, called the check, can also be guessed from the calls in the error's scope, which is the step or parallel
// item that has raised it.

// failureReview finds the calls to retry.
type failureReview struct{ *reviewer }

// reviewFailures marks the failed calls for a retry. If the script has cleaned up after a failure, for example by unmounting a
// disk, it also marks the work that the cleanup may have reverted.
func (r failureReview) reviewFailures() {
	failed, substitutes := r.findFailedCalls()

	// This dry run comes first, because it needs the recorded results that decideRetry discards.
	withoutFailures := r.dryRunWithSubstitutes(substitutes)
	for _, c := range failed {
		c.facts.Finished = false
		r.decideRetry(c)
	}
	// All failed calls are marked by now, so none of them can be mistaken for a cleanup.
	for _, c := range failed {
		cleanupReview{r.reviewer}.reviewCleanups(c, withoutFailures)
	}
	for _, position := range r.past.errorPositions {
		r.reviewFailedCheck(r.past.entries[position])
	}
	r.updatePrediction()
}

// reviewFailedCheck repeats the changes of the step that has raised an error, if the user has chosen to start over.
func (r failureReview) reviewFailedCheck(raised Entry) {
	step := r.past.stepAround(raised.Scope)
	if r.choice != resume.ChoiceStartOver || step == "" || raised.Value == scriptBug {
		return
	}
	for _, c := range r.recordedCalls {
		if r.past.isInside(c.Scope, step) && r.isFinishedChange(c) {
			c.facts.CheckFailed = true
		}
	}
}

// findFailedCalls returns three kinds of calls, and the substitutes for those of the second kind.
func (r failureReview) findFailedCalls() (failed []*pastCall, substitutes []Entry) {
	// 1. The call's task has failed, and no earlier resume has dealt with that failure.
	failed = lists.Filter(r.recordedCalls, func(c *pastCall) bool { return c.Kind == TaskFailed && r.past.isSinceLastReview(c) })

	// 2. The script has rejected the call's result, as in the example.
	substitutes = r.findPassingSubstitutes()
	for _, substitute := range substitutes {
		failed = append(failed, r.past.calls[substitute.address()])
	}

	// 3. The call is the last check before an error that the script has raised. findLastCheck receives the failures so far,
	// so that it does not guess at an error which they already explain.
	for _, indexInJournal := range r.past.errorPositions {
		failed = append(failed, r.findLastCheck(indexInJournal, failed)...)
	}
	return failed, substitutes
}

// findPassingSubstitutes returns the results with which the script gets past an error that it has raised itself.
func (r failureReview) findPassingSubstitutes() []Entry {
	raisedError, wouldFailAgain := len(r.past.errorPositions) > 0, r.predictedResume.failed()
	if !raisedError || !wouldFailAgain {
		return nil
	}
	if substitutes := r.findCorrectedResults(); len(substitutes) > 0 { // tries good exit statuses and fresh reads
		return substitutes
	}
	return r.borrowGoodOutputs() // tries the outputs of the same command on other machines
}

// findCorrectedResults returns the substituted results that the script needs to get past its error. Their calls are the causes
// of the error.
//
// It substitutes all suspects at once, and then leaves out one at a time to see whether that one makes a difference.
func (r failureReview) findCorrectedResults() (needed []Entry) {
	suspects := r.candidateSubstitutes()
	withAll := r.dryRunWithSubstitutes(suspects)
	for i, e := range suspects {
		without := r.dryRunWithSubstitutes(slices.Delete(slices.Clone(suspects), i, i+1))
		// A command also counts if its success only leads to another error: the script has at least checked its status.
		isCommand := r.past.calls[e.address()].Kind == ChangeDone
		otherError := withAll.failed() && without.failed() && withAll.err.Error() != without.err.Error()
		if withAll.getsFurther(without) || (isCommand && otherError) {
			needed = append(needed, e)
		}
	}
	return needed
}

// candidateSubstitutes returns a substitute for each result that may have caused the error. A bad exit status becomes 0, and a
// read gets its present answer. The recorded timeout and failed attempts of a wait() are discarded, so that it starts again.
func (r failureReview) candidateSubstitutes() (suspects []Entry) {
	for _, c := range r.recordedCalls {
		withStatusZero := r.describe(c).ResultIfSuccess
		hadBadStatus := c.Kind == ChangeDone && withStatusZero != ""
		var substitute Entry
		switch {
		case !r.predictedResume.reusesResultOf(c):
			continue // the resume does not use this recorded result
		case hadBadStatus:
			substitute = c.withAnswer(withStatusZero)
		case c.Value == TimedOut || r.describe(c).Label == waitLabel:
			substitute = c.amendment(Retry, "") // discards the result
		case c.Kind == Read && r.hasNewAnswer(c):
			substitute = c.withAnswer(r.presentAnswer(c).Value)
		default:
			continue
		}
		if !r.breaksScript(c, substitute) {
			suspects = append(suspects, substitute)
		}
	}
	return suspects
}

// breaksScript reports whether a substitute for the result of c makes the script fail at a point that the real run got
// past. For example, the script expects a command to fail, and raises an error if it succeeds.
func (r failureReview) breaksScript(c *pastCall, substitute Entry) bool {
	dry := r.dryRunWithSubstitutes([]Entry{substitute})
	if !dry.failed() || dry.getsFurther(r.predictedResume) {
		return false // the substitute helps
	}
	if dry.err.Error() == r.predictedResume.err.Error() {
		return false // the script ends as it does without the substitute
	}
	laterChanges := lists.Filter(r.callsAfter(c), r.isFinishedChange)
	runWentOn := len(laterChanges) > 0
	dryRunGoesOn := slices.ContainsFunc(laterChanges, dry.reusesResultOf)
	return runWentOn && !dryRunGoesOn
}

// borrowGoodOutputs returns a substitute for each output that the script has rejected, or nil if no guess helps.
func (r failureReview) borrowGoodOutputs() []Entry {
	type candidate struct{ command, result string }
	tried := map[candidate]bool{}
	for _, c := range r.recordedCalls {
		d := r.describe(c)
		good := candidate{command: d.Label, result: d.FirstAnswer.Value}
		if !r.outputUsed[c.address()] || tried[good] {
			continue
		}
		tried[good] = true
		var substitutes []Entry
		for _, peer := range r.sameCommandElsewhere(c) {
			if r.describe(peer).FirstAnswer.Value != good.result {
				substitutes = append(substitutes, peer.withAnswer(good.result))
			}
		}
		if withAll := r.dryRunWithSubstitutes(substitutes); withAll.getsFurther(r.predictedResume) {
			return r.neededSubstitutes(substitutes, withAll)
		}
	}
	return nil
}

// neededSubstitutes returns the substitutes without which the script does not get as far as with all of them.
func (r failureReview) neededSubstitutes(substitutes []Entry, withAll *dryRun) []Entry {
	return lists.Filter(substitutes, func(e Entry) bool {
		others := lists.Filter(substitutes, func(o Entry) bool { return o.address() != e.address() })
		return withAll.getsFurther(r.dryRunWithSubstitutes(others))
	})
}

// sameCommandElsewhere lists the runs of the same command on other machines, if the script has used their output.
func (r failureReview) sameCommandElsewhere(c *pastCall) []*pastCall {
	d := r.describe(c)
	return lists.Filter(r.recordedCalls, func(peer *pastCall) bool {
		other := r.describe(peer)
		sameCommand := other.Label == d.Label
		return r.outputUsed[peer.address()] && sameCommand && other.Machine != d.Machine
	})
}

// findLastCheck returns the calls that probably caused an error. position is the error's index in the journal's entries,
// and knownFailures are the calls that are retried anyway.
func (r failureReview) findLastCheck(position int, knownFailures []*pastCall) []*pastCall {
	raised := r.past.entries[position]
	inScope := func(c *pastCall) bool { return r.past.isInside(c.Scope, raised.Scope) }
	calls := lists.Filter(r.recordedCalls, inScope)
	if reads := readsJustBeforeError(position, calls); len(reads) > 0 {
		return reads
	}
	if len(calls) == 0 || slices.ContainsFunc(knownFailures, inScope) || r.recordExplainsError(position, calls) {
		return nil // there is nothing to guess
	}
	if raised.Value == scriptBug {
		return r.guessCauseOfScriptBug(calls)
	}
	return r.guessCheck(calls)
}

// readsJustBeforeError returns the reads that led up to the error. They stand after it in the journal, because an error is
// written at once, while reads are buffered.
func readsJustBeforeError(position int, calls []*pastCall) []*pastCall {
	return lists.Filter(calls, func(c *pastCall) bool { return c.Kind == Read && c.position > position })
}

// recordExplainsError reports whether the error at a position needs no guess. calls are those of its scope.
func (r failureReview) recordExplainsError(position int, calls []*pastCall) bool {
	raised := r.past.entries[position]
	followsReadOrFailure := raised.Kind == ExplainedError
	followsInnerError := slices.ContainsFunc(r.past.errorPositions, func(other int) bool {
		return other < position && r.past.isInside(r.past.entries[other].Scope, raised.Scope)
	})
	neverEnded := func(c *pastCall) bool { return c.Kind == ChangeBegun && r.past.isSinceLastReview(c) }
	return followsReadOrFailure || followsInnerError || slices.ContainsFunc(calls, neverEnded)
}

// guessCauseOfScriptBug handles an error that the script did not intend, such as indexing nil. Such an error ends the script
// at once, so only the last call is a candidate.
func (r failureReview) guessCauseOfScriptBug(calls []*pastCall) []*pastCall {
	if fixedByEdit := r.cfg.Edited && !r.predictedResume.hitScriptBug; fixedByEdit {
		return nil
	}
	return r.guessCheck(calls[len(calls)-1:])
}

// guessCheck picks the last likely check, or else the last possible one. That need not be the last call, because a script
// may clean up before it raises its error.
func (r failureReview) guessCheck(calls []*pastCall) []*pastCall {
	for _, isCheck := range []func(*pastCall) bool{r.isLikelyCheck, r.isPossibleCheck} {
		for i, c := range slices.Backward(calls) {
			if isCheck(c) {
				return r.callsToRetryFor(c, calls[:i])
			}
		}
	}
	return nil
}

// isLikelyCheck reports whether a call has told the script something about the effect of its work.
func (r failureReview) isLikelyCheck(c *pastCall) bool {
	d := r.describe(c)
	if c.Kind == Read {
		return c.Value == TimedOut || r.past.followsChange(c)
	}
	removedByEdit := r.cfg.Edited && !r.isStillMade(c) // the user has probably corrected the very call that went wrong
	hadBadStatus := d.ResultIfSuccess != ""
	outputWasRead := d.HasOutput && r.outputUsed[c.address()]
	return c.Kind == ChangeDone && (removedByEdit || hadBadStatus || outputWasRead)
}

// isPossibleCheck reports whether the script has looked at a command's output, even an empty one, or has run the command
// with check = false, presumably to judge the result itself.
func (r failureReview) isPossibleCheck(c *pastCall) bool {
	return c.Kind == ChangeDone && (r.outputUsed[c.address()] || r.describe(c).Unchecked)
}

// callsToRetryFor returns check, and the earlier calls whose results the script has probably judged together with it.
func (r failureReview) callsToRetryFor(check *pastCall, earlier []*pastCall) []*pastCall {
	if r.wasEditedOrRemoved(check) && slices.ContainsFunc(earlier, r.wasEditedOrRemoved) {
		return nil // several calls were edited, and any of them may be the cause, so reviewEdits asks the user
	}
	if check.Kind == ChangeDone {
		return append([]*pastCall{check}, r.sameResultElsewhere(check, earlier)...)
	}
	return append([]*pastCall{check}, trailingReads(earlier)...)
}

// sameResultElsewhere returns the earlier calls that ran the same command on other machines, with the same result.
func (r failureReview) sameResultElsewhere(command *pastCall, earlier []*pastCall) []*pastCall {
	result := r.describe(command).FirstAnswer.Value
	return lists.Filter(r.sameCommandElsewhere(command), func(c *pastCall) bool {
		return slices.Contains(earlier, c) && r.describe(c).FirstAnswer.Value == result
	})
}

// trailingReads returns the reads at the end of calls, the last one first.
func trailingReads(calls []*pastCall) (reads []*pastCall) {
	for _, c := range slices.Backward(calls) {
		if c.Kind != Read {
			break
		}
		reads = append(reads, c)
	}
	return reads
}
