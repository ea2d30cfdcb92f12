package runbooks_test

import (
	"fmt"
	"reflect"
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

func TestOnlyTheRebootInheritsBringHome(t *testing.T) {
	const site = `cluster "lab" {
  node "pve1" { address = "192.0.2.11" }
}
`
	const balanced = `defaults "rolling_upgrade" { bring_home = "balanced" }` + "\n"
	for _, c := range []struct{ runbook, more, want string }{
		{"rolling_reboot", "", "never"},
		{"rolling_reboot", balanced, "balanced"},
		{"rolling_reboot", balanced + `defaults "rolling_reboot" { bring_home = "never" }`, "never"},
		{"maintenance", balanced + `defaults "maintenance" { node = "pve1" }`, "moved"},
	} {
		doc, diags := load(t, site+c.more, runbooks.Options{Modules: module.NewRegistry(modules.All()...), Runbook: c.runbook})
		require.False(t, diags.HasErrors(), diags.Error())
		book, _ := doc.Runbook(c.runbook)
		drain := engine.RollingBlocks(book.Steps)[0].Steps[0].(*engine.Task)
		args, _, _ := drain.Args(engine.Scope{Host: &doc.Site.Hosts[0]})
		require.Equal(t, c.want, reflect.Indirect(reflect.ValueOf(args)).FieldByName("BringHome").String(), c)
	}
}
