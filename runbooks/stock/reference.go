package stock

import (
	"fmt"
	"strings"
)

const referenceHead = `<!-- Generated from the heads of the scripts in runbooks/stock; do not edit. Run: make docs -->

# Built-in scripts

These scripts check the preconditions of an upgrade or a change. They are in the program: a task of the module [` + "`gate`" + `](modules/gate.md) names one, and gives it what it needs in ` + "`args`" + `.

` + "```hcl" + `
task "gate" "replicas" {
  script = "pxrun:postgresql_replicas"
  args   = { tag = "shop-db" }
  within = "15m"
}
` + "```" + `

A gate says pass, retry or fail, and what it read. A script that cannot read what it judges does not say pass, so the gate stays closed. While it says retry, the run asks again until ` + "`within`" + ` is over.
None of them changes anything.

Where to put them:

- As a task of a runbook. Those about one host look at each of the task's ` + "`hosts`" + `; for those about the cluster one host is enough: ` + "`run_once = true`" + `.
- In a ` + "`rolling`" + ` block, before what may only be done when all is well. They are asked for each host.
- At the points of the [rolling upgrade](rolling-upgrade.md), in a hook:

` + "```hcl" + `
hook "rolling_upgrade" "before_drain" {
  task "gate" "replicas" { script = "pxrun:postgresql_replicas" }
}
` + "```" + `

To change one, print it into your site: ` + "`pxrun lua show zfs_health > gates/zfs.lua`" + `.

## Databases in guests

The three about databases ask the servers themselves. In most sites those are guests of the cluster and need no entry in the inventory: give them a tag in Proxmox VE, and the script finds
them wherever they are, and runs its command inside through their node. In a [` + "`gate`" + ` block](language.md#scripts-around-tasks-and-nodes) it asks the guests that the block names.

- In virtual machines that takes the QEMU guest agent: installed, and switched on in the guest's options. Systems of the Red Hat family forbid it to run commands until its configuration allows guest-exec.
- In containers it takes nothing.

Servers that are hosts of the site (` + "`host \"db1\"`" + `) in a group are asked by SSH instead.
`

// Markdown is the page about the built-in scripts.
func Markdown() string {
	var b strings.Builder
	b.WriteString(referenceHead)
	for _, s := range Scripts() {
		fmt.Fprintf(&b, "\n## %s\n\n%s\n\n%s\n", s.Name, s.Summary, s.Doc)
		if len(s.Args) > 0 {
			b.WriteString("\n| argument | |\n|---|---|\n")
		}
		for _, arg := range s.Args {
			fmt.Fprintf(&b, "| `%s` | %s |\n", arg.Name, arg.Doc)
		}
	}
	b.WriteString("\n## Modules for your own scripts\n\nWhat the built-in scripts share can be required by every script, under names that begin with `pxrun.`: `require(\"pxrun.members\")`.\n")
	for _, m := range Modules() {
		fmt.Fprintf(&b, "\n### %s\n\n%s\n\n%s\n", m.Name, m.Summary, m.Doc)
	}
	return b.String()
}
