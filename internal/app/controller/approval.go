package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/sourcegraph/conc"
)

// Approve answers the question of a waiting run. word is the run ID as the user typed it, or "" for the only waiting
// run. If r names a site, the run may belong to another controller.
func (c *Controller) Approve(ctx context.Context, r Request, word string, yes bool) (id string, q journal.Question, err error) {
	return c.ApproveOnly(ctx, r, word, "", yes)
}

// ApproveOnly is Approve for the question with an ID; "" stands for any.
func (c *Controller) ApproveOnly(ctx context.Context, r Request, word, question string, yes bool) (id string, q journal.Question, err error) {
	store, err := c.SiteStore(ctx, r)
	if err != nil {
		return "", q, err
	}
	if err := store.AwaitAnnouncedQuestions(ctx); err != nil {
		return "", q, err
	}
	id, err = waitingRun(store, word)
	if err == nil {
		if err := c.rejectRealRunInLab(r, store, id); err != nil {
			return id, q, err
		}
		q, err = store.AnswerOnly(id, question, yes, c.Owner)
	}
	if _, elsewhere := store.Waiting(id); err != nil && len(r.Files) == 0 && elsewhere && q.Number == 0 {
		return id, q, Invalid("run %s is waiting on another controller: specify its site with -i", id)
	}
	if err != nil && len(r.Files) > 0 {
		r.Lab = r.Lab || isLabRun(store, id)
		failed := c.withSession(ctx, r, func(s *session) error {
			id, q, err = s.answerOnNodes(ctx, store, word, question, yes)
			return nil
		})
		err = cmp.Or(failed, err)
	}
	if none, ok := errors.AsType[*journal.NoQuestionError](err); ok {
		err = cmp.Or(interruptedQuestionError(store, none.ID, c.Hint(r)), Invalid("%w", none))
	} else if errors.Is(err, errNobodyWaits) {
		err = cmp.Or(interruptedQuestionError(store, "", c.Hint(r)), err)
	}
	return id, q, err
}

// Asks returns the open question of a running run according to the local store, or "".
func (c *Controller) Asks(id string) string {
	store, err := c.Store()
	if err != nil {
		return ""
	}
	q, waits := store.Waiting(id)
	if !waits {
		return ""
	}
	if record, err := store.Load(id); err == nil {
		if asked := record.History.Terms.Of(q.Block, q.Host).Attempt.Question; asked != nil {
			return asked.Reason
		}
	}
	return "an approval is needed before " + q.Hosts()
}

var errNobodyWaits = Invalid("no run is waiting for approval\nSee: pxrun runs")

// interruptedQuestionError returns the error for an answer to a run that was interrupted while it waited, or nil for
// any other run. An empty id means the newest run.
func interruptedQuestionError(store *journal.Store, id, flags string) error {
	if id == "" {
		newest, _ := store.Latest(func(m journal.Meta) bool { return store.InScope(m.ID) })
		id = newest.ID
	}
	if !journal.ValidID(id) {
		return nil
	}
	record, err := store.Load(id)
	if err != nil || record.State != journal.Interrupted {
		return nil //nolint:nilerr // the caller has an error already
	}
	if _, open := record.History.Terms.Find(func(h event.HostTerms) bool { return h.Attempt.Question != nil }); !open {
		return nil
	}
	return Invalid("run %s was interrupted while it waited, so your answer was not recorded. The run will not continue without an answer.\n"+
		"Answer again after the run has been resumed. To resume the run on this machine: pxrun resume %[1]s%s", id, flags)
}

func (s *session) answerOnNodes(ctx context.Context, store *journal.Store, word, question string, yes bool) (id string, q journal.Question, err error) {
	if err := s.c.warnIfInconclusive(s.pullRecords(ctx, s.nodes(), func(id string) bool { return word != "" && matchPartialID(word)(id) })); err != nil {
		return "", q, err
	}
	if id, err = waitingRun(store, word); err != nil {
		return "", q, err
	}
	run, err := store.Info(id)
	if err != nil {
		return id, q, err
	}
	q, waits := store.Waiting(id)
	if !waits || run.Remote == nil || run.Lab != s.req.Lab || question != "" && question != q.ID() {
		return id, q, &journal.NoQuestionError{ID: id}
	}
	return id, q, s.nodes().Answer(ctx, run.Meta, journal.Answer{Number: q.Number, PID: q.PID, Yes: yes, By: s.c.Owner, At: s.c.Now()})
}

// waitingRun resolves a run ID that the user typed. If word is empty, it returns the only waiting run.
func waitingRun(store *journal.Store, word string) (string, error) {
	if word != "" {
		id, err := store.Find(word)
		return id, RecordError(err)
	}
	waiting, err := waitingRuns(store)
	if err != nil {
		return "", err
	}
	switch len(waiting) {
	case 0:
		return "", errNobodyWaits
	case 1:
		return waiting[0], nil
	}
	return "", Invalid("%d runs are waiting; specify one: %s\nTo see their questions: pxrun runs", len(waiting), strings.Join(waiting, ", "))
}

// newApprovalWaiter returns the function that blocks a paused run until somebody answers: at the run's terminal, or
// with `pxrun approve` on this or another controller.
func (s *session) newApprovalWaiter(run *journal.Run) func(context.Context, engine.PausePoint) (string, error) {
	return func(ctx context.Context, p engine.PausePoint) (string, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		type reply struct {
			answer journal.Answer
			err    error
		}
		replies := make(chan reply, 4)
		var asking conc.WaitGroup
		defer asking.Wait()
		defer cancel()
		q := journal.Question{
			Number: p.Number, PID: os.Getpid(), Block: p.Block, Host: p.Host, Since: s.c.Now(), Handover: p.Handover,
			Releases: p.Releases.Names(), Again: p.Again, Asks: s.c.Secrets.Redact(p.Question), SoFar: s.readSoFar(run),
		}
		asking.Go(func() {
			answer, err := s.mirror.Ask(ctx, q)
			replies <- reply{answer, err}
		})
		asking.Go(func() {
			answer, err := run.Ask(ctx, q, engine.SystemClock().Sleep)
			replies <- reply{answer, err}
		})
		if s.c.Prompter != nil && s.detacher == nil {
			asking.Go(func() {
				err := s.c.View.Suspend(func() error {
					for _, line := range q.SoFar {
						s.c.View.Info(line)
					}
					if p.Handover {
						if s.c.Prompter.WorkDone(ctx, p.Host) { // without input, pxrun approve can still answer
							replies <- reply{answer: journal.Answer{Yes: true, By: s.c.Owner}}
						}
						return nil
					}
					yes, err := s.confirmAtTerminal(ctx, q, p.Prompt)
					replies <- reply{journal.Answer{Yes: yes, By: s.c.Owner}, err}
					return nil
				})
				if err != nil {
					replies <- reply{err: err}
				}
			})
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

func (s *session) confirmAtTerminal(ctx context.Context, q journal.Question, prompt bool) (bool, error) {
	const elsewhere = " (or in another terminal: pxrun approve)"
	switch {
	case prompt:
		return s.c.Prompter.Confirm(ctx, q.Asks)
	case q.Asks != "":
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

// blocksItsCaller reports whether a program, such as a CI job, would have to wait for the answer to a prompt.
func (s *session) blocksItsCaller() bool {
	background := s.detacher != nil || s.req.unattended()
	return !background && s.c.Prompter == nil && !s.req.Rehearsal
}

func refusePrompt(_ context.Context, question string) error {
	return fmt.Errorf("no terminal to ask this question: %s\nTo answer with pxrun approve, start or resume the run with --detach", question)
}
