package engine

import (
	"context"
	"slices"

	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/zclconf/go-cty/cty"
)

// Two outputs (answers) of a read-only command (a read) can differ and still have the same effect, like "40 GB free" and
// "39 GB free". A resume does not ask the user about such a difference. The effect is the same if each task that uses the read:
//
//  1. has the same hosts and the same outcome of its condition with both answers, and
//  2. has the same arguments or, if it is an assertion, the same verdict.
//
// What cannot be evaluated counts as different. A volatile read, such as the time, differs by nature, and the run keeps its
// first value. For such a read, other arguments and whatever cannot be evaluated are ignored.

// haveSameEffect reports whether every task that uses a read behaves the same with either answer.
func (w *pastWork) haveSameEffect(ctx context.Context, read pastCall, one, other cty.Value) bool {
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
	past       *pastWork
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
