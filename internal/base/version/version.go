// Package version derives pxrun's version from what the linker and the Go tool wrote into the binary.
package version

import (
	"cmp"
	"runtime/debug"
	"strings"
	"time"

	"golang.org/x/mod/module"
	"golang.org/x/mod/semver"
)

// Development is the version of a build that knows neither tag nor commit.
const Development = "development"

// Info identifies a build.
type Info struct {
	Version  string `json:"version"`
	Revision string `json:"revision,omitempty"`
	Modified bool   `json:"modified,omitempty"`
	Time     string `json:"time,omitempty"` // of the commit
	// Release is what required_version is compared with; "" for a commit without a tag.
	Release string `json:"-"`
}

// Of prefers the version given to the linker to the module's, which is a tag or is made from a commit. build may be nil.
func Of(linked string, build *debug.BuildInfo) Info {
	build = cmp.Or(build, &debug.BuildInfo{})
	i := Info{Version: Development}
	switch v := build.Main.Version; {
	case module.IsPseudoVersion(v):
		i.Version = v[1:]
		i.Revision, _ = module.PseudoVersionRev(v) // fails only for other versions
		if at, err := module.PseudoVersionTime(v); err == nil {
			i.Time = at.Format(time.RFC3339)
		}
	case semver.IsValid(v):
		i.Version, i.Release = v[1:], v[1:]
	}
	if semver.IsValid(linked) {
		linked = strings.TrimPrefix(linked, "v")
	}
	i.Version, i.Release = cmp.Or(linked, i.Version), cmp.Or(linked, i.Release)
	for _, s := range build.Settings {
		switch s.Key {
		case "vcs.revision":
			i.Revision = s.Value[:min(len(s.Value), 12)]
		case "vcs.modified":
			i.Modified = s.Value == "true"
		case "vcs.time":
			i.Time = s.Value
		}
	}
	return i
}

// String is the version, with the commit unless the version names it.
func (i Info) String() string {
	switch {
	case strings.Contains(i.Version, i.Revision):
		return i.Version
	case i.Modified:
		return i.Version + " (" + i.Revision + ", modified)"
	default:
		return i.Version + " (" + i.Revision + ")"
	}
}
