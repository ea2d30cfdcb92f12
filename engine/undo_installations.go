package engine

import (
	"context"
	"errors"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// If a user's command is interrupted while it installs packages, pxrun leaves it running on the host. A script's undo must wait
// for such an installation, because the undo might stop the container in which it runs.

// awaitInstallations waits on each host on which an installation may have been left running.
func (e *Engine) awaitInstallations(ctx context.Context, site *inventory.Site, p event.Pending) error {
	// This process knows only where it has left commands itself. Another process may have left one on any host.
	isResume := e.cfg.Past != nil
	followsOtherProcess := p.Run != e.cfg.RunID || isResume
	for _, h := range site.Hosts {
		_, leftByThisProcess := e.leftRunning.Load(h.Name)
		if !leftByThisProcess && !followsOtherProcess {
			continue
		}
		hostLink, err := e.links.of(site, h.Name)
		if err != nil {
			return err
		}
		connection, _ := hostLink.conns()
		if connection == nil { // This process has not connected to the host.
			continue
		}
		_, err = connection.Run(ctx, e.installationWaitCommand(ctx, p.Step, h.Name))
		// Other errors, such as an unreachable host, do not prevent the undo.
		if errors.Is(err, transport.ErrInstalling) || ctx.Err() != nil {
			return err
		}
	}
	return nil
}

// installationWaitCommand returns a command that does nothing itself. The waiting is done by the connection, which starts a
// Sheltered command only after the installations that were left running have ended.
func (e *Engine) installationWaitCommand(ctx context.Context, step, host string) command {
	warn := func(text string) { e.tell(ctx, step, host, event.Warning{Text: text}) }
	return command{Argv: []string{"true"}, Sheltered: true, Warn: warn}
}
