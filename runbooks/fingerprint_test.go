package runbooks_test

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/modules/system"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

var fingerprinted = map[string]string{
	"motd.txt":  "hello",
	"other.txt": "unused",
	"site.hcl": `
variable "size" { default = 1 }
variable "spare" { default = 1 }
locals {
  line  = "echo ${var.size} ${env("STAGE", "none")}"
  other = "x"
}
host "web1" {
  address = "192.0.2.1"
  ssh { user = "root" }
}
host "db1" { address = "192.0.2.2" }
runbook "part" {
  hosts = [host.web1]
  task "command" "inner" { run = "echo inner" }
}
runbook "main" {
  hosts = "web*"
  task "command" "say" { run = local.line }
  task "file" "motd" {
    path    = "/etc/motd"
    content = file("motd.txt")
  }
  task "part" "rest" {}
  rolling "each" {
    over = [host.web1]
    task "command" "visit" { run = "true" }
  }
}
runbook "unrelated" {
  hosts = [host.db1]
  task "command" "t" { run = file("other.txt") }
}
schedule "nightly" {
  runbook = runbook.main
  cron    = "0 2 * * *"
}
`,
}

func sourcesAfter(t *testing.T, old, edited string, environ ...string) map[string]string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range fingerprinted {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(strings.Replace(text, old, edited, 1)), 0o600))
	}
	doc, problems := runbooks.Load(t.Context(), []string{dir}, runbooks.Options{Modules: module.NewRegistry(system.All()...), Environ: environ})
	require.False(t, problems.HasErrors(), "%v", problems)
	rb, problems := doc.Runbook("main")
	require.Empty(t, problems)
	return doc.Sources(rb, "salt")
}

func TestSourcesChangeOnlyWithWhatShapesTheRun(t *testing.T) {
	const hook = "hook \"main\" \"between_nodes\" {\n task \"command\" \"more\" { run = \"true\" }\n}\n"
	before := sourcesAfter(t, "", "")
	for name, tt := range map[string]struct{ old, edited, env, want string }{
		"a comment":           {old: `run = local.line }`, edited: "\n# why\n run   = local.line /* so */\n}"},
		"the login":           {old: `"root"`, edited: `"ops"`},
		"the schedule":        {old: "0 2", edited: "0 3"},
		"another runbook":     {old: `"command" "t"`, edited: `"command" "u"`},
		"its file":            {old: "unused", edited: "changed"},
		"another host":        {old: "192.0.2.2", edited: "192.0.2.3"},
		"an unused variable":  {old: `"spare" { default = 1`, edited: `"spare" { default = 2`},
		"an unused local":     {old: `"x"`, edited: `"y"`},
		"another environment": {env: "LANG=C"},
		"a task":              {old: "/etc/motd", edited: "/etc/issue", want: "runbook.main"},
		"a hook":              {old: "schedule ", edited: hook + "schedule ", want: "runbook.main"},
		"a called runbook":    {old: "echo inner", edited: "echo  inner", want: "runbook.part"},
		"a local":             {old: `"echo $`, edited: `"rm $`, want: "local.line"},
		"a variable":          {env: "PXRUN_VAR_size=2", want: "var.size"},
		"the environment":     {env: "STAGE=prod", want: "$STAGE"},
		"a file":              {old: "hello", edited: "bye", want: "motd.txt"},
		"an address":          {old: "192.0.2.1", edited: "192.0.2.9", want: "host.web1"},
		"a matching host":     {old: "schedule ", edited: "host \"web2\" { address = \"192.0.2.7\" }\nschedule ", want: "host.web2, the selection of hosts"},
	} {
		t.Run(name, func(t *testing.T) {
			after := sourcesAfter(t, tt.old, tt.edited, tt.env)
			require.GreaterOrEqual(t, len(after), len(before))
			changed := slices.DeleteFunc(slices.Sorted(maps.Keys(after)), func(part string) bool { return after[part] == before[part] })
			require.Equal(t, tt.want, strings.Join(changed, ", "))
		})
	}
}
