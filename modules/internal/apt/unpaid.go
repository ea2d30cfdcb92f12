package apt

import (
	"context"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// readUnpaid prints the sources of a host that has neither a subscription key nor a login for the enterprise server.
const readUnpaid = `# read the sources of a host without a subscription
if [ -s /etc/subscription ] || cat "$1"/auth.conf "$1"/auth.conf.d/*.conf 2>/dev/null | grep -q enterprise.proxmox.com; then exit 0; fi
for f in "$1"/sources.list "$1"/sources.list.d/*.list "$1"/sources.list.d/*.sources; do
	if [ -f "$f" ]; then grep -H "" "$f"; fi
done
true
`

// MayBeMended reports whether an earlier task may change a host's sources or its subscription.
func MayBeMended(t module.Target, host string) bool {
	earlier := forecast.Of(t).On(host)
	return earlier.May(forecast.Opaque|forecast.Sources) || earlier.Awaits(forecast.Files) ||
		earlier.Some(func(c forecast.Change) bool { return strings.Contains(c.ID, "/etc/apt/") })
}

// refuseUnpaid refuses a refresh of the lists to which an enterprise repository is sure to answer 401.
func refuseUnpaid(ctx context.Context, t module.Target, host, gate string) error {
	if MayBeMended(t, host) || module.SituationOf(t).Comparing {
		return nil
	}
	r, err := run(ctx, t, host, transport.Command{Script: readUnpaid, Argv: []string{aptDir}})
	if err != nil {
		return fmt.Errorf("inspect the repositories: %w", err)
	}
	for _, e := range pve.ParseSourceFiles(r.Stdout).Sources() {
		if e.Enabled && e.NeedsSubscription() {
			return &module.Refusal{
				Host: host, Gate: gate, Saw: e.File + " has an enterprise repository enabled, and there is no subscription",
				Want: "no repository that answers 401 to apt-get update", Look: "pvesubscription get",
				Fix: "put a repository task before this one, or run pvesubscription set KEY",
			}
		}
	}
	return nil
}
