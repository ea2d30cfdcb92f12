package checkout

import (
	"path/filepath"
	"slices"
)

// A saved plan may be applied from another checkout (copy) of the site, but only with the same inputs. Its Manifest has
// a fingerprint of each file and value that the plan has read. This file compares them with the present inputs.

// Differences lists the inputs that differ from those of the saved plan, without their values. r is what this process
// has read from its checkout, which lies at the given place. planned is false if it has only loaded the site so far.
func (m *Manifest) Differences(r *Reads, at Place, planned bool) (all []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	seen := map[string]bool{}
	for name, in := range r.inputs {
		var how string
		if in.kind.isFile() {
			name = m.nameOf(at, name)
			how = m.fileDiffers(name, in)
		} else {
			how = m.valueDiffers(name, in, at)
		}
		seen[name] = true
		if how != "" {
			all = append(all, name+" "+how)
		}
	}
	for _, name := range missingInputs(m.Files, seen, planned) {
		all = append(all, name+" was read for the plan but is no longer used")
	}
	for _, name := range missingInputs(m.Values, seen, planned) {
		all = append(all, name+" was set for the plan and is missing now")
	}
	slices.Sort(all)
	return all
}

// missingInputs returns the saved inputs that this process should have read by now, but has not seen.
func missingInputs(saved map[string]Entry, seen map[string]bool, planned bool) (names []string) {
	for name, e := range saved {
		readAtLoad := !e.ReadInPlan // the others are read during planning
		if (planned || readAtLoad) && !seen[name] && !e.Optional {
			names = append(names, name)
		}
	}
	return names
}

// fileDiffers says how a file differs from the saved one, or returns "".
func (m *Manifest) fileDiffers(name string, in input) string {
	switch e, known := m.Files[name]; {
	case !known && in.kind.optional(), m.matches(e.Sum, name, in.content):
		return ""
	case !known:
		return "was not read for the plan"
	case in.content == unreadable:
		return "is missing or cannot be read"
	}
	return "has changed"
}

// valueDiffers is fileDiffers for a value, such as a variable. A value may contain the checkout's own path, so it also
// matches if only that path differs: Entry.SumWithoutPath is the fingerprint without it.
func (m *Manifest) valueDiffers(name string, in input, at Place) string {
	switch e, known := m.Values[name]; {
	case !known && in.kind.optional():
		return ""
	case !known:
		return "was not set for the plan"
	case m.matches(e.Sum, name, in.content), m.matches(e.SumWithoutPath, name, m.withoutCheckoutPath(at.Root, in.content)):
		return ""
	}
	return "has a different value"
}

// nameOf returns the manifest's key for a file of another checkout. It tries the same path relative to the site, the
// same absolute path, and the same path in the home folder.
func (m *Manifest) nameOf(at Place, path string) string {
	names := []string{PathFrom(at.Root, path), PathFrom(m.Root, path)}
	if folderContains(at.Home, path) {
		names = append(names, PathFrom(m.Root, filepath.Join(m.Home, PathFrom(at.Home, path))))
	}
	for _, name := range names {
		if _, known := m.Files[name]; known {
			return name
		}
	}
	return names[0]
}
