package runbooks

import (
	"context"
	"os"
	"slices"
)

// Peek lists the runbooks that files declare, without evaluating anything; isSite is false if they declare nothing at all. Pipes are left
// unread, since they can be read only once.
func Peek(paths []string) (names []string, isSite bool) {
	files := slices.DeleteFunc(slices.Clone(paths), func(path string) bool {
		info, err := os.Stat(path)
		return err != nil || (!info.IsDir() && !info.Mode().IsRegular())
	})
	decls, _ := declare(readSources(context.Background(), files, "", nil).bodies()) // Load reports what is wrong
	return decls.runbooks.order, decls.blocks > 0 || len(files) < len(paths)
}

// IsBuiltIn reports whether pxrun comes with a runbook of this name.
func IsBuiltIn(name string) bool { return slices.Contains(stockNames(), name) }
