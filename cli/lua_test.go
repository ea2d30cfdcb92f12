package cli

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/base/docwidth"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/runbooks/stock"
	"github.com/stretchr/testify/require"
)

// TestReferenceOfLuaIsCurrent compares docs/reference/lua.md with the declarations. Run with -update to rewrite it.
func TestReferenceOfLuaIsCurrent(t *testing.T) {
	want := docwidth.Fit(lua.Declare(lua.Environment{}).Markdown())
	path := filepath.Join("..", "docs", "reference", "lua.md")
	if *update {
		require.NoError(t, os.WriteFile(path, []byte(want), 0o644))
	}
	have, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, want, string(have), "docs/reference/lua.md is stale: make generate")
}

func TestReferenceOfLuaNamesEveryFunctionParameterAndField(t *testing.T) {
	api := lua.Declare(lua.Environment{})
	page, funcs := api.Markdown(), api.Funcs
	for _, c := range api.Classes {
		for _, f := range c.Methods {
			f.Name = c.Name + ":" + f.Name
			funcs = append(funcs, f)
		}
	}
	for _, f := range funcs {
		_, section, found := strings.Cut(page, "\n### "+f.Name+"\n")
		require.True(t, found, f.Name)
		section, _, _ = strings.Cut(section, "\n#")
		require.Contains(t, section, f.Doc)
		require.Contains(t, page, f.Errors, f.Name)
		for _, p := range f.Params {
			require.Contains(t, section, p.Name, f.Name)
		}
		for _, p := range slices.Concat(f.Params, f.Returns) {
			for _, field := range p.Fields {
				require.Contains(t, page, "`"+field.Name+"` (", f.Name)
			}
		}
	}
}

func TestTypesNameEveryFunction(t *testing.T) {
	s, out, errs := quietStreams(t)
	require.Equal(t, exitOK, Main([]string{"lua", "types"}, s), errs.String())
	api := lua.Declare(lua.Environment{})
	for _, f := range api.Funcs {
		require.Contains(t, out.String(), "\nfunction "+f.Name+"(")
	}
	for _, c := range api.Classes {
		for _, f := range c.Methods {
			require.Contains(t, out.String(), "\nfunction "+c.Name+":"+f.Name+"(")
		}
	}
	_, problems := lua.New(nil).Compile("pxrun.d.lua", out.Bytes())
	require.Empty(t, problems, "it is Lua")
	require.Contains(t, out.String(), "---@return host[] hosts")
	require.Contains(t, out.String(), "---@field args? table<string, module.args> The module's arguments, by name.")
}

// TestReferenceOfScriptsIsCurrent compares docs/reference/scripts.md with the heads of the built-in scripts. Run with -update to rewrite it.
func TestReferenceOfScriptsIsCurrent(t *testing.T) {
	path := filepath.Join("..", "docs", "reference", "scripts.md")
	if *update {
		require.NoError(t, os.WriteFile(path, []byte(docwidth.Fit(stock.Markdown())), 0o644))
	}
	have, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, docwidth.Fit(stock.Markdown()), string(have), "docs/reference/scripts.md is stale: make generate")
}

// TestDocumentedRunbookRuns runs the first runbook of the page against a lab.
func TestDocumentedRunbookRuns(t *testing.T) {
	blocks := fenced(t, "../docs/guides/lua-runbooks.md", "lua")
	require.NotEmpty(t, blocks)
	folder := t.TempDir()
	script, site := filepath.Join(folder, "restart.lua"), filepath.Join(folder, "site.hcl")
	require.NoError(t, os.WriteFile(script, []byte(blocks[0]), 0o600))
	require.NoError(t, os.WriteFile(site, []byte("host \"web1\" { address = \"198.51.100.71\" }\ngroup \"web\" { hosts = [host.web1] }\n"), 0o600))
	s, out, errs := quietStreams(t)
	require.Equal(t, exitOK, Main([]string{"run", script, "-i", site, "--lab", "--check"}, s), "%s%s", out, errs)
}
