package testbench

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/lua/luatest"
	"github.com/pxrun/pxrun/modules"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

func TestATaskIsWrittenAsItsModuleReadsIt(t *testing.T) {
	doc := &runbooks.Document{Modules: module.NewRegistry(modules.All()...), Site: &inventory.Site{Clusters: []*inventory.Cluster{{Name: "lab"}}, Hosts: []inventory.Host{{Name: "pve1"}}}}
	place := func(path string) string { return "/tests/" + path }
	text, err := taskFile(doc, luatest.Task{Module: "ceph_init", Args: map[string]any{
		"network": "10.0.3.0/24", "pool": []any{map[string]any{"name": "vm", "size": 3.0}, map[string]any{"name": "db"}}, "mons": map[string]any{},
	}}, place)
	require.NoError(t, err)
	require.Equal(t, `runbook "task_of_a_test" {
  cluster = cluster.lab
  task "ceph_init" "it" {
    mons    = []
    network = "10.0.3.0/24"
    pool "vm" {
      size = 3
    }
    pool "db" {
    }
  }
}
`, string(text))
	text, err = taskFile(doc, luatest.Task{Module: "gate", Hosts: []string{"pve1"}, Args: map[string]any{"script": "g.lua", "args": map[string]any{"a": "${b}"}}}, place)
	require.NoError(t, err)
	require.Contains(t, string(text), `hosts = ["pve1"]`)
	require.Contains(t, string(text), `script = "/tests/g.lua"`)
	require.Contains(t, string(text), `a = "$${b}"`)
	for want, task := range map[string]luatest.Task{
		`invalid module name "x y"`:                 {Module: "x y"},
		`the site has no host "pve9"`:               {Module: "file", Hosts: []string{"pve9"}},
		`invalid argument name "a\nb"`:              {Module: "file", Args: map[string]any{"a\nb": 1.0}},
		"pool must be a table, or a list of tables": {Module: "ceph_init", Args: map[string]any{"pool": "vm"}},
		"cannot be used as a task argument":         {Module: "file", Args: map[string]any{"path": &lua.Function{}}},
	} {
		_, err := taskFile(doc, task, place)
		require.ErrorContains(t, err, want)
	}
}
