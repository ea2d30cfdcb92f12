package luafile

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestAFileMayUseTheGlobalsOfItsKind(t *testing.T) {
	const test = `test("x", function() end)`
	require.Empty(t, Check("gate.lua", []byte("pass(args.x)")))
	require.Empty(t, Check("gate_test.lua", []byte(test)))
	require.NotEmpty(t, Check("gate.lua", []byte(test)))
	require.True(t, Check("gate.lua", []byte("x = = 2")).HasErrors())
}

func TestModulesOfATestAreBesideOrAboveIt(t *testing.T) {
	site := t.TempDir()
	file, beside, above := filepath.Join(site, "t", "a_test.lua"), filepath.Join(site, "t", "lua"), filepath.Join(site, "lua")
	require.NoError(t, os.MkdirAll(above, 0o700))
	require.Equal(t, above, TestModules(file))
	require.NoError(t, os.MkdirAll(beside, 0o700))
	require.Equal(t, beside, TestModules(file))
}
