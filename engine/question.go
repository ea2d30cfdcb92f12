package engine

import (
	"context"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
)

// A task can ask a person two kinds of question while it makes its changes. Approve asks one that the runbook has worded, as in
// a pause task. Confirm asks a module's own safety question, such as whether a new host key is the right one.
//
// run.attend lets one question be open at a time, and ends the wait at an interrupt or after answerDays days.

// Approve asks directly (Config.Approve), or else by pausing the run until somebody answers (Config.Consent).
func (t *target) Approve(ctx context.Context, question string) error {
	cfg := t.e.cfg
	if t.mayWrite() && cfg.Approve != nil {
		return t.run.attend(ctx, answerDays, func(waiting context.Context) error { return cfg.Approve(waiting, question) })
	}
	if !t.mayWrite() || cfg.Consent == nil {
		return fmt.Errorf("no terminal to ask this question: %s", question)
	}
	return t.run.askConfirmation(ctx, PausePoint{Host: t.Host().Name, Question: question, Prompt: true}) // Prompt: the runbook's own words
}

// Confirm always asks by pausing the run.
func (t *target) Confirm(ctx context.Context, host, question string) error {
	if !t.mayWrite() {
		return module.ErrUnattended
	}
	return t.run.askConfirmation(ctx, PausePoint{Host: host, Question: question})
}

// askConfirmation waits until a person answers a question. Answers given to an earlier process of the run do not
// count.
func (r *run) askConfirmation(ctx context.Context, at PausePoint) error {
	e := r.e
	switch {
	case e.cfg.Rehearsal:
		e.tell(ctx, noStep, at.Host, event.Note{Text: "a real run would ask: " + at.Question, Result: true})
		return nil
	case e.cfg.Consent == nil:
		return module.ErrUnattended
	}
	defer e.links.anew() // hours may have passed, so cached reads are outdated
	return r.attend(ctx, answerDays, func(waiting context.Context) error {
		now := e.cfg.Clock.Now()
		until := capAt(now.Add(answerDays*24*time.Hour), e.cfg.BeginBy) // the deadline that the question shows
		if !now.Before(until) {
			return ErrUnansweredInWindow
		}
		if until.Equal(e.cfg.BeginBy) { // The run's window closes before the usual time for an answer is over.
			var cancel context.CancelFunc
			waiting, cancel = context.WithTimeoutCause(waiting, until.Sub(now), ErrUnansweredInWindow)
			defer cancel()
		}
		paused := event.Paused{Reason: at.Question, Confirm: true, Until: until} // Confirm: the answer does not start a host
		return e.ask(waiting, at, paused, func(body event.Body) { e.tell(ctx, noStep, at.Host, body) })
	})
}
