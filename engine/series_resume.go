package engine

import (
	"context"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/internal/plan/resume/progress"
	"github.com/pxrun/pxrun/internal/plan/resume/replay"
)

// An HCL runbook that a script calls resumes like an applied one. An unfinished call keeps its path, such as "job/backup-2",
// and its pastWork has the journal's entries below that path.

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
			w.choices.addChoice(progress.Choice{Work: work, Decision: resume.Decision{Action: resume.StartOver, Reason: reason}})
		}
		if len(begun) > 0 {
			return
		}
		if w.checkCount(work) > 0 {
			w.choices.addChoice(progress.Choice{Work: work, Decision: resume.Decision{Action: resume.StartOver, Reason: resume.FollowsChange}})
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
