package cli

import (
	"context"

	"github.com/pxrun/pxrun/internal/app/server"
	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/pxrun/pxrun/internal/app/server/api"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/app/server/web"
	"github.com/pxrun/pxrun/internal/app/server/webhook"
	"github.com/spf13/cobra"
)

func (a *app) openFleet(ctx context.Context, cmd *cobra.Command, o serveOptions) (*fleet.Fleet, error) {
	sites := o.site.request(a)
	sites.Lab = o.network.lab
	config := a.fleetConfig(cmd, sites, o.network, !o.noSchedules)
	config.Log = a.logger
	config.PublicURL = o.server.PublicURL
	return fleet.Open(ctx, config)
}

// serverApp puts the pages and the API over a fleet.
func serverApp(f *fleet.Fleet, audit *access.Audit, hooks *webhook.Receiver) server.App {
	pages := web.New(f, audit)
	routes := append(pages.Routes(), api.Routes(api.Config{Fleet: f, Audit: audit, Webhooks: hooks})...)
	return server.App{Routes: routes, Pages: pages, APIError: api.Error, Ready: f.Ready}
}
