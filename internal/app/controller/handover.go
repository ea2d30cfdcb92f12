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

// handOverWithin gives a run the time to stop its tasks, release its lease, copy its journal and send its last messages.
const handOverWithin = 150 * time.Second

// HandOver stops all background runs of this state folder, so that another process can resume them. It waits until they
// have stopped, and returns their IDs.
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
		case !isRunningHere(run):
		case !run.Detached: // scheduled runs count as detached too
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

// noteHandover asks for a resume in the metadata of a run that has stopped for a shutdown. When `pxrun serve` starts
// again, it resumes the runs with such a request.
func (s *session) noteHandover() {
	stopEvent := s.run.History().HandedOver
	if stopEvent == nil {
		return
	}
	if s.req.Schedule != "" { // the scheduler finds the run through its claim on the board
		return
	}
	if alreadyRequested := s.run.Meta().HandedOver != nil; alreadyRequested { // by a run that reboots this machine itself
		return
	}
	err := s.run.Update(func(m *journal.Meta) { m.HandedOver = &journal.Handover{At: s.c.Now(), BeginBy: stopEvent.BeginBy} })
	if err != nil {
		s.c.View.Warn(err.Error())
	}
}
