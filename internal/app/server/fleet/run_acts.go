package fleet

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/journal"
)

// actWithin bounds an act that writes to a cluster.
const actWithin = 20 * time.Second

// act carries on when its caller goes away, so that a closed tab leaves nothing half written.
func act(ctx context.Context, work func(context.Context) error) error {
	return within(context.WithoutCancel(ctx), actWithin, work)
}

// Answer approves or refuses one question of a run, also of another controller's. If the run has moved on, it answers nothing.
func (f *Fleet) Answer(ctx context.Context, person, id, question string, yes bool) error {
	c, err := f.controllerFor(person)
	if err != nil {
		return err
	}
	run, err := f.Run(id)
	if err != nil {
		return err
	}
	if question == "" {
		return fail(ErrInvalid, "the answer must include the question's ID")
	}
	r := controller.Request{Lab: f.Lab()}
	if s, err := f.sites.find(run.Site); err == nil && run.Remote {
		r = s.request
		r.Cluster = run.Cluster
	} else {
		f.answering.Lock() // of two answers at once, the second must see the first
		defer f.answering.Unlock()
	}
	err = act(ctx, func(ctx context.Context) error {
		_, _, err := c.ApproveOnly(ctx, r, id, question, yes)
		return err
	})
	if _, stale := errors.AsType[*journal.NoQuestionError](err); stale {
		return fail(ErrConflict, "run %s no longer waits for this approval, so your answer was not used", id)
	}
	return f.public(err)
}

// Cancel asks a run to stop as after an interrupt; with now, as after two. It does not wait.
func (f *Fleet) Cancel(ctx context.Context, person, id string, now bool) error {
	c, err := f.controllerFor(person)
	if err != nil {
		return err
	}
	if _, err := f.store.Info(id); err != nil { // the controller would also take "last"
		return f.public(err)
	}
	_, err = c.Cancel(ctx, controller.Request{Lab: f.Lab()}, id, now)
	f.Rescan(id)
	if controller.ExitCode(err) == engine.ExitInvalid {
		return &classError{ErrConflict, f.explain(err)}
	}
	return f.public(err)
}

// Resume continues an unfinished run, also of another controller. It is refused if the files that shape the run have changed.
func (f *Fleet) Resume(ctx context.Context, person, id string, more ResumeRequest) (Started, error) {
	if err := more.validate(); err != nil {
		return Started{}, err
	}
	choice, err := more.choice()
	if err != nil {
		return Started{}, err
	}
	order, err := f.resumeOrder(id)
	if err != nil {
		return Started{}, err
	}
	order.Request.Arguments = more.Arguments
	order.Request.Accept = more.Accept
	order.Request.OnDoubt = choice
	order.Request.Question = more.Question
	return f.launchAndWait(ctx, person, "run "+id, order)
}

// resumeRequest gives a run only what its record lacks: the server's values must not replace those that were approved.
func resumeRequest(site controller.Request, run journal.Meta) controller.Request {
	r, lacks := controller.Request{Lab: site.Lab, Place: run.AdvisedPlace()}, slices.Concat(run.Withheld, run.Unconfirmed)
	if run.Remote != nil {
		r.Files = site.Files
	}
	for _, v := range site.Vars {
		if name, _, _ := strings.Cut(v, "="); slices.Contains(lacks, "--var "+name) || slices.Contains(lacks, "--var "+v) {
			r.Vars = append(r.Vars, v)
		}
	}
	for _, file := range site.VarFiles {
		if slices.Contains(lacks, "--var-file "+filepath.Base(file)) {
			r.VarFiles = append(r.VarFiles, file)
		}
	}
	return r
}
