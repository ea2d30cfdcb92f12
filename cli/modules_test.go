package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/modules/scripts"
	"github.com/stretchr/testify/require"
)

// TestReferenceOfModulesInLuaIsCurrent compares the parts of docs/guides/lua-runbooks.md that are made from something else. Run
// with -update to rewrite them.
func TestReferenceOfModulesInLuaIsCurrent(t *testing.T) {
	path := filepath.Join("..", "docs", "guides", "lua-runbooks.md")
	have, err := os.ReadFile(path)
	require.NoError(t, err)
	example, err := os.ReadFile(filepath.Join("..", "examples", "own-modules", "modules", "tunable.lua"))
	require.NoError(t, err)
	want := string(have)
	for name, part := range map[string]string{
		"example": "```lua\n" + string(example) + "```\n", "declaration": scripts.DeclarationMarkdown(), "change": scripts.ChangeMarkdown(),
	} {
		before, rest, found := strings.Cut(want, "<!-- "+name+" -->\n")
		_, after, closed := strings.Cut(rest, "<!-- end -->\n")
		require.True(t, found && closed, name)
		want = before + "<!-- " + name + " -->\n" + part + "<!-- end -->\n" + after
	}
	if *update {
		require.NoError(t, os.WriteFile(path, []byte(want), 0o644))
		return
	}
	require.Equal(t, want, string(have), "docs/guides/lua-runbooks.md is stale: make generate")
}
