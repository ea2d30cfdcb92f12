package engine

import (
	"context"
	"errors"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// awaitInstallations delays a script's undo until package installations that were left running have finished, because
// the undo might stop the container in which one runs. After a resume, or for another run's undo, it checks all
// connected hosts, because the other process may have left an installation on any of them.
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
		_, err = raw.Run(ctx, command{Argv: []string{"true"}, Sheltered: true, Warn: warn}) // a Sheltered command waits for installations
		if errors.Is(err, transport.ErrInstalling) || ctx.Err() != nil {                    // an unreachable host does not delay the undo
			return err
		}
	}
	return nil
}
