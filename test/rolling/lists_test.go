package rolling_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestATypedUpgradeRefreshesYoungListsAndAPlanDoesNot(t *testing.T) {
	const runbook = `
runbook "own" {
  cluster = cluster.lab
  task "upgrade" "packages" { hosts = [cluster.lab.pve1] }
}
`
	behindWithLibc(t, bare(runbook), false, func(t *testing.T, w *world) {
		ann := w.controller()
		site := w.path("site.hcl")
		ann.expect(done, "apply", "own", "-i", site, "--auto-approve")
		require.NoError(t, w.lab.AddUpdates(nil, "pve-manager=9.2.50"))
		w.must("pve1", `touch -d @1 /etc/apt/sources.list* /etc/apt/sources.list.d/*; touch -d "@$(($(date +%s) - 600))" /var/lib/apt/lists`)
		const aged = "no updates to install; the package lists are 10 minutes old"
		require.Contains(t, ann.expect(done, "plan", "own", "-i", site), aged)

		w.must("pve1", `printf '#!/bin/sh\ncase "$*" in *update) echo "E: no mirror" >&2; exit 100;; esac\nexec /usr/bin/apt-get "$@"\n' \
			>/usr/local/bin/apt-get; chmod +x /usr/local/bin/apt-get`)
		code, out := ann.run("apply", "own", "-i", site, "--auto-approve")
		require.NotEqual(t, done, code, out)
		require.Contains(t, out, "no mirror")

		w.must("pve1", "rm /usr/local/bin/apt-get; touch /var/lib/apt/lists")
		ann.expect(done, "apply", "own", "-i", site, "--auto-approve")
		require.Equal(t, "9.2.50", w.version("pve1", "pve-manager"))

		// An update of pve-manager changes the time of the folder, but no source.
		for path, warns := range map[string]bool{"/etc/apt/sources.list.d": false, "/etc/apt/sources.list.d/*": true} {
			w.must("pve1", "touch -d @1 /etc/apt/sources.list.d/*; touch -d '1 hour' "+path)
			_, out = ann.run("status", "-i", site, "--no-readiness", "--json")
			require.Equal(t, warns, strings.Contains(out, "sources have changed"), out)
		}
	})
}
