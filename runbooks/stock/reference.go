package stock

import (
	"fmt"
	"strings"
)

const referenceHead = `<!-- Generated from the heads of the scripts in runbooks/stock; do not edit. Run: make generate -->

# Built-in scripts

These scripts check the preconditions of an upgrade or another change. They are read-only, except those for a gate's ` + "`before` and `after`" + `.
To use a script in every runbook, name it in a [` + "`gate`" + ` block](language.md#gates), and pass its arguments in ` + "`args`" + `.

` + "```hcl" + `
gate "replicas" {
  guests = tag("shop-db")
  script = "pxrun:postgresql_replicas"
  args   = { max_lag = "64" }
  within = "15m"
}
` + "```" + `

A script passes, fails, or waits until the time limit ` + "`within`" + ` expires.
A script never passes if it cannot read the data that it needs.

A [` + "`gate`" + ` task](modules/gate.md) runs a script in one runbook, on each of the task's hosts. For a script that checks the cluster, set ` + "`run_once = true`" + `.

To adapt a script, copy it into your site: ` + "`pxrun lua show zfs_health > gates/zfs.lua`" + `.

## Databases in guests

The scripts for etcd, Galera and PostgreSQL run commands on the database servers. Guests need only a tag in Proxmox VE, and no entry in your site.
In a [` + "`gate`" + ` block](language.md#gates), the script queries the guests that the block selects.

A VM needs the QEMU guest agent, installed and enabled in its options. On Red Hat and related systems, you must also allow
guest-exec in the agent's configuration. Containers need no preparation.

If the servers are hosts of the site (` + "`host \"db1\"`" + `) and form a group, the script uses SSH instead.
`

// Markdown is the page about the built-in scripts.
func Markdown() string {
	var b strings.Builder
	b.WriteString(referenceHead)
	for _, s := range Scripts() {
		fmt.Fprintf(&b, "\n## %s\n\n%s\n\n%s\n", s.Name, s.Summary, s.Doc)
		b.WriteString(argumentTable(s))
	}
	b.WriteString("\n## Modules for your own scripts\n\nYour scripts can load the helpers of the built-in scripts, as in `require(\"pxrun.members\")`.\n")
	for _, m := range Modules() {
		fmt.Fprintf(&b, "\n### %s\n\n%s\n\n%s\n", m.Name, m.Summary, m.Doc)
	}
	return b.String()
}

// argumentTable names the inherited arguments in one row.
func argumentTable(s Script) string {
	var rows, inherited []string
	for _, arg := range s.Args {
		if arg.Doc == "inherited" {
			inherited = append(inherited, "`"+arg.Name+"`")
		} else {
			rows = append(rows, fmt.Sprintf("| `%s` | %s |\n", arg.Name, arg.Doc))
		}
	}
	if len(inherited) > 0 {
		rows = append(rows, "| "+strings.Join(inherited, ", ")+" | inherited from the gate |\n")
	}
	if len(rows) == 0 {
		return ""
	}
	return "\n| argument | meaning |\n|---|---|\n" + strings.Join(rows, "")
}
