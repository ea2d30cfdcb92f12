package cli

import (
	"context"
	"path/filepath"

	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/app/server/webhook"
)

// openWebhooks starts the receiver for the values of --webhook, of which there may be none.
func (a *app) openWebhooks(ctx context.Context, f *fleet.Fleet, audit *access.Audit, settings []string) (*webhook.Receiver, error) {
	dir, err := a.serverDir()
	if err != nil {
		return nil, err
	}
	config := webhook.Config{Fleet: f, Audit: audit, Dir: filepath.Join(dir, "webhooks"), Environ: a.Environ, Log: a.logger}
	for _, text := range settings {
		hook, err := webhook.ParseHook(text)
		if err != nil {
			return nil, invalid("--webhook: %w", err)
		}
		if _, err := a.readSecretFile("--webhook: secret-file", hook.SecretFile); err != nil { // to redact it, and to warn of its mode
			return nil, err
		}
		config.Hooks = append(config.Hooks, hook)
	}
	receiver, err := webhook.Open(ctx, config)
	if err != nil {
		return nil, invalid("%w", err)
	}
	return receiver, nil
}
