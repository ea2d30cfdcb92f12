package engine

import (
	"context"
	"maps"
	"slices"

	"github.com/zclconf/go-cty/cty"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// On a resume, a read-only command (a read) may print another output (answer) than before. The user is asked only if that
// matters. For example, a different amount of free space is harmless while the assertion that uses it still passes.
//
// This file finds out by evaluating the tasks that use the read twice, once with each answer. It compares their hosts and
// their calls: the condition and arguments for each host and for_each item.

// altersWork reports whether the new answers on a read's host change what any task that uses the read would do.
func (w *pastWork) altersWork(ctx context.Context, pc pastCall, outputs cty.Value) bool {
	before := w.originalResults()
	after := w.resultsWithAnswer(pc, outputs)
	return slices.ContainsFunc(w.b.usersOf(pc.node), func(dependent *node) bool {
		if isExcluded := dependent.left != ""; isExcluded {
			return false
		}
		oldHosts, _, _ := w.e.selectHosts(w.b, dependent, Scope{Results: before})
		hosts, _, _ := w.e.selectHosts(w.b, dependent, Scope{Results: after})
		if hosts == nil || !slices.Equal(hosts, oldHosts) {
			return true
		}
		return slices.ContainsFunc(hosts, func(host string) bool {
			usesThisAnswer := pc.answersFor(host)
			isUnaltered := func(old, now pastCall) bool { return !w.altersCall(ctx, old, now, usesThisAnswer) }
			return !slices.EqualFunc(w.callsOf(dependent, host, before), w.callsOf(dependent, host, after), isUnaltered)
		})
	})
}

// answersFor reports whether the tasks of a host depend on this call of a read. Another host does so only if it does not
// make the read itself.
func (pc pastCall) answersFor(host string) bool {
	return host == pc.host || pc.node.once() || !pc.node.includes(host)
}

// altersCall reports whether the resume would act differently with a new answer. usesThisAnswer is false if the call's host
// has its own answer to that read.
func (w *pastWork) altersCall(ctx context.Context, old, now pastCall, usesThisAnswer bool) bool {
	n := now.node
	isFinished := n.isGeneral() && now.recorded.IsDone()
	switch {
	case !now.call.known(): // Nothing can be compared. Assume a difference if that is new, or if the work is still to come.
		return old.call.known() || (usesThisAnswer && !isFinished)
	case old.call.known() && w.isSameCall(old.call, now.call):
		return false
	case n.isAssertion(): // Other values matter only if the assertion no longer passes.
		return now.call.runs() && w.e.checkCall(ctx, w.b, n, now.call).state != progress.Intact
	case !isFinished: // The task is still to run, and would run differently.
		return true
	case !old.call.runs(): // It matters if a task that was skipped would now run.
		return now.call.runs() && (old.call.skip != "" || now.recorded.Ending == progress.Skipped)
	case n.isImperative(old.call.args):
		return w.edited // A finished command may run again only if the runbook was edited.
	}
	// A finished read would now read something else. Other finished work matters only if it is no longer in effect.
	return isRead(footprintOf(old.call.args)) || w.e.checkCall(ctx, w.b, n, old.call).state != progress.Intact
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
	return !slices.ContainsFunc(w.b.usersOf(pc.node), func(dependent *node) bool {
		hosts, _, _ := w.e.selectHosts(w.b, dependent, Scope{Results: withOne})
		otherHosts, _, _ := w.e.selectHosts(w.b, dependent, Scope{Results: withOther})
		if hosts == nil { // The task's hosts are unknown, so assume a difference unless the read is volatile or the task excluded.
			return !volatile && dependent.left == ""
		}
		return !slices.Equal(hosts, otherHosts) || slices.ContainsFunc(hosts, func(host string) bool {
			if hasOwnAnswerToCome := !pc.node.once() && pc.node.includes(host) && !w.progressOf(pc.node, host).IsDone(); hasOwnAnswerToCome {
				return false
			}
			return !slices.EqualFunc(w.callsOf(dependent, host, withOne), w.callsOf(dependent, host, withOther), isAlike)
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

// resultsWithAnswers returns the original task results, with the outputs of a host's reads replaced by answers.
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

func (n *node) isAssertion() bool {
	return n.isGeneral() && n.spec.Purpose == module.Check && n.footprint(nil).Writes == traits.Nothing
}
