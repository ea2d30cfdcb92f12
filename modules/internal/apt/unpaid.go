package apt

import (
	"context"
	"fmt"
	"path"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// readUnpaid prints the sources of a host that has neither a subscription key nor a login for the enterprise server.
const readUnpaid = `# read the sources of a host without a subscription
if [ -s /etc/subscription ] || cat "$1"/auth.conf "$1"/auth.conf.d/*.conf 2>/dev/null | grep -q enterprise.proxmox.com; then exit 0; fi
for f in "$1"/sources.list "$1"/sources.list.d/*.list "$1"/sources.list.d/*.sources; do
	if [ -f "$f" ]; then grep -H "" "$f"; fi
done
true
`

// MayBeMended reports whether an earlier task may change a file of a host's sources, or its login for them.
func MayBeMended(t module.Target, host, file string) bool {
	earlier := forecast.Of(t).On(host)
	return changesAccess(earlier, file) || hope(earlier) != ""
}

func changesAccess(earlier forecast.Earlier, file string) bool {
	return earlier.Some(func(c forecast.Change) bool {
		changed := c.Path().File
		return changed == file || changed == path.Dir(file) || c.Brings(forecast.Need{Thing: forecast.AptLogin})
	})
}

// hope is the reason for a forecast if a task whose changes are unknown comes first.
func hope(earlier forecast.Earlier) string {
	const what = "a subscription or other repositories"
	if earlier.Awaits(forecast.Files | forecast.Sources) {
		return earlier.MayAdd(forecast.Files|forecast.Sources, what, forecast.Need{Thing: forecast.AptLogin})
	}
	return earlier.MayBring(0, what)
}

// staleAfter reports whether the lists may be old after the earlier tasks. A change of the sources makes them so.
func staleAfter(earlier forecast.Earlier, stale bool) bool {
	for c := range earlier.All() {
		if c.Does(forecast.Sources) || c.Brings(forecast.Need{Thing: forecast.AptSources}) {
			stale = !c.CacheOnly
		}
	}
	return stale
}

// judgeUnpaid refuses a refresh of the lists to which an enterprise repository is sure to answer 401. coming says that an
// earlier task may prevent that.
func judgeUnpaid(ctx context.Context, t module.Target, host, gate string, stale bool) (coming string, err error) {
	earlier := forecast.Of(t).On(host)
	if !staleAfter(earlier, stale) || t.Situation().Comparing {
		return "", nil
	}
	r, err := members.Exec(ctx, t, host, transport.Command{Script: readUnpaid, Argv: []string{aptDir}})
	if err != nil {
		return "", fmt.Errorf("cannot inspect the repositories: %w", err)
	}
	for _, e := range pve.ParseSourceFiles(r.Stdout).Sources() {
		if !e.Enabled || !e.NeedsSubscription() || changesAccess(earlier, e.File) {
			continue
		}
		if coming = hope(earlier); coming != "" {
			return coming, nil
		}
		return "", &module.Refusal{
			Host: host, Gate: gate, Saw: e.File + " has an enterprise repository enabled, and there is no subscription",
			Want: "only repositories that the node may access, or apt-get update fails with 401 Unauthorized", Look: "pvesubscription get",
			Fix: "put a \"repository\" task before this task, or run pvesubscription set KEY",
		}
	}
	return "", nil
}
