package engine

import (
	"context"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/identity"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
	"github.com/zclconf/go-cty/cty"
	ctyjson "github.com/zclconf/go-cty/cty/json"
)

// A resume runs a finished read-only command (a read) again, to see whether somebody else has changed the host. The output of
// a read is its answer. Suppose that a read originally printed "v1", and a later command installed v2. When the run stopped,
// it repeated the read, and recorded "v2". The present answer is then one of these:
//
//  1. "v2", as at the stop. Nothing has changed.
//  2. "v1", the original. Somebody has reverted the command's work.
//  3. "v3". The answer has changed, which matters if a task would now act differently.
//
// In the last two cases, the user sees the old and the new value, and chooses between continuing and starting over.
// Throughout, pc is the read, evaluated for one host and item. An answer that was not stored is cty.NilVal.
//
// To see whether a change matters, each task that uses the read (a dependent) is evaluated with both answers: "39 GB free" may
// pass the same assertion as "40 GB free". What cannot be evaluated counts as different. For a volatile read, the run keeps the
// first value, so other arguments and whatever cannot be evaluated are ignored.

// answerReview judges the present answers of finished reads.
type answerReview struct {
	*pastWork
	mu         sync.Mutex
	newAnswers map[progress.Work]cty.Value // the outputs of the reads that this resume has repeated
}

// compareAnswers tells the three cases apart, for a read that succeeds now. The result has the facts and the values for the
// question to the user. It is the zero value in case 1.
func (w *answerReview) compareAnswers(ctx context.Context, pc pastCall, original cty.Value, now checkResult) externalChange {
	// The read may have failed at the stop, as `grep v1 FILE` would. Such a failure counts as an answer.
	failedAtStop := w.stateAtStop(pc.node, pc.work()) == progress.Altered
	if !pc.node.outputsUsed() {
		return w.comparePassOrFail(pc, failedAtStop)
	}
	atStop := w.answerAtStop(pc)
	isKnownAtStop := failedAtStop || atStop.Digest != "" // A killed run has recorded nothing.
	present := w.book.answerDigest(pc.node, now.outputs)

	if present == atStop.Digest || w.differsInDetailOnly(ctx, pc, original, atStop.outputs(), now.outputs) {
		return externalChange{}
	}
	if original != cty.NilVal && present == w.book.answerDigest(pc.node, original) {
		// Case 2. If the stop recorded no answer, it may never have been "v2", so nothing counts as reverted.
		found := externalChange{oldValue: w.showAnswer(pc, atStop.outputs()), newValue: w.showAnswer(pc, now.outputs)}
		found.WorkReverted = isKnownAtStop && w.hasCommandAfter(pc)
		return found
	}
	return w.judgeChangedAnswer(ctx, pc, original, now.outputs, isKnownAtStop)
}

// comparePassOrFail handles a read whose output no task uses. If it passed originally, failed at the stop and passes again now,
// that is case 2.
func (w *answerReview) comparePassOrFail(pc pastCall, failedAtStop bool) externalChange {
	found := externalChange{oldValue: "did not pass when the run stopped", newValue: "passes"}
	found.WorkReverted = failedAtStop && w.hasCommandAfter(pc)
	return found
}

// differsInDetailOnly extends case 1 to two differences that do not affect the tasks which use the read:
//   - The read is volatile, like the time of day, and still leads to the same decisions.
//   - The run itself has changed the answer, and only a detail has changed since. For example, the read printed "stopped"
//     originally, "running, pid 7" at the stop, and "running, pid 9" now.
func (w *answerReview) differsInDetailOnly(ctx context.Context, pc pastCall, original, atStop, present cty.Value) bool {
	isVolatile := pc.footprint().Volatile
	if original == cty.NilVal { // The effects cannot be compared.
		return isVolatile
	}
	if isVolatile && w.haveSameEffect(ctx, pc, original, present) {
		return true
	}
	changedDuringRun := atStop != cty.NilVal && !w.haveSameEffect(ctx, pc, original, atStop)
	return changedDuringRun && w.haveSameEffect(ctx, pc, atStop, present)
}

