package depends

import (
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/zclconf/go-cty/cty"
)

// A run that continues after a failure must skip the tasks that use a path of the failed task. If a mount has failed,
// for example, nothing may be written below the mount point. The engine finds those tasks with Paths and NamesPath.

// Paths returns the files and folders that a task creates. The module's traits say which arguments name them. If those
// arguments are not set, the task's label may be the path.
func Paths(m module.Module, label string, args cty.Value) (paths []string) {
	declared := traits.Of(m)
	for _, made := range append([]traits.Ref{declared.Makes}, declared.AlsoMakes...) {
		if made.Thing != traits.Path && made.Thing != traits.Tree {
			continue
		}
		names := argumentValues(args, made.MatchesArgument)
		if len(names) == 0 && made.MatchesArgument(traits.Label) {
			names = []string{label}
		}
		for _, name := range names {
			paths = append(paths, path.Join("/", name))
		}
	}
	return paths
}

// Within reports whether a file is one of some paths, or lies below one.
func Within(file string, paths []string) bool {
	return slices.ContainsFunc(paths, func(p string) bool { return strings.HasPrefix(file+"/", p+"/") })
}

// NamesPath reports whether an argument is within some paths.
func NamesPath(args cty.Value, paths []string) bool {
	return slices.ContainsFunc(argumentValues(args, nil), func(value string) bool { return Within(value, paths) })
}
