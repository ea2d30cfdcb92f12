package runbooks_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/modules"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

func TestRunbooksThatDrainInheritGuestPolicies(t *testing.T) {
	const site = `cluster "lab" {
  node "pve1" { address = "192.0.2.11" }
}
defaults "rolling_upgrade" { containers = "leave" }
`
	schedule := func(name, policy string, enabled bool) string {
		return fmt.Sprintf(`schedule %q {
  runbook   = runbook.rolling_upgrade
  cron      = "0 2 * * *"
  arguments = { containers = %q, bring_home = "never" }
  enabled   = %t
}
`, name, policy, enabled)
	}
	const fromDefaults = `Guest policies from defaults "rolling_upgrade": containers.$`
	night := schedule("night", "shutdown", true)
	for name, c := range map[string]struct{ more, notes string }{
		"defaults":     {"", "^" + fromDefaults},
		"schedule":     {night + schedule("old", "block", false), `^Guest policies from schedule "night": containers.$`},
		"ambiguous":    {night + schedule("day", "block", true), "different guest policies.*" + fromDefaults},
		"own defaults": {night + `defaults "maintenance" { containers = "block" }`, "^$"},
	} {
		doc, diags := load(t, site+c.more, runbooks.Options{
			Modules: module.NewRegistry(modules.All()...),
			Runbook: "maintenance", Arguments: []runbooks.Assignment{{Name: "node", Value: "pve1"}},
		})
		require.False(t, diags.HasErrors(), diags.Error())
		book, _ := doc.Runbook("maintenance")
		require.Regexp(t, c.notes, strings.Join(engine.RollingBlocks(book.Steps)[0].Notes, " "), name)
	}
}