// judgeChangedAnswer handles case 3. The read is normally repeated, so that later tasks get the present answer.
//
// The exception is a saved value. Suppose that a run reads a limit of 100 in order to restore it later, lowers the limit to 10,
// and is killed. The present answer, 10, is the run's own work. Later tasks must still get 100, unless the user starts over.
func (w *answerReview) judgeChangedAnswer(ctx context.Context, pc pastCall, original, present cty.Value, isKnownAtStop bool) externalChange {
	results := w.resultsWithAnswers(pc.host, w.rememberAnswer(pc, present))
	matters := w.altersWork(ctx, pc, results)
	hasOriginal := original != cty.NilVal
	mayBeOwnWork := hasOriginal && !isKnownAtStop && w.mayHaveOverwritten(pc)
	isSavedValue := mayBeOwnWork && !w.answerFailsAssertion(ctx, pc, results) // The original must not hide a failing assertion.
	startsOver := matters && w.userStartsOverAtRead(pc)

	found := externalChange{keepsOld: isSavedValue, repeatsRead: !isSavedValue || startsOver, oldLost: !hasOriginal}
	found.AnswerChanged = matters
	found.oldValue = w.showAnswer(pc, original)
	found.newValue = w.showAnswer(pc, present)
	return found
}

// userStartsOverAtRead reports whether this resume was told to start over when in doubt. That does not apply to a read for
// which the user has already chosen to continue.
func (w *answerReview) userStartsOverAtRead(pc pastCall) bool {
	return w.engine.cfg.OnDoubt == resume.ChoiceStartOver && w.choices.choiceAboutCall(pc).Action != resume.Skip
}

// mayHaveOverwritten reports whether a later change of the run, on the same machine or on the whole cluster, may have altered
// the answer of a read.
func (w *pastWork) mayHaveOverwritten(pc pastCall) bool {
	machine := pc.node.actsOn(w.book, pc.host).Name
	isLaterOnMachine := func(change *certainty.Change) bool {
		return change.Task > pc.node.index && (change.Host == machine || w.book.nodes[change.Task].isClusterWide())
	}
	whatItReads := pc.node.readerOf(machine, pc.footprint())
	return w.possibleChanges.Affecting(whatItReads, isLaterOnMachine) != nil
}

// answerFailsAssertion reports whether an assertion that uses the read fails with the changed answers found so far.
func (w *answerReview) answerFailsAssertion(ctx context.Context, pc pastCall, results map[string]TaskResult) bool {
	for _, dependent := range w.book.usersOf(pc.node) {
		hosts := w.hostsOf(dependent, results)
		if !dependent.isAssertion() {
			continue
		}
		for _, host := range hosts {
			for _, assertion := range w.callsOf(dependent, host, results) {
				if w.checkNow(ctx, assertion).state == progress.Altered { // The assertion fails.
					return true
				}
			}
		}
	}
	return false
}

// hasCommandAfter reports whether the run has finished a command or restart after a read. Case 2 matters only then, because a
// plan cannot detect that such work was reverted.
func (w *answerReview) hasCommandAfter(pc pastCall) bool {
	return w.hasChangeAfter(pc, func(later *node) bool { return later.usesGeneralModule() && later.hasImperativeModule() })
}

// hasChangeAfter reports whether a task after the read has made a change on a host that depends on the read's answer. Only
// the tasks for which counts is true are considered.
func (w *pastWork) hasChangeAfter(read pastCall, counts func(*node) bool) bool {
	for _, later := range w.book.nodes[read.node.index+1:] {
		if !counts(later) {
			continue
		}
		for _, host := range w.recordedHosts[later.task.Path] {
			if read.suppliesAnswerTo(host) && len(w.progressOf(later, host).Made) > 0 {
				return true
			}
		}
	}
	return false
}

// altersWork reports whether any dependent of a read would now do something else. after has the new answers so far.
func (w *answerReview) altersWork(ctx context.Context, read pastCall, after map[string]TaskResult) bool {
	before := w.originalResults()
	for _, dependent := range w.book.usersOf(read.node) {
		if dependent.isSelectedForRun() && w.altersDependent(ctx, read, dependent, before, after) {
			return true
		}
	}
	return false
}

