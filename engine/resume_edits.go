package engine

import (
	"slices"

	"github.com/pxrun/pxrun/internal/plan/identity"
	"github.com/pxrun/pxrun/internal/plan/progress"
)

// The user may edit the runbook or its source files before a resume. This file finds the finished work that an edit affects.
// It only reports facts, from which the resume decides whether to repeat the work or to ask (see historyOf).
//
// A call (pastCall) is a task evaluated for one host and item. The journal stores a digest of each call's arguments, called
// its identity. A call counts as edited if its present arguments have another identity.

// compareArguments reports whether a call's present arguments equal those with which it last ran. Any of three records can
// confirm that.
func (w *pastWork) compareArguments(pc pastCall) identity.Match {
	c := pc.call
	if pc.ranOnOtherHost() && w.book.host(pc.host) != nil { // With run_once, compare for that host.
		c = pc.node.evaluate(w.engine.scope(w.book, pc.node, w.book.host(pc.host), pc.scope.Item, pc.scope.Results), nil)
	}
	if !c.runs() {
		return identity.Unknown
	}
	// 1. The identity from the time when the call ran.
	match := w.book.identities.Compare(pc.recorded.Identities[c.item], c.args)
	if match == identity.Same {
		return identity.Same
	}
	// 2. The identity from the time when the run stopped. It differs if the arguments use host facts that the run has changed.
	if w.book.identities.Compare(w.Checks[pc.work()].Identity, c.args) == identity.Same {
		return identity.Same
	}
	// 3. The digest that is stored with the outputs, since older versions recorded no identities.
	// It does not cover local files, so it would miss an edited script. A command therefore stays Unknown, and the user is asked.
	if match == identity.Unknown && !pc.node.isImperative(c.args) && w.storedArgumentsAre(pc, c.item) {
		return identity.Same
	}
	return match
}

// storedArgumentsAre reports whether the stored outputs of an item came from the call's present arguments.
func (w *pastWork) storedArgumentsAre(pc pastCall, item string) bool {
	return w.engine.loadStored(pc.node, pc.node.storageKey(pc.host, item)).Arguments == valueDigest(pc.call.args)
}

// hasEditedSource reports whether a local file that the call uses was edited. Config.Edited does not cover such files.
func (w *pastWork) hasEditedSource(pc pastCall) bool {
	usesLocalFile := pc.call.runs() && identity.HasSource(pc.call.args)
	// An output that is lost and read again would also explain a difference.
	return usesLocalFile && !w.usesLostOutput(pc.node) && w.compareArguments(pc) == identity.Different
}

// anyCallHasEditedSource applies hasEditedSource to all calls of a task that can be evaluated without the results of other tasks.
// Only the general-purpose modules, such as command and file, record identities.
func (w *pastWork) anyCallHasEditedSource(n *node) bool {
	return n.usesGeneralModule() && slices.ContainsFunc(w.hostsOf[n.task.Path], func(host string) bool {
		return w.book.host(host) != nil && slices.ContainsFunc(w.callsOf(n, host, nil), w.hasEditedSource)
	})
}

// mayBeRenamed reports whether a command that looks new has already run under another task name. For example, the journal
// shows that task "backup" ran it, and the edited runbook has it in task "save" instead. Reordering a loop that includes
// another runbook also renames tasks.
func (w *pastWork) mayBeRenamed(pc pastCall) bool {
	if !w.runbookEdited || !pc.call.runs() || !pc.node.isUserTask() || !isUnguardedCommand(footprintOf(pc.call.args)) {
		return false
	}
	commandIdentity := w.argumentsDigest(pc)
	if pc.recorded.Identities[pc.call.item] == commandIdentity {
		return false
	}
	for step := range w.hostsOf { // These are the paths of all tasks in the journal.
		hasRunCommand := len(w.Tasks[progress.Key{Step: step, Host: pc.host}].ItemsByIdentity[commandIdentity]) > 0
		if step != pc.node.task.Path && hasRunCommand && !w.mayStillHaveCommand(step, pc.host, commandIdentity) {
			return true
		}
	}
	return false
}

// mayStillHaveCommand reports whether a task of the edited runbook has the command, or has arguments that are not known.
func (w *pastWork) mayStillHaveCommand(step, host, commandIdentity string) bool {
	n := w.book.byPath(step)
	return n != nil && slices.ContainsFunc(w.callsOf(n, host, nil), func(pc pastCall) bool {
		return !pc.call.runs() || w.book.identities.Compare(commandIdentity, pc.call.args) == identity.Same
	})
}
