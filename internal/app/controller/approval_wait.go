package controller

import (
	"context"
	"fmt"
	"os"

	"github.com/sourcegraph/conc"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/notify"
)

// A run pauses for one of four kinds of question (engine.PausePoint):
//
//  1. Is the manual work on a host done?
//  2. A question that the runbook has worded, as in a pause task.
//  3. A confirmation that pxrun itself requires. The report has already shown its text.
//  4. May the next hosts start?

// newApprovalWaiter returns the function that blocks a paused run until somebody answers: at the run's terminal, or
// with `pxrun approve` on this or another controller. That function returns who has approved.
func (s *session) newApprovalWaiter(run *journal.Run) func(context.Context, engine.PausePoint) (string, error) {
	return func(ctx context.Context, p engine.PausePoint) (string, error) {
		ctx, cancel := context.WithCancel(ctx)
		const maxReplies = 4                            // one from each of the three sources, and an error of the terminal
		replies := make(chan approvalReply, maxReplies) // Only the first reply is read, and the others must not block.
		var asking conc.WaitGroup
		defer asking.Wait()
		defer cancel() // It runs before Wait, and ends the questions that are still open.
		q := journal.Question{
			Number: p.Number, PID: os.Getpid(), Block: p.Block, Host: p.Host, Since: s.c.Now(), Handover: p.Handover,
			Asks: s.c.Secrets.Redact(p.Question), SoFar: s.readSoFar(run),
			Releases: p.Releases, // the hosts that a yes lets start
			Again:    p.Again,    // an earlier process of the run has asked the same question
		}
		asking.Go(func() {
			answer, err := s.mirror.Ask(ctx, q) // through the run record on the nodes
			replies <- approvalReply{answer, err}
		})
		asking.Go(func() {
			answer, err := run.Ask(ctx, q, engine.SystemClock().Sleep) // through the local state folder
			replies <- approvalReply{answer, err}
		})
		if s.c.Prompter != nil && s.detacher == nil {
			asking.Go(func() { s.askAtRunTerminal(ctx, q, p, replies) })
		}
		got := <-replies
		switch {
		case got.err != nil:
			return "", got.err
		case !got.answer.Yes:
			return "", &engine.RejectedError{By: got.answer.By}
		}
		return got.answer.By, nil
	}
}

type approvalReply struct {
	answer journal.Answer
	err    error
}

func (s *session) askAtRunTerminal(ctx context.Context, q journal.Question, p engine.PausePoint, replies chan<- approvalReply) {
	err := s.c.View.Suspend(func() error {
		for _, line := range q.SoFar {
			s.c.View.Info(line)
		}
		if awaitsManualWork := p.Handover; awaitsManualWork {
			if s.c.Prompter.WorkDone(ctx, p.Host) { // without input, pxrun approve can still answer
				replies <- approvalReply{answer: journal.Answer{Yes: true, By: s.c.Owner}}
			}
			return nil
		}
		yes, err := s.confirmAtTerminal(ctx, q, p)
		replies <- approvalReply{journal.Answer{Yes: yes, By: s.c.Owner}, err}
		return nil
	})
	if err != nil {
		replies <- approvalReply{err: err}
	}
}

func (s *session) confirmAtTerminal(ctx context.Context, q journal.Question, p engine.PausePoint) (bool, error) {
	const elsewhere = " (or in another terminal: pxrun approve)"
	switch {
	case p.Prompt: // the runbook's own question
		return s.c.Prompter.Confirm(ctx, q.Asks)
	case q.Asks != "": // pxrun's confirmation; ConfirmShown discards what was typed before the text appeared
		return s.c.Prompter.ConfirmShown(ctx, "Do you confirm?"+elsewhere)
	}
	return s.c.Prompter.Confirm(ctx, "Start "+q.Hosts()+"?"+elsewhere)
}

// readSoFar summarizes the run's journal. If the journal cannot be read, the question is asked without a summary.
func (s *session) readSoFar(run *journal.Run) []string {
	store, err := s.c.Store()
	if err != nil {
		return nil
	}
	record, err := store.Load(run.ID())
	if err != nil {
		return nil
	}
	var soFar notify.SoFar
	for _, e := range record.Events {
		soFar.Add(e)
	}
	return soFar.Lines()
}

// promptWouldBlockProgram reports whether a program, such as a CI job, would have to wait for the answer to a prompt.
func (s *session) promptWouldBlockProgram() bool {
	background := s.detacher != nil || s.req.unattended()
	return !background && s.c.Prompter == nil && !s.req.Rehearsal
}

func refusePrompt(_ context.Context, question string) error {
	return fmt.Errorf("no terminal to ask this question: %s\nTo answer with pxrun approve, start or resume the run with --detach", question)
}