func (w *answerReview) altersDependent(ctx context.Context, read pastCall, dependent *node, before, after map[string]TaskResult) bool {
	oldHosts := w.hostsOf(dependent, before)
	newHosts := w.hostsOf(dependent, after)
	if areUnknown := newHosts == nil; areUnknown || !slices.Equal(newHosts, oldHosts) {
		return true
	}
	for _, host := range newHosts {
		usesThisAnswer := read.suppliesAnswerTo(host)
		oldCalls, newCalls := w.callsOf(dependent, host, before), w.callsOf(dependent, host, after)
		if len(oldCalls) != len(newCalls) {
			return true
		}
		for i := range oldCalls {
			if w.altersCall(ctx, oldCalls[i], newCalls[i], usesThisAnswer) {
				return true
			}
		}
	}
	return false
}

// suppliesAnswerTo reports whether the tasks of a host may use the answer of this read. A read on pve1 answers for pve1. It also answers
// for pve2 if pve2 has no answer of its own: the read has run_once, or pve2 is not among its hosts.
func (pc pastCall) suppliesAnswerTo(host string) bool {
	return host == pc.host || pc.node.once() || !pc.node.includes(host)
}

// altersCall compares the two evaluations of one call. usesThisAnswer is false if the call's host has its
// own answer to the read.
// A difference matters if one of these rules applies to the call:
//
//  1. it is an assertion, which no longer passes;
//  2. it is still to run; or
//  3. it is finished, but would have to run again (altersFinishedCall).
func (w *answerReview) altersCall(ctx context.Context, old, now pastCall, usesThisAnswer bool) bool {
	// A task that manages a Proxmox VE object is always planned again, even if it has finished.
	managesProxmoxObject := !now.node.usesGeneralModule()
	isStillToRun := managesProxmoxObject || !now.recorded.IsDone()
	switch {
	// The call cannot be evaluated with either answer. Assume the worst if it has yet to use the answer.
	case !old.call.known() && !now.call.known():
		return usesThisAnswer && isStillToRun
	// The call could be evaluated with the old answer, but not with the new one.
	case !now.call.known():
		return true
	case old.call.known() && w.isSameCall(old.call, now.call):
		return false
	// The calls differ. Rule 1: an assertion that passes is Intact.
	case now.node.isAssertion():
		return now.call.runs() && w.checkNow(ctx, now).state != progress.Intact
	}
	// Rules 2 and 3.
	return isStillToRun || w.altersFinishedCall(ctx, old, now)
}

// altersFinishedCall reports whether a finished call would have to run with its new condition or arguments.
func (w *answerReview) altersFinishedCall(ctx context.Context, old, now pastCall) bool {
	if !old.call.runs() {
		wasSkipped := old.call.skip != "" || now.recorded.Ending == progress.Skipped
		return wasSkipped && now.call.runs()
	}
	switch {
	case now.node.isImperative(old.call.args): // A command may run again only if the runbook was edited.
		return w.runbookEdited
	case old.isRead(): // Another read would now read something else.
		return true
	default: // A declared state, such as a file, is left alone while it is still in effect.
		return w.checkNow(ctx, old).state != progress.Intact
	}
}

// rememberAnswer adds the new answer of a read to those found so far, because a task may combine several reads.
func (w *answerReview) rememberAnswer(read pastCall, answer cty.Value) (all map[progress.Work]cty.Value) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.newAnswers[read.work()] = answer
	return maps.Clone(w.newAnswers)
}

// resultsWithAnswers returns the original task results, with the outputs of a host's reads replaced by answers.
func (w *answerReview) resultsWithAnswers(host string, answers map[progress.Work]cty.Value) map[string]TaskResult {
	changed := results{byName: w.originalResults()}
	for work := range answers {
		read := w.book.byPath(work.Step)
		if work.Host != host && !read.once() {
			continue
		}
		hosts := map[string]HostResult{work.Host: w.rebuildResult(read, work.Host, w.originalResults(), answers)}
		if read.once() {
			spreadResult(hosts, w.recordedHosts[work.Step])
		}
		changed.put(read.task, hosts)
	}
	return changed.view()
}

