package engine

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/zclconf/go-cty/cty"
	ctyjson "github.com/zclconf/go-cty/cty/json"
)

// Before a resume skips finished work, it checks whether somebody has changed the hosts since the run stopped. It
// repeats the read-only tasks (reads), and compares their outputs (answers) with the original outputs and with those
// that resume_stop.go recorded. If a difference matters, the user must choose between continuing and starting over.

// maxShownLength bounds a value in a question, in characters.
const maxShownLength = 200

// currentAnswerPrefix starts the progress.Choice.Occasion of a choice after which a read or check runs again.
const currentAnswerPrefix = "answer "

func usesCurrentAnswer(c progress.Choice) bool {
	return strings.HasPrefix(c.Occasion, currentAnswerPrefix)
}

// findExternalChange checks a finished call again, and compares its state with the state when the run stopped.
func (w *pastWork) findExternalChange(ctx context.Context, pc pastCall, r resumption) (found externalChange) {
	n := pc.node
	atStop := w.stateAtStop(n, pc.work())
	now := w.e.checkCall(ctx, w.b, n, pc.call)
	reads := isRead(footprintOf(pc.call.args))
	switch {
	case reads && now.state == progress.Intact:
		return w.compareAnswers(ctx, pc, r.result.Outputs, now)
	case now.state == progress.Intact:
	case reads || n.spec.Purpose == module.Check:
		found.AnswerChanged = atStop != progress.Altered
		found.repeatsRead = atStop == progress.Intact // otherwise the run itself may be the cause
		found.keepsOld = !found.repeatsRead
		found.oldValue = "passed"
		found.newValue = "does not pass"
	case atStop == progress.Intact:
		found.WorkReverted = true
	case r.doubt != nil:
		found.WorkReverted = atStop == "" && now.state == progress.Altered
		found.MayHavePrepared = w.failedBlockAfter(pc) != ""
	}
	return found
}

// compareAnswers judges the present answer of a read. first is cty.NilVal if the first answer was not stored.
func (w *pastWork) compareAnswers(ctx context.Context, pc pastCall, first cty.Value, now checkResult) (found externalChange) {
	n := pc.node
	failedAtStop := w.stateAtStop(n, pc.work()) == progress.Altered
	if !n.outputsUsed() {
		found.WorkReverted = failedAtStop && w.hasCommandAfter(pc)
		found.oldValue = "did not pass when the run stopped"
		found.newValue = "passes"
		return found
	}
	atStop := w.answerAtStop(pc)
	present := w.b.answerDigest(pc.node, now.outputs)
	if present == atStop.Digest || w.differsInDetailOnly(ctx, pc, first, atStop.outputs(), now.outputs) {
		return found
	}
	old := first
	if first != cty.NilVal && present == w.b.answerDigest(pc.node, first) {
		found.WorkReverted = (failedAtStop || atStop.Digest != "") && w.hasCommandAfter(pc)
		old = atStop.outputs()
	} else {
		found.AnswerChanged = w.altersWork(ctx, pc, now.outputs)
		found.keepsOld = first != cty.NilVal && atStop.Digest == "" && !failedAtStop && w.mayBeSavedValue(ctx, pc, now.outputs)
		startsOver := found.AnswerChanged && w.e.cfg.OnDoubt == resume.ChoiceStartOver && w.choiceOn(pc).Action != resume.Skip
		found.repeatsRead = !found.keepsOld || startsOver
		found.oldLost = first == cty.NilVal
	}
	found.oldValue = w.showAnswer(pc, old)
	found.newValue = w.showAnswer(pc, now.outputs)
	found.oldValue, found.newValue = excerpts(found.oldValue, found.newValue)
	return found
}

// mayBeSavedValue reports whether a read may have saved a value that the run then overwrote, so that the host can no
// longer return the original. It is false if the current answer fails an assertion.
func (w *pastWork) mayBeSavedValue(ctx context.Context, pc pastCall, present cty.Value) bool {
	if !w.mayHaveOverwritten(pc) {
		return false
	}
	results := w.resultsWithAnswer(pc, present)
	fails := func(check pastCall) bool {
		return w.e.checkCall(ctx, w.b, check.node, check.call).state == progress.Altered
	}
	return !slices.ContainsFunc(w.b.usersOf(pc.node), func(user *node) bool {
		hosts, _, _ := w.e.selectHosts(w.b, user, Scope{Results: results})
		return user.isAssertion() && slices.ContainsFunc(hosts, func(host string) bool {
			return slices.ContainsFunc(w.callsOf(user, host, results), fails)
		})
	})
}

