package cli

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"

	"github.com/pxrun/pxrun/internal/app/server"
	"github.com/spf13/cobra"
)

func newServeCommand(a *app) *cobra.Command {
	var o serveOptions
	cmd := &cobra.Command{
		Use: "serve", Short: "Show clusters, runs, approvals and schedules in a browser", Args: checked(cobra.NoArgs),
		Long: long(`Serves a web interface and a JSON API for a site or a folder of sites, and starts schedules that are due. Each run is a
separate process, which continues if the server stops.

By default, the server listens on the loopback address and prints a sign-in link. Any other address needs a sign-in
method (tokens or OpenID Connect), and TLS from the server or a trusted proxy. Every action is recorded in an audit log.
See docs/guides/serve.md.

  pxrun serve -i sites/
  pxrun serve token create ada --role operate
  pxrun serve -i sites/ --listen :8460 --tls-cert cert.pem --tls-key key.pem`, exitOK, exitFailed),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if a.practice != nil {
				return invalid("serve cannot run inside a test")
			}
			ctx, stop := interruptible(cmd.Context(), a.Streams)
			defer stop()
			return a.serve(ctx, cmd, o)
		},
	}
	o.flags(cmd.Flags())
	cmd.AddCommand(newTokenCommand(a))
	return cmd
}

func (a *app) serve(ctx context.Context, cmd *cobra.Command, o serveOptions) error {
	config, err := o.config(a)
	if err != nil {
		return err
	}
	out := &serveOutput{app: a}
	config.Warn, a.logger = out.warn, out.logger(a.logger)
	if !o.noLink {
		config.ShowLink, config.LinkPerson = out.link, cmp.Or(a.person(), "local")
		if !a.makeOutputPrivate() {
			out.linkFolder = config.Dir
			defer out.removeLink()
		}
	}
	s, err := server.New(config)
	if err != nil {
		return invalid("%w", err)
	}
	listener, err := s.Listen(ctx) // first, so that a second server starts no schedule
	if err != nil {
		return fmt.Errorf("%w\nChoose another address with --listen", err)
	}
	defer func() { _ = listener.Close() }()
	// Acts that finish during the shutdown still need the fleet.
	f, err := a.openFleet(context.WithoutCancel(ctx), cmd, o)
	if err != nil {
		return err
	}
	defer f.Close()
	out.brokenSites(f.Sites())
	hooks, err := a.openWebhooks(ctx, f, s.Audit(), o.webhooks)
	if err != nil {
		return err
	}
	defer hooks.Close()
	if err := s.Mount(serverApp(f, s.Audit(), hooks)); err != nil {
		return err
	}
	if a.SurviveBrokenPipe != nil {
		a.SurviveBrokenPipe()
	}
	out.address("serving", "Serving on", s.URL(listener))
	return s.Serve(ctx, listener)
}

// serverDir holds the tokens and the audit log.
func (a *app) serverDir() (string, error) {
	dir, err := a.stateDir()
	return filepath.Join(dir, "server"), err
}
