package engine

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/identity"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
)

// An HCL runbook that a script calls resumes like an applied one. An unfinished call keeps its path, such as "job/backup-2",
// and its pastWork has the journal's entries below that path.
//
// A Lua script calls task("command", …) for three hosts, and the command fails on one. A resume retries that task() call, but must
// skip the other two hosts. This file records each successful command in the script's log (package replay), and looks it up for
// the retry. If the resume has decided to repeat a successful command, its record is already gone, so the lookup finds nothing.
//
// The commands of a called HCL runbook are recorded too, because the script may revert them, as with an undo.

// resumesByJournal is false if a script has called a module or a built-in runbook.
func (b *book) resumesByJournal() bool { return !b.scripted || b.scriptCall.RunbookPath() != "" }

// bindToCall makes b the book of a script's call, which may be nil.
func (e *Engine) bindToCall(b *book, scriptCall *replay.Call) {
	b.scripted, b.scriptCall = true, scriptCall
	b.past = nil
	if b.resumesByJournal() && scriptCall.IsRetried() {
		for _, n := range b.nodes {
			n.retriedCall = scriptCall
		}
		b.past = e.readPastWork(b)
		for host, reason := range scriptCall.HostsToStartOver() {
			b.past.startHostOver(host, reason)
		}
	}
	e.loadFollowUpsOfCall(b)
}

// startHostOver starts over at the host's first change. A read before it is repeated only if it was checked when the call
// stopped: it then keeps its first result unless the value has changed since (see repeatCall).
func (w *pastWork) startHostOver(host string, reason resume.Reason) {
	for _, n := range w.book.nodes {
		work, begun := progress.Work{Step: n.task.Path, Host: host}, w.progressOf(n, host).BegunItems
		for work.Item = range begun {
			w.addChoice(progress.Choice{Work: work, Decision: resume.Decision{Action: resume.StartOver, Reason: reason}})
		}
		if len(begun) > 0 {
			return
		}
		if w.checkCount(work) > 0 {
			w.addChoice(progress.Choice{Work: work, Decision: resume.Decision{Action: resume.StartOver, Reason: resume.FollowsChange}})
		}
	}
}

// progressBelow returns the entries about the latest call with a path, and those about the whole run. "" selects all.
func progressBelow(callPath string, entries []progress.Entry) (own []progress.Entry) {
	if callPath == "" {
		return entries
	}
	for _, e := range entries {
		if e.Chosen != nil && e.Chosen.NewCall == callPath {
			own = nil
		} else if e.Step == "" || strings.HasPrefix(e.Step, callPath+"/") {
			own = append(own, e)
		}
	}
	return own
}

// ReviewCall returns a resume's decisions and questions about steps that a script is going to retry. It changes nothing.
func (s *Series) ReviewCall(ctx context.Context, steps []Step) []resume.Item {
	scriptCall := replay.CallOf(ctx)
	if scriptCall.RunbookPath() == "" || !scriptCall.IsRetried() {
		return nil
	}
	b, problems := s.bookOf(steps)
	if problems.HasErrors() {
		return nil // Do reports them.
	}
	s.e.bindToCall(b, scriptCall)
	s.planBook(ctx, b, nil)
	items := b.past.listDecisions()
	for i := range items {
		items[i].Work = strings.TrimPrefix(scriptCall.RunbookPath(), s.rb.Name+"/") + "/" + items[i].Work
	}
	return items
}

// rejectLateDoubt stops a call with a doubt that ReviewCall could not foresee.
func (b *book) rejectLateDoubt() error {
	if resume.RejectDoubts(b.past.listDecisions()) != nil {
		return fmt.Errorf("finished work of %s may have to run again. Resume again, and choose with --on-doubt", b.scriptCall.RunbookPath())
	}
	return nil
}

// outputsNotNeeded is recorded in place of outputs that nothing uses.
const outputsNotNeeded = "unused"

// resumesByScriptLog reports whether the script's log decides how to resume a task. Built-in runbooks, hooks, Proxmox modules
// and modules written in Lua are simply planned again.
func (b *book) resumesByScriptLog(n *node) bool {
	return b.scriptCall != nil && n.isUserTask() && n.usesGeneralModule()
}

