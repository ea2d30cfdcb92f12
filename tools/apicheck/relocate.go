package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// renamed maps the former paths of internal packages with exposed types to their present paths.
var renamed = map[string]string{
	"internal/plan/takeback": "internal/plan/rollbacks",
	"internal/plan/progress": "internal/plan/resume/progress",
	"internal/plan/replay":   "internal/plan/resume/replay",
}

// relocate moves the folders internal/NAME of a release to internal/GROUP/NAME, where the tree now has them. Code
// outside the module cannot name these paths, so a move breaks nothing, but apidiff would take the types for others.
func relocate(tree, now, module string) error {
	folders, err := filepath.Glob(filepath.Join(tree, "internal", "*"))
	if err != nil {
		return err
	}
	var paths []string
	for _, folder := range folders {
		name := filepath.Base(folder)
		found, _ := filepath.Glob(filepath.Join(now, "internal", "*", name)) // the pattern is valid
		if _, err := os.Stat(filepath.Join(now, "internal", name)); err == nil || len(found) != 1 {
			continue
		}
		group := filepath.Base(filepath.Dir(found[0]))
		parent := filepath.Join(tree, "internal", group)
		if err := errors.Join(os.MkdirAll(parent, 0o700), os.Rename(folder, filepath.Join(parent, name))); err != nil {
			return err
		}
		from, to := module+"/internal/"+name, module+"/internal/"+group+"/"+name
		paths = append(paths, from+`"`, to+`"`, from+"/", to+"/")
	}
	for from, to := range renamed {
		if err := os.MkdirAll(filepath.Join(tree, filepath.Dir(to)), 0o700); err != nil {
			return err
		}
		err := os.Rename(filepath.Join(tree, from), filepath.Join(tree, to))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		paths = append(paths, module+"/"+from+`"`, module+"/"+to+`"`)
	}
	imports := strings.NewReplacer(paths...)
	return filepath.WalkDir(tree, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".go" {
			return err
		}
		text, err := fs.ReadFile(os.DirFS(filepath.Dir(path)), filepath.Base(path))
		if err != nil {
			return err
		}
		return os.WriteFile(path, []byte(imports.Replace(string(text))), 0o600) //nolint:gosec // our own temporary tree
	})
}