// mayHaveOverwritten reports whether a later change of the run may have altered the answer of a read.
func (w *pastWork) mayHaveOverwritten(pc pastCall) bool {
	machine := pc.node.actsOn(w.b, pc.host).Name
	mayOverwrite := func(change *certainty.Change) bool {
		return change.Task > pc.node.index && (change.Host == machine || w.b.nodes[change.Task].whole())
	}
	return w.changed.Affecting(pc.node.readerOf(machine, footprintOf(pc.call.args)), mayOverwrite) != nil
}

// compareLostAnswer judges a read that must be made again, because at most a digest of its first answer is stored here.
// An answer that differs every time, such as a new token, causes no doubt.
func (w *pastWork) compareLostAnswer(ctx context.Context, pc pastCall) (found externalChange) {
	first := w.firstAnswerDigest(pc)
	if f := footprintOf(pc.call.args); !isRead(f) || f.Volatile {
		return found
	}
	now := w.e.checkCall(ctx, w.b, pc.node, pc.call)
	if now.state != progress.Intact {
		return found
	}
	present := w.b.answerDigest(pc.node, now.outputs)
	if first == "" {
		found.AnswerChanged = w.hasChangeAfter(pc, (*node).causesWork)
	} else {
		found.AnswerChanged = present != first && w.isStableAnswer(ctx, pc, present)
	}
	found.repeatsRead = found.AnswerChanged
	found.oldLost = true
	found.oldValue = w.showAnswer(pc, cty.NilVal)
	found.newValue = w.showAnswer(pc, now.outputs)
	return found
}

// differsInDetailOnly reports whether the original answer stays valid although the current answer differs. That is the
// case if a volatile read still leads to the same decisions, or if the difference is the run's own change, as recorded
// when the run stopped.
func (w *pastWork) differsInDetailOnly(ctx context.Context, pc pastCall, first, atStop, present cty.Value) bool {
	if first == cty.NilVal {
		return footprintOf(pc.call.args).Volatile
	}
	if footprintOf(pc.call.args).Volatile && w.haveSameEffect(ctx, pc, first, present) {
		return true
	}
	return atStop != cty.NilVal && !w.haveSameEffect(ctx, pc, first, atStop) && w.haveSameEffect(ctx, pc, atStop, present)
}

// haveSameEffect reports whether the tasks that use a read behave the same with either answer. A run keeps its first
// value of a volatile read, such as a time or a random number, so only conditions and assertions are compared for such
// a read.
func (w *pastWork) haveSameEffect(ctx context.Context, pc pastCall, one, other cty.Value) bool {
	volatile := footprintOf(pc.call.args).Volatile
	isAlike := func(a, b pastCall) bool {
		switch {
		case !a.call.known() || !b.call.known():
			return volatile
		case a.call.skip != b.call.skip:
			return false
		case a.node.isAssertion():
			return w.e.checkCall(ctx, w.b, a.node, a.call).state == w.e.checkCall(ctx, w.b, b.node, b.call).state
		}
		return volatile || w.isSameCall(a.call, b.call)
	}
	withOne := w.resultsWithAnswers(pc.host, map[progress.Work]cty.Value{pc.work(): one})
	withOther := w.resultsWithAnswers(pc.host, map[progress.Work]cty.Value{pc.work(): other})
	return !slices.ContainsFunc(w.b.usersOf(pc.node), func(user *node) bool {
		hosts, _, _ := w.e.selectHosts(w.b, user, Scope{Results: withOne})
		otherHosts, _, _ := w.e.selectHosts(w.b, user, Scope{Results: withOther})
		if hosts == nil {
			return !volatile && user.left == ""
		}
		return !slices.Equal(hosts, otherHosts) || slices.ContainsFunc(hosts, func(host string) bool {
			if hasOwnAnswerToCome := !pc.node.once() && pc.node.includes(host) && !w.progressOf(pc.node, host).IsDone(); hasOwnAnswerToCome {
				return false
			}
			return !slices.EqualFunc(w.callsOf(user, host, withOne), w.callsOf(user, host, withOther), isAlike)
		})
	})
}

func (n *node) isAssertion() bool {
	return n.isGeneral() && n.spec.Purpose == module.Check && n.footprint(nil).Writes == traits.Nothing
}

// hasCommandAfter reports whether the run has finished an imperative task after a read. A plan cannot detect whether
// such work was reverted.
func (w *pastWork) hasCommandAfter(pc pastCall) bool {
	return w.hasChangeAfter(pc, func(later *node) bool { return later.isGeneral() && later.isImperative(nil) })
}

