package controller

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
)

// urgentDial is how long an urgent run waits for a login. Its task tries again.
const urgentDial = 8 * time.Second

// hurry makes a run urgent if its runbook is: it takes no lease and leaves no record on nodes, so that neither another run
// nor a node can hold it up, and no controller takes it over when the power is back.
func (s *session) hurry(began time.Time) {
	s.began, s.urgent = began, len(s.req.Tags)+len(s.req.SkipTags) == 0 && s.book.Urgent()
	if s.urgent && len(s.book.Steps) == 1 {
		s.req.AutoApprove = true
	}
}

// loadToRun is Load, except that an urgent runbook does without the notify blocks whose secrets it lacks: a UPS daemon passes
// no environment.
func (c *Controller) loadToRun(ctx context.Context, r Request) (*runbooks.Document, error) {
	doc, problems, err := c.Read(ctx, r, true)
	if err != nil {
		return nil, err
	}
	if problems.HasErrors() && r.Runbook != "" && c.Prompter == nil {
		r.optionalNotify = true
		if mute, rest, err := c.Read(ctx, r, true); err == nil && !rest.HasErrors() {
			if book, _ := mute.Runbook(r.Runbook); book != nil && book.Urgent() {
				c.View.Warn("going on without some notifications: " + problems.Error())
				mute.Notifies = slices.DeleteFunc(mute.Notifies, func(n runbooks.Notify) bool { return n.URL.Reveal() == "" })
				return mute, nil
			}
		}
	}
	if err := c.check(problems); err != nil {
		return nil, err
	}
	return doc, nil
}

func (s *session) dialInHaste(ctx context.Context, h inventory.Host) (transport.Conn, error) {
	limited, cancel := context.WithTimeout(ctx, urgentDial)
	defer cancel()
	conn, err := s.net.Dial(limited, h)
	if err != nil && ctx.Err() == nil && limited.Err() != nil {
		err = &transport.UnreachableError{Host: h.Name, Phase: "connect", Cause: errors.New("no login within " + urgentDial.String())}
	}
	return conn, err
}
