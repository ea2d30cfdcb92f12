package controller

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/journal"
	"github.com/sourcegraph/conc"
)

// Approve answers the question of the run that word names, or of the only one that waits.
func (c *Controller) Approve(word string, yes bool) (id string, q journal.Question, err error) {
	store, err := c.Store()
	if err != nil {
		return "", q, err
	}
	if id, err = waitingRun(store, word); err != nil {
		return "", q, err
	}
	q, err = store.Answer(id, yes, c.Owner)
	if none, ok := errors.AsType[*journal.NoQuestionError](err); ok {
		err = Invalid("%w", none)
	}
	return id, q, err
}

// waitingRun finds the run that a word means; without one, the only one that waits.
func waitingRun(store *journal.Store, word string) (string, error) {
	if word != "" {
		id, err := store.Find(word)
		return id, RecordError(err)
	}
	runs, err := store.List()
	if err != nil {
		return "", err
	}
	var waiting []string
	for _, r := range runs {
		if _, waits := store.Waiting(r.ID); waits {
			waiting = append(waiting, r.ID)
		}
	}
	switch len(waiting) {
	case 0:
		return "", Invalid("no run waits for an approval\nSee: pxrun runs")
	case 1:
		return waiting[0], nil
	}
	return "", Invalid("%d runs wait; name one: %s", len(waiting), strings.Join(waiting, ", "))
}

// consent waits until somebody lets the run go on: at its own terminal, or by `pxrun approve`.
func (s *session) consent(run *journal.Run) func(context.Context, engine.PausePoint) (string, error) {
	return func(ctx context.Context, p engine.PausePoint) (string, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		type reply struct {
			answer journal.Answer
			err    error
		}
		replies := make(chan reply, 2)
		var asking conc.WaitGroup
		defer asking.Wait()
		defer cancel()
		asking.Go(func() {
			q := journal.Question{Number: p.Number, PID: os.Getpid(), Block: p.Block, Host: p.Host, Since: s.c.Now()}
			answer, err := run.Ask(ctx, q, engine.SystemClock().Sleep)
			replies <- reply{answer, err}
		})
		if s.c.Prompter != nil {
			asking.Go(func() {
				err := s.c.View.Suspend(func() error {
					yes, err := s.c.Prompter.Confirm(ctx, fmt.Sprintf("Begin with %s? (or elsewhere: pxrun approve)", p.Host))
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
			return "", fmt.Errorf("%s said no", got.answer.By)
		}
		return got.answer.By, nil
	}
}
