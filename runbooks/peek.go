package runbooks

import (
	"context"
	"os"
	"slices"
)

// Peek lists the runbooks that files declare, without evaluating anything. The command line uses it to tell runbook names
// from paths. isSite says that the files declare something, or may do so: pipes, which can be read only once, and missing
// paths are left to Load.
func Peek(paths []string) (names []string, isSite bool) {
	files := slices.DeleteFunc(slices.Clone(paths), func(path string) bool {
		info, err := os.Stat(path)
		return err != nil || (!info.IsDir() && !info.Mode().IsRegular())
	})
	bodies := readSavedSources(context.Background(), files).bodies()
	decls, _ := declare(bodies) // indexes the top-level blocks; Load reports what is wrong
	skippedSome := len(files) < len(paths)
	return decls.runbooks.order, decls.blocks > 0 || skippedSome
}

// readSavedSources parses files as they are on disk, relative to the working directory.
func readSavedSources(ctx context.Context, paths []string) *sources {
	const baseDir = ""
	var unsavedEdits map[string][]byte
	return readSources(ctx, paths, baseDir, unsavedEdits)
}

// IsBuiltIn reports whether pxrun comes with a runbook of this name.
func IsBuiltIn(name string) bool { return slices.Contains(stockNames(), name) }
