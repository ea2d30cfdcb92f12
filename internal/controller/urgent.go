package controller

import (
	"context"
	"errors"
	"time"

	"github.com/pxrun/pxrun/internal/transport"
	"github.com/pxrun/pxrun/inventory"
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

func (s *session) dialInHaste(ctx context.Context, h inventory.Host) (transport.Conn, error) {
	limited, cancel := context.WithTimeout(ctx, urgentDial)
	defer cancel()
	conn, err := s.net.Dial(limited, h)
	if err != nil && ctx.Err() == nil && limited.Err() != nil {
		err = &transport.UnreachableError{Host: h.Name, Phase: "connect", Cause: errors.New("no login within " + urgentDial.String())}
	}
	return conn, err
}
