package scripts

import (
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// An apply has the paths as they were typed. Its resume, and a timer, have absolute ones.
func TestAScriptRequiresFromOneFolderHoweverItsPathIsWritten(t *testing.T) {
	home := t.TempDir()
	require.NoError(t, os.CopyFS(home, fstest.MapFS{
		"lua/site.hcl": {}, "own/site.hcl": {}, "own/lua/a.lua": {}, "own/gates/lua/a.lua": {}, "shares/site.hcl": {},
	}))
	for _, c := range []struct{ site, script, want string }{
		{"own", "hold.lua", "own/lua"},
		{"own", "gates/hold.lua", "own/lua"},
		{"shares", "hold.lua", "lua"},
		{"lua", "hold.lua", "lua"},
	} {
		t.Chdir(filepath.Join(home, c.site))
		for _, path := range []string{c.script, filepath.Join(home, c.site, c.script)} {
			folder, err := filepath.Abs(folderOf(schema.Path(path)))
			require.NoError(t, err)
			assert.Equal(t, filepath.Join(home, c.want), folder, path)
		}
	}
}
