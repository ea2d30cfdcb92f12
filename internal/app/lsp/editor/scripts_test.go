package editor

import (
	"io/fs"
	"path"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
)

func TestScriptsAndTheirArgumentsAreCompleted(t *testing.T) {
	files := fstest.MapFS{"gates/mine.lua": {}, "gates/mine_test.lua": {}, "gates/notes.txt": {}}
	list := func(dir string) []fs.DirEntry {
		entries, err := files.ReadDir(path.Clean(dir))
		require.NoError(t, err)
		return entries
	}
	const builtIn = "\nscript = \"pxrun:backup_freshness\"\n"
	for body, want := range map[string][]string{
		`script = "g‸"`:                              {"gates/"},
		`script = "gates/‸"`:                         {"gates/mine.lua"},
		`limit = "g‸"`:                               nil,
		builtIn + "args = {\nmax_h‸\n}":              {"max_hours"},
		"args = { max_h‸ }" + builtIn:                {"max_hours"},
		builtIn + "args = { x = max_h‸ }":            nil,
		builtIn + "args = { max_hours = 1, max_h‸ }": nil,
	} {
		src, offset := cut(t, "gate \"g\" {\n"+body+"\n}")
		var labels []string
		for _, item := range append(ScriptFiles(At(src, offset), list), ScriptArguments(src, offset)...) {
			labels = append(labels, item.Label)
		}
		require.Equal(t, want, labels, body)
	}
}