func (w *pastWork) hasChangeAfter(pc pastCall, counts func(*node) bool) bool {
	return slices.ContainsFunc(w.b.nodes[pc.node.index+1:], func(later *node) bool {
		hasMade := func(host string) bool {
			concerned := host == pc.host || pc.node.once() || !pc.node.includes(host)
			return concerned && len(w.progressOf(later, host).Made) > 0
		}
		return counts(later) && slices.ContainsFunc(w.hostsOf[later.task.Path], hasMade)
	})
}

// altersWork reports whether the new answers on a read's host change what any task that uses the read would do.
func (w *pastWork) altersWork(ctx context.Context, pc pastCall, outputs cty.Value) bool {
	before := w.originalResults()
	after := w.resultsWithAnswer(pc, outputs)
	return slices.ContainsFunc(w.b.usersOf(pc.node), func(user *node) bool {
		if user.left != "" {
			return false
		}
		oldHosts, _, _ := w.e.selectHosts(w.b, user, Scope{Results: before})
		hosts, _, _ := w.e.selectHosts(w.b, user, Scope{Results: after})
		if hosts == nil || !slices.Equal(hosts, oldHosts) {
			return true
		}
		return slices.ContainsFunc(hosts, func(host string) bool {
			ownAnswer := host == pc.host || pc.node.once() || !pc.node.includes(host)
			isUnaltered := func(old, now pastCall) bool { return !w.altersCall(ctx, old, now, ownAnswer) }
			return !slices.EqualFunc(w.callsOf(user, host, before), w.callsOf(user, host, after), isUnaltered)
		})
	})
}

// resultsWithAnswer notes the new answer of a read, and returns the first results with all new answers of its host.
func (w *pastWork) resultsWithAnswer(pc pastCall, outputs cty.Value) map[string]TaskResult {
	w.mu.Lock()
	w.newAnswers[pc.work()] = outputs
	answers := maps.Clone(w.newAnswers)
	w.mu.Unlock()
	return w.resultsWithAnswers(pc.host, answers)
}

func (w *pastWork) resultsWithAnswers(host string, answers map[progress.Work]cty.Value) map[string]TaskResult {
	changed := results{byName: w.originalResults()}
	for work := range answers {
		read := w.b.byPath(work.Step)
		if work.Host != host && !read.once() {
			continue
		}
		hosts := map[string]HostResult{work.Host: w.resultWith(read, work.Host, w.originalResults(), answers)}
		if read.once() {
			spreadResult(hosts, w.hostsOf[work.Step])
		}
		changed.put(read.task, hosts)
	}
	return changed.view()
}

// altersCall reports whether the resume would act differently with a new answer. ownAnswer is false if the call's host
// has its own answer to that read.
func (w *pastWork) altersCall(ctx context.Context, old, now pastCall, ownAnswer bool) bool {
	n := now.node
	isFinished := n.isGeneral() && now.recorded.IsDone()
	switch {
	case !now.call.known():
		return old.call.known() || (ownAnswer && !isFinished)
	case old.call.known() && w.isSameCall(old.call, now.call):
		return false
	case n.isAssertion():
		return now.call.runs() && w.e.checkCall(ctx, w.b, n, now.call).state != progress.Intact
	case !isFinished:
		return true
	case !old.call.runs():
		return now.call.runs() && (old.call.skip != "" || now.recorded.Ending == progress.Skipped)
	case n.isImperative(old.call.args):
		return w.edited // it may run again
	}
	return isRead(footprintOf(old.call.args)) || w.e.checkCall(ctx, w.b, n, old.call).state != progress.Intact
}

func (w *pastWork) isSameCall(a, b *call) bool {
	if a.item != b.item || a.skip != b.skip {
		return false
	}
	sameText := valueDigest(a.args) == valueDigest(b.args) && valueDigest(hookDigests(a)) == valueDigest(hookDigests(b))
	return sameText && w.b.identities.Compare(w.b.identities.Of(a.args, false), b.args) == identity.Same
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
	if w.e.mayBeSecret(w.b, pc.node, pc.call.args, outputs) {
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

// excerpts shortens two texts to the part around their first difference.
func excerpts(a, b string) (ofA, ofB string) {
	first, second := []rune(a), []rune(b)
	common := 0
	for common < min(len(first), len(second)) && first[common] == second[common] {
		common++
	}
	cut := func(text []rune) string {
		if from := common - maxShownLength/4; from > 0 {
			text = slices.Concat([]rune("…"), text[from:])
		}
		if len(text) > maxShownLength {
			return string(text[:maxShownLength]) + "…"
		}
		return string(text)
	}
	return cut(first), cut(second)
}
