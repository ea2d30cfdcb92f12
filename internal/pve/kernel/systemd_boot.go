package kernel

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
)

// systemdEntry is a file in loader/entries.
type systemdEntry struct {
	entry
	id, sortKey, version string
	// spent says that the file's boot counter has no attempt left.
	spent bool
}

// systemdSelectors are the settings that select an entry, the strongest first. systemd-boot skips a setting that matches
// no entry.
var systemdSelectors = []struct{ key, chooser, fix string }{
	{"oneshot", "systemd-boot's one-time entry (bootctl set-oneshot)", "bootctl set-oneshot ''"},
	{"firmware", "the default entry that systemd-boot keeps in the firmware", "bootctl set-default ''"},
	{"default", "", ""},
}

var bootCounter = lazy.Compile(`\+(\d+)(-\d+)?\.conf$`)

// systemdStart reads loader.conf, the choices that the firmware keeps, and the entries.
func systemdStart(text string) start {
	settings, entries := parseSystemdBoot(text)
	st := start{values: Values{}, menu: lists.Map(entries, func(e systemdEntry) string { return e.kernel })}
	if len(entries) == 0 {
		return st
	}
	for _, selector := range systemdSelectors {
		pattern := settings[selector.key]
		if pattern == "@saved" {
			pattern = settings["saved"]
		}
		if e, found := lists.Find(entries, func(e systemdEntry) bool { return e.matches(pattern) }); found {
			st.chooser, st.fix = selector.chooser, selector.fix
			st.attempt = pattern == "pxrun-*"
			return st.take(e.entry, !strings.Contains(pattern, "*"))
		}
	}
	return st.take(entries[0].entry, false)
}

// parseSystemdBoot returns the entries in the order of the menu.
func parseSystemdBoot(text string) (settings map[string]string, entries []systemdEntry) {
	settings = map[string]string{}
	for line := range strings.Lines(text) {
		key := append(strings.Fields(line), "")[0]
		value := strings.TrimSpace(strings.TrimPrefix(strings.TrimSpace(line), key))
		switch last := len(entries) - 1; {
		case key == "entry":
			entries = append(entries, newSystemdEntry(strings.ToLower(value)))
		case last < 0:
			settings[key] = strings.ToLower(strings.Trim(value, `"`))
		case key == "linux":
			entries[last].kernel = kernelOf(value)
		case key == "options":
			entries[last].arguments += " " + value
		case key == "sort-key":
			entries[last].sortKey = value
		case key == "version":
			entries[last].version = value
		}
	}
	entries = lists.Filter(entries, func(e systemdEntry) bool { return e.kernel != "" && path.Ext(e.id) == ".conf" })
	slices.SortFunc(entries, compareSystemdEntries)
	return settings, entries
}

func newSystemdEntry(file string) systemdEntry {
	e := systemdEntry{id: bootCounter.ReplaceAllString(file, ".conf")}
	if counter := bootCounter.FindStringSubmatch(file); counter != nil {
		e.spent = number(counter[1]) == 0
	}
	if !strings.HasPrefix(file, "proxmox-") {
		e.foreign = "systemd-boot's default entry " + file
	}
	return e
}

func (e systemdEntry) matches(pattern string) bool {
	matches, err := path.Match(pattern, e.id)
	return matches && err == nil
}

// rank puts entries with a sort key first, and spent entries last.
func (e systemdEntry) rank() int {
	switch {
	case e.spent:
		return 2
	case e.sortKey == "":
		return 1
	}
	return 0
}

func compareSystemdEntries(a, b systemdEntry) int {
	order := cmp.Or(a.rank()-b.rank(), strings.Compare(a.sortKey, b.sortKey))
	if a.sortKey != "" {
		order = cmp.Or(order, pve.CompareKernels(b.version, a.version))
	}
	return cmp.Or(order, pve.CompareKernels(b.id, a.id))
}
