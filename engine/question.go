package engine

import (
	"context"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
)

// A task may have to ask a person, for example whether a new host key is the right one. The run then pauses: it emits
// event.Paused, and waits in the callback Config.Consent until somebody answers. If that callback is nil, nobody can answer.
// Nothing is asked during a plan, when mayWrite is false.
//
// Every wait goes through run.attend, which admits one question at a time, and gives up at an interrupt or after answerDays days.

// Approve asks a runbook's question, as in a pause task, and returns nil for a yes. Config.Approve, if set, answers in place of Consent.
func (t *target) Approve(ctx context.Context, question string) error {
	cfg := t.e.cfg
	if answersWithoutPause := cfg.Approve != nil; t.mayWrite() && answersWithoutPause {
		return t.run.attend(ctx, answerDays, func(waiting context.Context) error { return cfg.Approve(waiting, question) })
	}
	if !t.mayWrite() || cfg.Consent == nil {
		return fmt.Errorf("no terminal to ask this question: %s", question)
	}
	return t.run.askConfirmation(ctx, PausePoint{Host: t.Host().Name, Question: question, Prompt: true})
}

// Confirm asks a module's own safety question, such as whether a host key is right. It returns nil for a yes.
func (t *target) Confirm(ctx context.Context, host, question string) error {
	if !t.mayWrite() {
		return module.ErrUnattended
	}
	return t.run.askConfirmation(ctx, PausePoint{Host: host, Question: question})
}

// askConfirmation pauses the run until a person answers. Answers from before a resume do not count.
func (r *run) askConfirmation(ctx context.Context, at PausePoint) error {
	e := r.e
	switch {
	case e.cfg.Rehearsal:
		e.tell(ctx, noStep, at.Host, event.Note{Text: "a real run would ask: " + at.Question, Result: true})
		return nil
	case e.cfg.Consent == nil:
		return module.ErrUnattended
	}
	defer e.links.anew() // Drop the cached reads, because hours may have passed.
	return r.attend(ctx, answerDays, func(waiting context.Context) error { return e.askBeforeWindowEnds(ctx, waiting, at) })
}

// askBeforeWindowEnds shortens the wait if the run's maintenance window ends first. Events use ctx, which outlasts waiting.
func (e *Engine) askBeforeWindowEnds(ctx, waiting context.Context, at PausePoint) error {
	now, windowEnd := e.cfg.Clock.Now(), e.cfg.BeginBy
	deadline := WithinWindow(now.Add(answerDays*24*time.Hour), windowEnd) // A run without a window has no cap.
	if !now.Before(deadline) {
		return ErrUnansweredInWindow
	}
	if deadline.Equal(windowEnd) {
		var cancel context.CancelFunc
		waiting, cancel = context.WithTimeoutCause(waiting, deadline.Sub(now), ErrUnansweredInWindow)
		defer cancel()
	}
	paused := event.Paused{Reason: at.Question, Confirm: true, Until: deadline}
	return e.ask(waiting, at, paused, func(body event.Body) { e.tell(ctx, noStep, at.Host, body) })
}
