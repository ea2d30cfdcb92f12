package engine

import (
	"cmp"
	"slices"
	"strings"

	"github.com/zclconf/go-cty/cty"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/certainty"
	"github.com/pxrun/pxrun/internal/plan/progress"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/traits"
)

// A resume normally plans a finished task again, and finds nothing to do. That is wrong if the run itself has since changed
// what the task reads: after "stop the service" and "start the service", a new plan of the first task would stop the service
// again. Such a task is called superseded. It is skipped, and keeps the result that the journal (pastWork) records.
//
// A call is a task (node) evaluated for one host and for_each item. Its footprint says what it reads and writes.

// reuseResult resumes an unedited call with its recorded result. If later tasks need outputs that were not stored, the call
// runs again.
func (w *pastWork) reuseResult(pc pastCall) (r resumption) {
	n, c, host, t := pc.node, pc.call, pc.host, pc.recorded
	if r.failure = w.failureToReplay(n, c); r.failure != nil || pc.hasNoRecord() {
		return r
	}
	if hasRun := t.IsDone() && t.Ending == progress.Completed; n.once() && !hasRun && w.hasFinishedHost(n, c.host) {
		return resumption{superseded: true, result: HostResult{Status: event.Skipped}} // a host that is not finished will run it
	}
	if w.failedCheckUses(n, host) {
		return w.repeatCall(pc, resume.Decide(resume.History{}, ""))
	}
	return w.reuseOutputs(pc)
}

// reuseOutputs gives a call its recorded result, and decides what happens if the outputs of that result are lost.
func (w *pastWork) reuseOutputs(pc pastCall) resumption {
	n, c, host, t := pc.node, pc.call, pc.host, pc.recorded
	r := w.repeatCall(pc, resume.Decision{})
	r.ranUnchanged = t.UnchangedItems[c.item]
	footprint := footprintOf(c.args)
	ran := r.result.Changed || r.ranUnchanged
	hadOutputs := r.result.Status != event.Skipped && (ran || !footprint.OutputsOfChange) // A command has outputs only if it ran.
	outputsLost := n.outputsUsed() && hadOutputs && r.result.Outputs == cty.NilVal
	superseded, doubt := w.isSuperseded(n, host, c, t)
	// After an edit, even finished tasks need the outputs, so that their arguments can be compared.
	servesComparison := w.e.cfg.Edited && !n.isImperative(c.args)
	switch {
	case !outputsLost:
		r.superseded = superseded
		r.doubt = doubt
		r.made = func(id string) bool { return w.isStillValid(n, host, t.Made[w.changeID(n, id, c.host, host)]) }
	case !superseded && !ran: // Planning the call again produces the outputs, and repeats nothing.
	case !servesComparison && t.IsDone() && !w.needsOutput(n, host):
		w.unneeded.Store(n.task.Path, true)
		r.superseded = true
	default:
		r.decision = resume.Decide(resume.History{Finished: true, OutputLost: true}, "")
		r.problem = cmp.Or(r.problem, w.checkGuardedUsers(n, c, footprint))
		w.noteLostOutput(n, host)
	}
	return r
}

// isSuperseded reports whether a task was completed, and the run's own later work may have changed what the task reads. Such
// a task must not be planned again. If the task declares a state, and nothing proves that the later change concerns this
// state, the change is also returned as doubt.
func (w *pastWork) isSuperseded(n *node, host string, c *call, t progress.Task) (superseded bool, doubt *certainty.Change) {
	waitsForItsHost := n.once() && n.block != nil && t.Ending == progress.Skipped && t.LastChange == 0
	if waitsForItsHost || !t.IsDone() {
		return false, nil
	}
	footprint := footprintOf(c.args)
	declaresState := n.declaresState(footprint)
	hostFinished := w.hasFinishedHost(n, c.host)
	ranOnOtherHost := host != c.host // possible with run_once
	if ranOnOtherHost || (hostFinished && !declaresState) {
		return true, nil
	}
	if !w.isStillValid(n, host, t.End) {
		return false, nil
	}
	// later selects the changes that came after this call. A change is made for its Subject, and on its Host, which
	// differs if the task is delegated.
	later := func(change *certainty.Change) bool {
		switch {
		case change.Task == n.index:
			return n.sharesWork(change, host)
		case declaresState && w.revertsForRetry(n, change):
			return false
		}
		onOtherHost := change.Subject != host && change.Host != n.actsOn(w.b, host).Name
		byLaterHostOfBlock := hostFinished && change.Subject != host && w.b.nodes[change.Task].block == n.block
		// A host that has failed is read again, unless it was changed itself: somebody may have fixed the cause.
		mayBeRepaired := onOtherHost && w.failed[host]
		return byLaterHostOfBlock || (change.Task > n.index && !mayBeRepaired)
	}
	return w.isSupersededBy(n, c, later)
}

// isSupersededBy is the part of isSuperseded that compares what a call reads with the changes that later selects.
func (w *pastWork) isSupersededBy(n *node, c *call, later func(*certainty.Change) bool) (superseded bool, doubt *certainty.Change) {
	host := c.host
	footprint := footprintOf(c.args)
	declaresState := n.declaresState(footprint)
	reader := n.readerOf(n.actsOn(w.b, host).Name, footprint)
	checksAgain := declaresState && w.restoresState(n, c, func(wanted func(*certainty.Change) bool) *certainty.Change {
		return w.changed.Affecting(reader, func(change *certainty.Change) bool { return later(change) && wanted(change) })
	})
	// The run has changed facts that the task uses, so the task would now get other arguments.
	if n.task.NeedsFacts && !checksAgain && n.changeOfFacts(host, w.changed.Affecting, later) != nil {
		return true, nil
	}
	if !c.runs() {
		return false, nil
	}
	// There is no doubt if the later change names its paths (Listed), or comes from the same module.
	concernsSameState := func(change *certainty.Change) bool {
		return later(change) && (change.Reach == traits.Listed || w.b.nodes[change.Task].spec.Name == n.spec.Name)
	}
	if declaresState && w.changed.Affecting(reader, concernsSameState) != nil {
		return true, nil
	}
	cause := w.changed.Affecting(reader, later)
	if !declaresState {
		return cause != nil, nil
	}
	return cause != nil && !checksAgain, cause
}

// sharesWork reports whether a change of the task itself may have come after its work for a host: that of another item,
// or of another host on the same delegate.
func (n *node) sharesWork(change *certainty.Change, host string) bool {
	if change.Subject == host {
		return n.task.Items != nil
	}
	return n.isDelegated()
}

// failedCheckUses reports whether an assertion has failed on the result of a task, and the run has ended. Somebody may
// have fixed the cause, so that result must not be used again.
func (w *pastWork) failedCheckUses(n *node, host string) bool {
	if n.task.Unreferenced || len(w.failed) == 0 {
		return false
	}
	return slices.ContainsFunc(w.b.usersOf(n), func(user *node) bool {
		hosts := w.hostsOf[user.task.Path]
		if slices.Contains(hosts, host) && !n.once() {
			hosts = []string{host}
		}
		return user.spec.Purpose == module.Check && n.outputsUsed() && slices.ContainsFunc(hosts, func(h string) bool {
			key := progress.Key{Step: user.task.Path, Host: h}
			return w.Tasks[key].Ending == progress.Failed && !w.FailedBeforeKill(key)
		})
	})
}

// changeID is the ID that a change had when a run_once task ran for another host.
func (w *pastWork) changeID(n *node, id, now, then string) string {
	if rest, found := strings.CutPrefix(id, n.machineOf(now)+"/"); found {
		return n.machineOf(then) + "/" + rest
	}
	return id
}
