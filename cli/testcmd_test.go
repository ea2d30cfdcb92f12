package cli

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/pxrun/pxrun/internal/base/docwidth"
	"github.com/pxrun/pxrun/lua/luatest"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

// TestReferenceOfTestsIsCurrent compares docs/reference/testing.md with the declarations. Run with -update to rewrite it.
func TestReferenceOfTestsIsCurrent(t *testing.T) {
	path := filepath.Join("..", "docs", "reference", "testing.md")
	if *update {
		require.NoError(t, os.WriteFile(path, []byte(docwidth.Fit(luatest.Markdown())), 0o644))
	}
	have, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, docwidth.Fit(luatest.Markdown()), string(have), "docs/reference/testing.md is stale: make generate")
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
