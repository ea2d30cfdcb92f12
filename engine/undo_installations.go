package engine

import (
	"context"
	"errors"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// awaitInstallations holds the undo of a script back while packages are being installed by a command that was left running.
// The undo might stop the container in which that happens. Another process may have left one on any host.
func (e *Engine) awaitInstallations(ctx context.Context, site *inventory.Site, p event.Pending) error {
	anywhere := p.Run != e.cfg.RunID || e.cfg.Past != nil
	for _, h := range site.Hosts {
		if _, left := e.leftRunning.Load(h.Name); !left && !anywhere {
			continue
		}
		k, err := e.links.of(site, h.Name)
		if err != nil {
			return err
		}
		raw, _ := k.conns()
		if raw == nil {
			continue
		}
		warn := func(text string) { e.tell(ctx, p.Step, h.Name, event.Warning{Text: text}) }
		_, err = raw.Run(ctx, command{Argv: []string{"true"}, Sheltered: true, Warn: warn}) // such a command waits first
		if errors.Is(err, transport.ErrInstalling) || ctx.Err() != nil {                    // a host that is down holds nothing back
			return err
		}
	}
	return nil
}
