package upgrade

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// If the user has modified a configuration file, an upgrade keeps it, and dpkg puts the package's new version next to
// it, for example as /etc/issue.dpkg-dist. This file finds such files and tells the user. before and after are the host's
// states around the run of dpkg, and their field Offered lists the paths of these new versions.

// reportKeptConfigFiles records and returns the files that a run of dpkg has kept.
func reportKeptConfigFiles(t module.Target, before, after packages.State, r transport.Result) []string {
	host, paths := t.Host().Name, keptConfigFiles(before, after, string(r.Stdout)+"\n"+string(r.Stderr))
	for _, path := range paths {
		t.Record(host, module.KeptFile{Path: path, New: newConfigPath(after, path)})
		t.Warn(host, fmt.Sprintf("%s was modified on this node and is kept; compare it with the package's version in %s", path, newConfigPath(after, path)))
	}
	return paths
}

// keptConfigFiles returns the configuration files that dpkg kept although their package has a new version. They are
// named in dpkg's output, or a new version has appeared next to them.
func keptConfigFiles(before, after packages.State, out string) []string {
	var list []string
	for line := range strings.Lines(out) {
		if path, ok := strings.CutPrefix(strings.TrimSpace(line), "Configuration file '"); ok {
			path, _, _ = strings.Cut(path, "'")
			list = append(list, path)
		}
	}
	for _, path := range after.Offered { // such as /etc/issue.dpkg-dist
		if !slices.Contains(before.Offered, path) {
			list = append(list, path[:strings.LastIndexByte(path, '.')])
		}
	}
	slices.Sort(list)
	return slices.DeleteFunc(slices.Compact(list), func(path string) bool { return newConfigPath(after, path) == "" })
}

// newConfigPath returns the path of the package's version of a kept file, or "". It ignores .dpkg-new files, because
// every configuration file of an unpacked package has one.
func newConfigPath(after packages.State, path string) string {
	for _, suffix := range []string{".dpkg-dist", ".ucf-dist"} {
		if slices.Contains(after.Offered, path+suffix) {
			return path + suffix
		}
	}
	return ""
}
