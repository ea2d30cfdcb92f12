package runbooks_test

import (
	"fmt"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/modules"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

func TestRunbooksThatDrainNameTheHooksThatTheyLack(t *testing.T) {
	const site = `cluster "lab" {
  node "pve1" { address = "192.0.2.11" }
  node "pve2" { address = "192.0.2.12" }
}
runbook "site" {
  cluster = cluster.lab
  task "command" "t" { run = "true" }
}
hook "rolling_upgrade" %q {
  task "command" "cordon" { run = "true" }
}
`
	for _, c := range []struct{ runbook, upgradePoint, ownPoint, advised string }{
		{"maintenance", "before_drain", "before_handover", "before_drain"},
		{"maintenance", "before_drain", "before_evacuate", ""},
		{"maintenance", "before_reboot", "", "before_handover"},
		{"maintenance", "between_nodes", "", ""},
		{"retire_node", "before_evacuate", "", "before_drain"},
		{"retire_node", "after_release", "", ""},
		{"replace_node", "after_drain", "before_drain", "after_drain"},
		{"rolling_reboot", "between_nodes", "", "between_nodes"},
		{"rolling_reboot", "after_upgrade", "", ""},
		{"rolling_restart", "after_release", "", "after_release"},
		{"rolling_restart", "before_reboot", "", ""},
		{"major_upgrade", "after_upgrade", "", "after_packages"},
		{"rollback", "before_upgrade", "", "before_packages"},
		{"release_nodes", "after_release", "", ""},
	} {
		text := fmt.Sprintf(site, c.upgradePoint)
		if c.ownPoint != "" {
			text += fmt.Sprintf("hook %q %q {}\n", c.runbook, c.ownPoint)
		}
		options := runbooks.Options{Modules: module.NewRegistry(modules.All()...), Runbook: c.runbook}
		switch c.runbook {
		case "maintenance", "retire_node", "replace_node":
			options.Arguments = []runbooks.Assignment{{Name: "node", Value: "pve1"}}
		}
		_, diags := load(t, text, options)
		require.False(t, diags.HasErrors(), diags.Error())
		if c.advised == "" {
			require.Empty(t, diags, c)
			continue
		}
		require.Len(t, diags, 1, c)
		require.Regexp(t, fmt.Sprintf(`%q.*cordon.*hook %q %q`, c.upgradePoint, c.runbook, c.advised), diags[0].Detail)
	}
}
