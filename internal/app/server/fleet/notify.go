package fleet

import (
	"context"
	"time"

	"github.com/pxrun/pxrun/internal/app/notify"
)

// Notify sends a message to the notify blocks of a site. A message that cannot be delivered stays in the outbox.
func (f *Fleet) Notify(ctx context.Context, site string, m notify.Message) {
	s, err := f.sites.find(site)
	if err == nil {
		err = within(ctx, time.Minute, func(ctx context.Context) error { return f.controller().PostAboutSite(ctx, s.request, m) })
	}
	if err != nil {
		f.cfg.Log.Error("messages cannot be sent", "site", site, "error", f.explain(err))
	}
}