// haveSameEffect reports whether every task that uses a read behaves the same with either answer.
func (w *answerReview) haveSameEffect(ctx context.Context, read pastCall, one, other cty.Value) bool {
	pair := answerPair{
		past:       w,
		read:       read.node,
		isVolatile: read.footprint().Volatile,
		withOne:    w.resultsWithAnswers(read.host, map[progress.Work]cty.Value{read.work(): one}),
		withOther:  w.resultsWithAnswers(read.host, map[progress.Work]cty.Value{read.work(): other}),
	}
	for _, dependent := range w.book.usersOf(read.node) {
		if !pair.agreesOnTask(ctx, dependent) {
			return false
		}
	}
	return true
}

// answerPair holds two answers of one read for their comparison.
type answerPair struct {
	past       *answerReview
	read       *node
	isVolatile bool
	// withOne and withOther are the results of all tasks. They differ only in the read's answer.
	withOne, withOther map[string]TaskResult
}

func (p answerPair) agreesOnTask(ctx context.Context, dependent *node) bool {
	w := p.past
	hosts := w.hostsOf(dependent, p.withOne)
	otherHosts := w.hostsOf(dependent, p.withOther)
	if areUnknown := hosts == nil; areUnknown {
		return p.isVolatile || dependent.isDeselected()
	}
	if !slices.Equal(hosts, otherHosts) {
		return false
	}
	for _, host := range hosts {
		willReadForItself := !p.read.once() && p.read.includes(host) && !w.progressOf(p.read, host).IsDone()
		if willReadForItself { // Neither answer concerns this host.
			continue
		}
		calls, otherCalls := w.callsOf(dependent, host, p.withOne), w.callsOf(dependent, host, p.withOther)
		if !slices.EqualFunc(calls, otherCalls, func(a, b pastCall) bool { return p.agreesOnCall(ctx, a, b) }) {
			return false
		}
	}
	return true
}

// agreesOnCall compares the two evaluations of a task for one host and item.
func (p answerPair) agreesOnCall(ctx context.Context, a, b pastCall) bool {
	if !a.call.known() || !b.call.known() {
		return p.isVolatile
	}
	if conditionsDiffer := a.call.skip != b.call.skip; conditionsDiffer {
		return false
	}
	if a.node.isAssertion() {
		return p.past.checkNow(ctx, a).state == p.past.checkNow(ctx, b).state
	}
	return p.isVolatile || p.past.isSameCall(a.call, b.call)
}

// isSameCall reports whether two evaluations have the same item, condition, arguments and hooks. The identity of the arguments
// also covers the local files that they name.
func (w *pastWork) isSameCall(a, b *call) bool {
	if a.item != b.item || a.skip != b.skip {
		return false
	}
	sameText := valueDigest(a.args) == valueDigest(b.args) && valueDigest(hookDigests(a)) == valueDigest(hookDigests(b))
	return sameText && w.book.identities.Compare(w.book.identities.Of(a.args, false), b.args) == identity.Same
}

func hookDigests(c *call) (digests []string) {
	for _, args := range c.hooks {
		digests = append(digests, valueDigest(args))
	}
	slices.Sort(digests)
	return digests
}

// showAnswer returns the outputs of a read as text, unless they may be secret.
func (w *pastWork) showAnswer(pc pastCall, outputs cty.Value) string {
	if w.engine.mayBeSecret(w.book, pc.node, pc.call.args, outputs) {
		return secret.Masked
	}
	if outputs == cty.NilVal {
		return "(not recorded)"
	}
	var parts []string
	values := attributes(outputs)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		switch v := values[name]; {
		case v.IsNull() || v.RawEquals(cty.Zero) || v.RawEquals(cty.StringVal("")):
		case v.Type() == cty.String:
			parts = append(parts, v.AsString())
		default:
			data, _ := ctyjson.Marshal(v, v.Type()) // it fails only for marked and unknown values
			parts = append(parts, "("+name+" "+string(data)+")")
		}
	}
	return strings.Join(parts, " ")
}
