package editor

import (
	"strings"
	"testing"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclsyntax"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/modules"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

// cut takes the cursor, written ‸, out of a text.
func cut(t *testing.T, text string) (src []byte, offset int) {
	t.Helper()
	before, after, found := strings.Cut(text, "‸")
	require.True(t, found, text)
	return []byte(before + after), len(before)
}

func TestPlaces(t *testing.T) {
	runbook := []Written{{"runbook", []string{"all"}}}
	task := append(runbook[:1:1], Written{"task", []string{"gate", "g"}})
	for text, want := range map[string]Place{
		"‸":                                       {Kind: Statement},
		"ho‸":                                     {Kind: Statement, Word: "ho"},
		"host \"a\" {}\ngr‸\nhost \"b\" {}":       {Kind: Statement, Word: "gr"},
		"runbook \"all\" {\n  task \"ga‸":         {Kind: Label, Blocks: runbook, Word: "ga", Head: Written{"task", []string{}}},
		"runbook \"all\" {\n  task \"‸\" \"":      {Kind: Label, Blocks: runbook, Head: Written{"task", []string{}}},
		"runbook \"all\" {\n  task \"gate\" \"x‸": {Kind: Label, Blocks: runbook, Word: "x", Head: Written{"task", []string{"gate"}}},
		"runbook \"all\" {\n  task \"gate\" \"g\" {\n    http = true\n    scr‸\n  }\n}": {Kind: Statement, Blocks: task, Word: "scr", Used: []string{"http"}},
		"runbook \"all\" {\n  task \"gate\" \"g\" {\n    script = \"pxrun:z‸":           {Kind: Value, Blocks: task, Word: "pxrun:z", Attribute: "script", Quoted: true},
		"runbook \"all\" {\n  hosts = [host.a, cluster.lab.no‸":                         {Kind: Value, Blocks: runbook, Word: "cluster.lab.no", Attribute: "hosts"},
		"runbook \"all\" {\n  hosts = ‸":                                                {Kind: Value, Blocks: runbook, Attribute: "hosts"},
		"runbook \"all\" {\n  hosts = \"${var.x‸":                                       {Kind: Value, Blocks: runbook, Word: "var.x", Attribute: "hosts"},
		"runbook \"all\" {\n  hosts = [1]\n}\nhost‸":                                    {Kind: Statement, Word: "host"},
		"# a comment about‸":                                                            {},
		"x = <<EOT\nrunbook \"all\" {\nEOT\nho‸":                                        {Kind: Statement, Word: "ho", Used: []string{"x"}},
		"} ) ]\nho‸": {Kind: Statement, Word: "ho"},
	} {
		src, offset := cut(t, text)
		require.Equal(t, want, At(src, offset), text)
	}
}

const site = `variable "ceph_network" {}
cluster "lab" {
  node "pve1" { address = "192.0.2.11" }
}
host "web1" { address = "198.51.100.71" }
runbook "all" {
  parallel {
    task "command" "announce" { run = "true" }
  }
}`

var builtInLanguage = runbooks.Language(module.NewRegistry(modules.All()...))

func complete(t *testing.T, text string) []string {
	t.Helper()
	file, diags := hclsyntax.ParseConfig([]byte(site), "site.hcl", hcl.InitialPos)
	require.Empty(t, diags)
	src, offset := cut(t, text)
	var labels []string
	for _, item := range Complete(builtInLanguage, NamesIn(map[string]*hcl.File{"site.hcl": file}), At(src, offset)) {
		require.NotEmpty(t, item.Insert, item.Label)
		labels = append(labels, item.Label)
	}
	return labels
}

const vm = "runbook \"all\" {\ntask \"vm\" \"v\" {\n"

func TestCompletion(t *testing.T) {
	const task = "runbook \"all\" {\n  task \"gate\" \"g\" {\n    "
	for text, want := range map[string][]string{
		"ru‸":                                    {"runbook"},
		"cluster \"lab\" {\n  no‸":               {"node"},
		"runbook \"all\" {\n  task \"node_h‸":    {"node_healthy"},
		"runbook \"all\" {\n  task \"rolling_u‸": {"rolling_upgrade"},
		"runbook \"all\" {\n  task \"rolling_upgrade\" \"u\" {\n  reb‸": {"reboot"},
		vm + "dyn‸":                                                       {"dynamic"},
		vm + "dynamic \"di‸":                                              {"disk"},
		vm + "dynamic \"re‸":                                              {"retry"},
		vm + "dynamic \"disk\" {\n‸":                                      {"for_each", "iterator", "labels", "content"},
		vm + "dynamic \"uefi\" {\n‸":                                      {"for_each", "iterator", "content"},
		vm + "dynamic \"disk\" {\nfor_each = di‸":                         nil,
		vm + "dynamic \"disk\" {\nlabels = [disk.‸":                       {"disk.key", "disk.value"},
		vm + "dynamic \"disk\" {\ncontent {\nsto‸":                        {"storage"},
		vm + "dynamic \"disk\" {\niterator = drive\ncontent {\nsize = d‸": {"drive"},
		"hook \"al‸":                                                      {"all"},
		task + "scr‸":                                                     {"script"},
		task + "script = \"x\"\n    scr‸":                                 {},
		task + "script = \"pxrun:z‸":                                      {"pxrun:zfs_health"},
		task + "http = t‸":                                                {"true", "task"},
		task + "on_failure = \"‸":                                         {"stop", "continue", "keep_going", "ignore"},
		task + "hosts = cluster.‸":                                        {"cluster.lab", "cluster.nodes", "cluster.name"},
		task + "hosts = [host.web1, cluster.lab.p‸":                       {"cluster.lab.pve1"},
		task + "args = { net = var.‸":                                     {"var.ceph_network"},
		task + "when = task.‸":                                            {"task.announce"},
		"nonsense \"x\" {\n  ‸":                                           {},
	} {
		require.ElementsMatch(t, want, complete(t, text), text)
	}
}

func TestDeclarationsAreFound(t *testing.T) {
	const files = site + `
locals { size = 3 }
module "sysctl" {}
runbook "one" {
  argument "much" {}
  task "command" "other" { run = "true" }
}`
	file, diags := hclsyntax.ParseConfig([]byte(files), "site.hcl", hcl.InitialPos)
	require.Empty(t, diags)
	names := NamesIn(map[string]*hcl.File{"site.hcl": file})
	names.Places["module.sysctl"] = hcl.Range{Filename: "modules/sysctl.lua"}
	const task = "runbook \"one\" {\n  task \"gate\" \"g\" {\n    "
	for text, want := range map[string]string{
		task + "hosts = [host.we‸b1]":                        `"web1"`,
		task + "hosts = clus‸ter.lab.pve1":                   "",
		task + "hosts = cluster.la‸b.pve1":                   `"lab"`,
		task + "hosts = cluster.lab.pve‸1.address":           `"pve1"`,
		task + "run = \"${cluster.lab.pve1.addr‸ess}\"":      `"pve1"`,
		task + "args = { a = var.ceph_net‸work }":            `"ceph_network"`,
		task + "args = { a = local.si‸ze + arg.much }":       "size",
		task + "args = { a = local.size + arg.mu‸ch }":       `"much"`,
		task + "when = task.ot‸her.changed":                  `"other"`,
		task + "when = task.annou‸nce.changed":               "", // of another runbook
		task + "script = \"gates/repl‸icas.lua\"":            "site/gates/replicas.lua",
		task + "scr‸ipt = \"gates/replicas.lua\"":            "",
		"runbook \"x\" {\n  task \"al‸l\" \"x\" {}\n}":       `"all"`,
		"runbook \"x\" {\n  task \"sys‸ctl\" \"x\" {}\n}":    "modules/sysctl.lua",
		"runbook \"x\" {\n  task \"command\" \"a‸ll\" {}\n}": "",
	} {
		src, offset := cut(t, text)
		at, known := Declaration(names, "site", src, offset)
		require.Equal(t, want != "", known, text)
		if have := string(at.SliceBytes([]byte(files))); have != "" {
			require.Equal(t, want, have, text)
			continue
		}
		require.Equal(t, want, at.Filename, text)
	}
}

func TestWordsAreExplained(t *testing.T) {
	language := runbooks.Language(module.NewRegistry(modules.All()...))
	for text, want := range map[string]string{
		vm + "dyn‸amic \"disk\" {":                                                    "**dynamic**\n\nGenerates a block",
		vm + "dynamic \"di‸sk\" {":                                                    "**disk**\n\nA disk.",
		vm + "dynamic \"disk\" {\ncontent {\nst‸orage":                                "**storage** string",
		vm + "dynamic \"disk\" {\nlabels = [di‸sk.key]":                               "**disk**\n\nThe current element",
		"run‸book \"all\" {}":                                                         "**runbook**\n\nA procedure",
		"runbook \"all\" {\n  task \"ga‸te\" \"g\" {}\n}":                             "**gate**\n\nRun a Lua check",
		"runbook \"all\" {\n  task \"gate\" \"g\" {\n wi‸thin = \"1m\"\n}\n}":         "**within** string, otherwise `5m`\n\nHow long pxrun keeps repeating",
		"runbook \"all\" {\n  task \"gate\" \"g\" {\n script = \"pxrun:zfs_‸health\"": "**zfs_health**\n\nChecks that the host's ZFS pools",
		"runbook \"all\" {\n  task \"gate\" \"g\" {\n script = \"x‸\"":                "",
		"‸": "",
	} {
		src, offset := cut(t, text)
		got := Explain(language, src, offset)
		require.True(t, strings.HasPrefix(got, want) && (want != "" || got == ""), "%s: %s", text, got)
	}
}

func FuzzAt(f *testing.F) {
	f.Add([]byte(site), 30)
	f.Add([]byte("a = \"${b[\"${c}\"]}\" {"), 12)
	language := runbooks.Language(module.NewRegistry())
	f.Fuzz(func(_ *testing.T, src []byte, offset int) {
		Complete(language, Names{}, At(src, offset))
		Explain(language, src, offset)
		Declaration(Names{}, "", src, offset)
	})
}
