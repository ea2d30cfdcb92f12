package testbench

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/luafile"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// Files finds the files that paths mean, each once. Folders whose names begin with a dot are left out.
// Without paths it searches the folder of the first site, or else the current one.
func Files(paths, sites []string) ([]string, error) {
	if len(paths) == 0 {
		paths = []string{"."}
		if len(sites) > 0 {
			paths = []string{folderOf(sites[0])}
		}
	}
	var files []string
	for _, path := range paths {
		info, err := os.Stat(path)
		switch {
		case err != nil:
			return nil, controller.Invalid("%s: no such file or folder", path)
		case !info.IsDir():
			files = append(files, path)
			continue
		}
		err = filepath.WalkDir(path, func(at string, d fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case d.IsDir() && at != path && strings.HasPrefix(d.Name(), "."):
				return filepath.SkipDir
			case !d.IsDir() && input.HasSuffix(d.Name(), luafile.TestSuffix):
				files = append(files, at)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	files = lists.SortedSet(lists.Map(files, filepath.Clean))
	if len(files) == 0 {
		return nil, controller.Invalid(
			"there is no file *%s in %s\nSee docs/reference/testing.md, or create an example in an empty folder: pxrun init --example tested-gate",
			luafile.TestSuffix, strings.Join(paths, ", "))
	}
	return files, nil
}

func folderOf(path string) string {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		return path
	}
	return filepath.Dir(path)
}
