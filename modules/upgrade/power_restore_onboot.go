package upgrade

import (
	"context"
	"strconv"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/power"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Before a whole cluster is shut down, pxrun turns off the option onboot of guests that the next boot must not start.
// This file reverts that when the cluster is back. The shutdown record lists the guests that were running as power.Ran.

// restoreOnbootOrShutDown is called for each guest whose onboot the stop meant to turn off. Normally it turns onboot on
// again. But a stop without quorum cannot change the option, so the boot may have started a guest that was not running
// before. Such a guest is shut down.
func (r clusterRestore) restoreOnbootOrShutDown(ctx context.Context, t module.Target, g guest.Guest) error {
	if r.startsUnwanted(g) {
		return runOn(ctx, t, g.Node, "shut down "+g.String(), transport.Command{
			Script: shutDownUnwantedScript, Argv: []string{g.Kind.Tool(), strconv.Itoa(g.ID), g.SID()}, Mutates: true, Timeout: awaitBootLimit,
		})
	}
	return runOn(ctx, t, g.Node, "turn on onboot of "+g.String(), restoreOnbootCommand(g))
}

// startsUnwanted reports whether a guest still has onboot, although it was not running before the stop.
func (r clusterRestore) startsUnwanted(g guest.Guest) bool {
	return g.OnBoot && !r.record.Has(power.Ran, g.SID())
}

// shutDownUnwantedScript shuts a guest down if the node's boot has started it. $1 is qm or pct, $2 the guest's ID, and $3 its
// HA ID (vm:100).
const shutDownUnwantedScript = guest.RunningFunc + awaitBootScript + `running_guests | grep -qx "$3" || exit 0
exec "$1" shutdown "$2"`
