package scheduler

import (
	"context"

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
	s, err := Load(ctx, c, site) // unlike Open, it needs neither secrets nor connections
	if err != nil {              // the files are broken, which the timer's own process reports
		return nil, cause
	}
	// The notify blocks need their secrets, such as URLs. Read the site again for those, and ignore the secrets that fail.
	site.SecretsOf = controller.NoRunbooks()
	if doc, _, err := c.Read(ctx, site, controller.WithSecrets); err == nil && doc != nil {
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
