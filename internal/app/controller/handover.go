package controller

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/journal"
)

// Before the controller's machine shuts down, its runs are handed over: each run stops without ending, so that another
// controller, or this one after the reboot, resumes it.

// handOverWithin bounds the wait for runs to hand over: the engine's grace, the lease, the record and the last messages.
const handOverWithin = 150 * time.Second

// HandOver makes all detached and scheduled runs of this state folder stop so that another process can go on with them, and waits
// until they have. It returns their ids.
func (c *Controller) HandOver(ctx context.Context) (ids []string, err error) {
	store, err := c.Store()
	if err != nil {
		return nil, err
	}
	runs, err := store.List()
	if err != nil {
		return nil, err
	}
	for _, run := range runs {
		switch {
		case run.State != journal.Running || run.Remote != nil:
		case !run.Detached:
			c.View.Warn(fmt.Sprintf("run %s of %s was not handed over, because it runs in a terminal or is still planning", run.ID, run.LastBy()))
		default:
			ids = append(ids, run.ID)
			err = errors.Join(err, store.Cancel(run.ID, journal.Cancellation{By: c.Owner, HandOver: true}))
		}
	}
	ctx, cancel := context.WithTimeout(ctx, handOverWithin)
	defer cancel()
	for _, id := range ids {
		for run, readErr := store.Info(id); readErr == nil && run.State == journal.Running; run, readErr = store.Info(id) {
			if engine.SystemClock().Sleep(ctx, cancelPoll) != nil {
				return ids, errors.Join(err, fmt.Errorf("run %s has not stopped yet\nSee: pxrun runs show %[1]s%s", id, c.Flags))
			}
		}
	}
	return ids, err
}

// noteHandover marks a run that a person started and that was handed over, so that the server finds it after the restart.
func (s *session) noteHandover() {
	h := s.run.History().HandedOver
	if h == nil || s.req.Schedule != "" || s.run.Meta().HandedOver != nil { // a restart has marked it
		return
	}
	if err := s.run.Update(func(m *journal.Meta) { m.HandedOver = &journal.Handover{At: s.c.Now(), BeginBy: h.BeginBy} }); err != nil {
		s.c.View.Warn(err.Error())
	}
}
