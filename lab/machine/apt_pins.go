package machine

import (
	"path"
	"slices"
	"strconv"
	"strings"
)

// pin is a stanza of apt_preferences(5).
type pin struct {
	names      []string
	kind, what string // "version", "8.*"
	priority   int
}

// readPins returns the pins in the order in which they count: those that name packages come first.
func (m *Machine) readPins(d aptDirs) []pin {
	files, parts := []string{d.etc("preferences", "preferences")}, d.etc("preferencesparts", "preferences.d")
	entries, _ := m.FS.ReadDir(parts) // the folder is optional
	for _, entry := range entries {
		if ext := path.Ext(entry.Name); ext == "" || ext == ".pref" {
			files = append(files, parts+"/"+entry.Name)
		}
	}
	var specific, general []pin
	for _, name := range files {
		text, _ := m.FS.ReadFile(name) // so is each file
		for stanza := range strings.SplitSeq(string(text), "\n\n") {
			f := stanzaFields(stanza)
			priority, err := strconv.Atoi(strings.Join(f["pin-priority"], ""))
			if err != nil || len(f["pin"]) < 2 {
				continue
			}
			p := pin{f["package"], f["pin"][0], strings.Trim(strings.Join(f["pin"][1:], ""), `"`), priority}
			if slices.Equal(p.names, []string{"*"}) {
				general = append(general, p)
			} else {
				specific = append(specific, p)
			}
		}
	}
	return append(specific, general...)
}

func (n pin) applies(p Package) bool {
	named := func(name string) bool { return matches(strings.TrimSuffix(name, ":any"), p.Name) }
	switch {
	case !slices.ContainsFunc(n.names, named):
		return false
	case n.kind == "version":
		return matches(n.what, p.Version)
	case p.from == source{}:
		return false
	case n.kind == "origin":
		return n.what == hostOf(p.from.uri)
	}
	fields := strings.Split(p.from.release(), ",")
	for want := range strings.SplitSeq(n.what, ",") {
		if !slices.ContainsFunc(fields, func(f string) bool { return matches(want, f) || matches("[an]="+want, f) }) {
			return false
		}
	}
	return true
}

// priority is that of a version. One without a source is the installed one.
func (x *index) priority(p Package) int {
	for _, n := range x.pins {
		if n.applies(p) {
			return n.priority
		}
	}
	if p.from == (source{}) {
		return 100
	}
	return 500
}
