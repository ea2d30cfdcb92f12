package scheduler

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// OpenOrOffline is Open for work that must report its own failure. If the site's secrets or connections cannot be had,
// the scheduler still sends messages, and every connection fails with that cause.
func OpenOrOffline(ctx context.Context, c *controller.Controller, site controller.Request) (*Scheduler, error) {
	s, cause := Open(ctx, c, site)
	if cause == nil || ctx.Err() != nil {
		return s, cause
	}
	s, err := Load(ctx, c, site)
	if err != nil { // the tick reports broken files
		return nil, cause
	}
	site.SecretsOf = []string{}
	if doc, _, err := c.Read(ctx, site, true); err == nil && doc != nil { // with the secrets that can be read
		s.doc.Notifies = doc.Notifies
	}
	s.net, s.claimant = offline{cause}, schedule.Holder{Controller: c.Owner}
	return s, nil
}

// offline is a controller.Network on which every connection fails with cause.
type offline struct{ cause error }

func (o offline) Dial(context.Context, inventory.Host) (transport.Conn, error) { return nil, o.cause }
func (o offline) Open(context.Context, inventory.Host) (transport.Conn, error) { return nil, o.cause }
func (o offline) Conn(context.Context, string) (transport.Conn, error)         { return nil, o.cause }
func (offline) Close() error                                                   { return nil }

// stuckFor is how long after the end of a window reportStuck reports a run. A tick that cannot write files cannot
// remember its reports, so the board drops the duplicates. Without a board, only the first tick reports.
const stuckFor = 10 * time.Minute

// reportStuck is for a tick that cannot start processes, as on a full disk. It
// reports the scheduled runs whose window has just
// ended, unless another controller has run them.
func (s *Scheduler) reportStuck(ctx context.Context, cause error) error {
	now := s.controller.Now()
	ended := func(sch schedule.Schedule) (due time.Time, ok bool) {
		due = sch.Next(now.Add(-stuckFor - sch.LatestStart(now).Sub(now)))
		return due, sch.Enabled && !due.IsZero() && !now.Before(sch.LatestStart(due))
	}
	all, _ := s.Schedules() // cannot fail without names
	all = slices.DeleteFunc(all, func(sch schedule.Schedule) bool { _, ok := ended(sch); return !ok })
	if len(all) == 0 {
		return nil
	}
	open, err := OpenOrOffline(ctx, s.controller, s.site)
	if err != nil {
		return err
	}
	reason := s.controller.Secrets.Redact(fmt.Sprintf("%s cannot start the run: %v", s.controller.Owner, cause))
	for _, sch := range all {
		due, _ := ended(sch)
		w := open.newWorker(sch, nil)
		err := w.updateAndNotify(ctx, func(b *schedule.Board, now time.Time, post postFunc) error {
			w.reportUnstartable(b, due, now, reason, post)
			return nil
		})
		if err != nil && now.Sub(sch.LatestStart(due)) < tickEvery {
			w.reportUnknown(due, errors.Join(cause, err))
		}
		w.outbox.Flush(ctx)
		w.board.close()
	}
	return open.Close()
}

// reportUnstartable reports a scheduled run past its window that this controller cannot start. It takes no claim.
func (w *worker) reportUnstartable(b *schedule.Board, due, now time.Time, reason string, post postFunc) {
	e := b.Entry(w.sch.Name)
	if !due.After(e.Settled) || e.Claim.Live(now) || now.Before(w.sch.LatestStart(due)) {
		return
	}
	e.Obstacle = &schedule.Obstacle{Due: due, Reason: reason}
	if e.Claim != nil || !w.sch.TooLate(due, now) {
		post(w.lateMessage(due, reason))
	} else if d := w.sch.Decide(b, due, now, w.claimant); d.Action == schedule.Drop {
		post(w.outcomeMessage(d.Outcome, ""))
	}
}
