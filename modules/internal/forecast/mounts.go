package forecast

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
)

// MountPoints are all that a change does to the mounts of its host.
type MountPoints struct {
	// Freed are no mount points afterwards. Bare become ones where nothing is mounted yet.
	Mounted, Freed, Bare []string
	// Late are those of Mounted that are bare after a boot, until a key is loaded.
	Late []string
	// ReadOnly are all that are known to be read-only afterwards, and Writable the host's other mounts.
	// A change tells both or neither.
	ReadOnly, Writable []string
}

// Home is a home directory that a change creates and fills.
type Home string

// WrittenBelow lists what the changes leave below a directory, which a mount there would hide.
func (e Earlier) WrittenBelow(dir string) (files []string) {
	for c := range e.All() {
		file := c.Path().File
		if home, ok := Value[Home](c); ok {
			file = string(home) + "/"
		}
		if c.Action == module.Delete {
			files = slices.DeleteFunc(files, func(other string) bool { return below(other+"/", file) })
		} else if below(file, dir) {
			files = append(files, file)
		}
	}
	return files
}

// BareAbove is a mount point above a file at which the changes leave nothing mounted; "" if there is none.
func (e Earlier) BareAbove(file string) (bare string) {
	for _, points := range Each[MountPoints](e) {
		for _, point := range points.Bare {
			if below(file, point) {
				bare = point
			}
		}
		carries := func(point string) bool { return below(file, point) && len(point) >= len(bare) }
		if slices.ContainsFunc(points.Mounted, carries) || slices.Contains(points.Freed, bare) {
			bare = ""
		}
	}
	return bare
}

// ReadOnlyAbove is the mount that a file lies on, if the changes are known to leave that read-only.
func (e Earlier) ReadOnlyAbove(file string) (found string) {
	deeper := func(point string) bool { return below(file+"/", point) && len(point) >= len(found) }
	for _, points := range Each[MountPoints](e) {
		told := len(points.ReadOnly)+len(points.Writable) > 0
		if told || slices.Contains(points.Freed, found) || slices.ContainsFunc(points.Mounted, deeper) {
			found = ""
		}
		for _, point := range points.ReadOnly {
			if deeper(point) {
				found = point
			}
		}
		if slices.ContainsFunc(points.Writable, deeper) {
			found = ""
		}
	}
	return found
}

// LateAbove is the new mount that a file lies on, if that is among the Late ones.
func (e Earlier) LateAbove(file string) (late string) {
	for _, points := range Each[MountPoints](e) {
		for _, point := range points.Late {
			if below(file, point) && len(point) > len(late) {
				late = point
			}
		}
	}
	return late
}

// MayMount reports whether a change may mount something at or below a point, or make it an ordinary directory.
func (c Change) MayMount(point string) bool {
	points, known := Value[MountPoints](c)
	if !known {
		return c.Does(Mounts | Opaque)
	}
	within := func(other string) bool { return below(other+"/", point) }
	return slices.Contains(points.Freed, point) || slices.ContainsFunc(points.Mounted, within)
}

func below(file, dir string) bool {
	return dir != "" && strings.HasPrefix(file, strings.TrimSuffix(dir, "/")+"/")
}
