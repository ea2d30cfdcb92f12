package cli

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/lua/luatest"
	"github.com/pxrun/pxrun/modules"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

// TestReferenceOfTestsIsCurrent compares docs/testing.md with the declarations. Run with -update to rewrite it.
func TestReferenceOfTestsIsCurrent(t *testing.T) {
	path := filepath.Join("..", "docs", "testing.md")
	if *update {
		require.NoError(t, os.WriteFile(path, []byte(luatest.Markdown()), 0o644))
	}
	have, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, luatest.Markdown(), string(have), "docs/testing.md is stale: make generate")
}

func TestGuestsOfTestsAreReadAsPeopleWriteThem(t *testing.T) {
	for _, c := range []struct {
		guest map[string]any
		want  string
	}{
		{map[string]any{"id": 100.0}, "a guest needs its id and node"},
		{map[string]any{"id": 5.0, "node": "pve1"}, "the ID must be 100 or more"},
		{map[string]any{"id": 100.0, "node": "pve1", "disk": "shared"}, "disk=shared: use the form storage:GiB"},
		{map[string]any{"id": 100.0, "node": "pve1", "ha": 3.0}, "ha must be true or a table"},
	} {
		_, err := testGuest(c.guest)
		require.ErrorContains(t, err, c.want)
	}
	g, err := testGuest(map[string]any{
		"id": 1000000.0, "node": "pve2", "type": "lxc", "tags": []any{"a", "b"}, "disk": []any{"shared:8", "shared:9"}, "running": false, "ha": map[string]any{"group": "g"},
	})
	require.NoError(t, err)
	require.Equal(t, "pve2", g.Node)
	require.Equal(t, 1000000, g.Spec.ID)
	require.False(t, g.Spec.Running)
	require.Equal(t, []string{"a", "b"}, g.Spec.Tags)
	require.Len(t, g.Spec.Disks, 2)
	require.Equal(t, map[string]string{"state": "started", "group": "g"}, g.HA)
}

// TestTestsLeaveNothingBehind ends tests in every way: well, with a failure, at their deadline while a command hangs.
func TestTestsLeaveNothingBehind(t *testing.T) {
	before := goleak.IgnoreCurrent()
	temporary, file := t.TempDir(), filepath.Join(t.TempDir(), "ends_test.lua")
	t.Setenv("TMPDIR", temporary)
	require.NoError(t, os.WriteFile(file, []byte(`
		test("well", function() expect.equal(lab {nodes = 1}:host("pve1"):run("hostname").stdout, "pve1") end)
		test("badly", function() lab {nodes = 1} error("no") end)
		test("at the deadline", function()
			local c = lab {nodes = 1}
			c:fault("hang", {host = "pve1", match = "^logger"})
			c:task("command", {run = "logger hello"})
		end)`), 0o600))
	s, out, errs := quietStreams(t)
	require.Equal(t, exitFailed, Main([]string{"test", file, "--timeout", "5s"}, s), errs)
	require.Contains(t, out.String(), "2 of 3 tests failed")
	require.Contains(t, out.String(), "time limit of 5s")
	left, err := os.ReadDir(temporary)
	require.NoError(t, err)
	require.Empty(t, left)
	goleak.VerifyNone(t, before)
}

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
		"cannot be written into a task":             {Module: "file", Args: map[string]any{"path": &lua.Function{}}},
	} {
		_, err := taskFile(doc, task, place)
		require.ErrorContains(t, err, want)
	}
}
