package scripts_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/modules/scripts"
	"github.com/stretchr/testify/require"
)

// script plans a task of the module lua, and gives the one change that it is.
func script(t *testing.T, target module.Target, src, more string) module.Change {
	t.Helper()
	path := filepath.Join(t.TempDir(), "s.lua")
	require.NoError(t, os.WriteFile(path, []byte(src), 0o600))
	m := labkit.Only(t, scripts.All(), "lua")
	changes, err := m.Plan(t.Context(), target, testkit.Args(t, m, `script = "`+path+`"`+"\n"+more))
	require.NoError(t, err)
	require.Len(t, changes, 1)
	return changes[0]
}

func TestAScriptChangesHosts(t *testing.T) {
	conn := testkit.NewConn(t, "pve1").OnOutput("systemctl restart app", "done\n")
	pve1 := testkit.NewTarget(t, "pve1", conn)
	c := script(t, pve1, `print(self:run("systemctl restart " .. args.unit).stdout)`, `args = { unit = "app" }`)
	require.Equal(t, "run s.lua", c.Summary)
	require.True(t, c.Imperative)
	require.Empty(t, conn.Calls(), "a plan does not run it")
	require.NoError(t, c.Apply(t.Context(), pve1))
	require.Equal(t, []string{"pve1: done"}, pve1.Logs())
	require.True(t, conn.Calls()[0].Mutates)
}

func TestScenarioAnEndlessScriptFailsTheTask(t *testing.T) {
	pve1 := testkit.NewTarget(t, "pve1", testkit.NewConn(t, "pve1"))
	require.ErrorContains(t, script(t, pve1, "while true do end", "").Apply(t.Context(), pve1), "exceeded its limit of")
}

func TestAScriptFailsTheTask(t *testing.T) {
	for src, want := range map[string]string{
		"\nerror('broken')":        "s.lua:2: broken",
		`fail("no balancer")`:      "the script failed: no balancer",
		`retry("not yet")`:         "retry() is only for gates",
		`self:run("false")`:        "s.lua:1:",
		"local x = nil; x.y = 1":   "s.lua:1:",
		`print(secret("unknown"))`: `does not pass the secret "unknown"`,
	} {
		pve1 := testkit.NewTarget(t, "pve1", testkit.NewConn(t, "pve1").On("false", testkit.Reply{Exit: 1}))
		require.ErrorContains(t, script(t, pve1, src, "").Apply(t.Context(), pve1), want, src)
	}
	pve1 := testkit.NewTarget(t, "pve1", testkit.NewConn(t, "pve1"))
	require.NoError(t, script(t, pve1, `pass("all is well")`, "").Apply(t.Context(), pve1))
}

func TestAScriptLeavesAloneWhatTheSelectionLeavesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := labkit.New(t, 2, nil)
		l.Limit = []string{"pve1"}
		c := script(t, l, `self:write("/srv/x", "1") hosts({name = "pve2"})[1]:write("/srv/x", "1")`, "")
		require.ErrorContains(t, c.Apply(t.Context(), l), "--limit pve1,pve2")
		for _, src := range []string{`host("pve2"):run("touch /srv/x")`, `undo.run(host("pve2"), {"true"})`} {
			require.ErrorContains(t, script(t, l, src, "").Apply(t.Context(), l), "--limit pve1,pve2")
		}
		require.NoError(t, script(t, l, `host("pve2"):query("test ! -e /srv/x")`, "").Apply(t.Context(), l))
		require.Equal(t, "1", l.Must("pve1", "cat /srv/x"))
	})
}

// The timeout of the task is the script's, be it longer or shorter than what scripts otherwise may take.
func TestAScriptTakesWhatItsTaskMay(t *testing.T) {
	pve1 := testkit.NewTarget(t, "pve1", testkit.NewConn(t, "pve1"))
	c := script(t, pve1, `while true do pcall(string.rep, "x", 10) end`, "")
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	err := c.Apply(ctx, pve1)
	var failed *lua.Error
	require.ErrorAs(t, err, &failed)
	require.ErrorIs(t, err, context.DeadlineExceeded)
}
