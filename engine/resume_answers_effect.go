package engine

import (
	"context"
	"maps"
	"slices"

	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/zclconf/go-cty/cty"
)

// Suppose that a read-only command prints the free disk space, and an assertion uses that number. The command is a "read", its
// output is the "answer", and the assertion is a "dependent". On a resume, the answer may be different. The user is asked only
// if that matters, and it does not while the assertion still passes.
//
// altersWork evaluates each dependent twice, with the old and with the new answer. Each evaluation gives one call for each host
// and item. The new answer matters if the hosts or items differ, or if a call differs and one of these rules applies:
//
//  1. it is an assertion, which no longer passes;
//  2. it is still to run; or
//  3. it is finished, but would have to run again (altersFinishedCall).

// altersWork reports whether any dependent of a read would now do something else. after has the new answers so far.
func (w *pastWork) altersWork(ctx context.Context, read pastCall, after map[string]TaskResult) bool {
	before := w.originalResults()
	for _, dependent := range w.book.usersOf(read.node) {
		if dependent.isSelectedForRun() && w.altersDependent(ctx, read, dependent, before, after) {
			return true
		}
	}
	return false
}

func (w *pastWork) altersDependent(ctx context.Context, read pastCall, dependent *node, before, after map[string]TaskResult) bool {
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

// altersCall applies the three rules to the two evaluations of one call. usesThisAnswer is false if the call's host has its
// own answer to the read.
func (w *pastWork) altersCall(ctx context.Context, old, now pastCall, usesThisAnswer bool) bool {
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
func (w *pastWork) altersFinishedCall(ctx context.Context, old, now pastCall) bool {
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
func (w *pastWork) rememberAnswer(read pastCall, answer cty.Value) (all map[progress.Work]cty.Value) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.newAnswers[read.work()] = answer
	return maps.Clone(w.newAnswers)
}

// resultsWithAnswers returns the original task results, with the outputs of a host's reads replaced by answers.
func (w *pastWork) resultsWithAnswers(host string, answers map[progress.Work]cty.Value) map[string]TaskResult {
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