// nameInScriptLog returns the task's path in its HCL runbook, or else its module's name. Task.Path would not survive an
// edit, because its number, as in "command-2", depends on the order of the script's calls.
func (n *node) nameInScriptLog() string { return cmp.Or(n.task.Declared, n.spec.Name) }

// isInCalledRunbook is false if the script has called the task's module directly.
func (n *node) isInCalledRunbook() bool { return n.task.Declared != "" }

// recordScriptCommand records a successful change if it is a command of a script's call. A command with a guard, such as
// `creates`, needs no record, because the guard decides whether it runs again.
func (r *run) recordScriptCommand(ctx context.Context, act *target, change module.Change) {
	n, c := act.n, act.currentCall()
	isCommand := c != nil && change.Impact.Opaque && !isFromHook(change)
	if !isCommand || !r.b.resumesByScriptLog(n) {
		return
	}
	footprint := footprintOf(c.args)
	if footprint.IsCommand && footprint.HasGuard() {
		return
	}
	command := r.b.describeCommand(n, c)
	command.Unchanged = act.output != nil && act.output.unchanged
	if err := r.b.scriptCall.RecordCommand(ctx, command, r.outputsForScriptLog(act)); err != nil {
		r.e.tell(ctx, n.task.Path, c.host, event.Warning{Text: "cannot record that the task succeeded, so a resume may repeat it: " + err.Error()})
	}
}

func (b *book) describeCommand(n *node, c *call) replay.Command {
	return replay.Command{
		Task: n.nameInScriptLog(), Host: c.host, Item: c.item,
		Arguments:   b.identities.Of(c.args, n.task.Sensitive),
		InRunbook:   n.isInCalledRunbook(),
		FromFile:    identity.HasSource(c.args),
		MayBeNeeded: !footprintOf(c.args).IsCommand, // A lua task's undo may revert its work, so the retry may need the task again.
	}
}

// outputsForScriptLog encodes the outputs of a command. It returns "" if they may be secret.
func (r *run) outputsForScriptLog(act *target) string {
	if act.n.isInCalledRunbook() || !act.n.outputsUsed() || act.output == nil || act.output.value == nil {
		return outputsNotNeeded
	}
	outputs := act.n.encode(act.output.value)
	if r.e.mayBeSecret(r.b, act.n, act.currentCall().args, outputs) {
		return ""
	}
	return string(encodeOutputs(outputs))
}

// resumeInScript decides how to resume a task within a script's task() call. A finished command that the script has called
// directly gets its recorded result instead of running again.
func (e *Engine) resumeInScript(ctx context.Context, b *book, n *node, c *call) resumption {
	if e.cfg.Past == nil || !b.resumesByScriptLog(n) || !c.runs() {
		return resumption{}
	}
	matches := func(old replay.Command, own bool) bool { return b.isSameCommand(n, c, old, own) }
	old, outputs := b.scriptCall.ClaimCommand(ctx, n.task.Path+" "+c.item, matches)
	if old == nil {
		return resumption{}
	}
	result := HostResult{Status: event.OK}
	if !old.Unchanged {
		result = HostResult{Status: event.Changed, Changed: true}
	}
	result.Outputs = decodeOutputs([]byte(outputs))
	// The task is still planned, because its after script may be pending.
	return resumption{result: result, ranUnchanged: old.Unchanged, isAlreadyMade: func(string) bool { return true }}
}

// isSameCommand reports whether old is the record of command c. own is true if old belongs to the task() call that is being retried.
// Otherwise old belongs to a task() call that the script no longer makes, as after an edit, and the arguments must be equal too.
func (b *book) isSameCommand(n *node, c *call, old replay.Command, own bool) bool {
	if old.Task != n.nameInScriptLog() || old.Item != c.item || (old.Host != c.host && !n.once()) {
		return false
	}
	return own || b.identities.Compare(old.Arguments, c.args) == identity.Same
}
