package machine

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"
)

// aptDirs are apt's options Dir::…, by their names in lower case. Nil is the default layout.
type aptDirs map[string]string

// resolve returns the path of an option. A relative one is below the option's parent.
func (d aptDirs) resolve(parent, parentDefault, key, fallback string) string {
	name := cmp.Or(d[parent+"::"+key], fallback)
	if path.IsAbs(name) {
		return path.Clean(name)
	}
	return path.Join("/", cmp.Or(d[parent], parentDefault), name)
}

func (d aptDirs) etc(key, fallback string) string {
	return d.resolve("dir::etc", "/etc/apt", key, fallback)
}

func (d aptDirs) lists() string { return d.resolve("dir::state", "/var/lib/apt", "lists", "lists") }

func (d aptDirs) archives() string {
	return d.resolve("dir::cache", "/var/cache/apt", "archives", "archives") + "/"
}

// split returns one source for each component.
func (s source) split() []source {
	var out []source
	for component := range strings.SplitSeq(s.components, " ") {
		out = append(out, source{s.uri, s.suite, component})
	}
	return out
}

// listName is the file with the list of a source of one component. It holds an index into packages.snapshots, so lists can be
// copied and deleted like real ones.
func (s source) listName() string {
	_, place, _ := strings.Cut(s.uri, ":")
	return strings.ReplaceAll(strings.TrimPrefix(place, "//")+"/dists/"+s.suite+"/"+s.components+"/binary-amd64/Packages", "/", "_")
}

// writeLists stores the lists of sources that have these packages among them.
func (m *Machine) writeLists(d aptDirs, sources []source, content []Package) error {
	m.packages.mu.Lock()
	id := strconv.Itoa(len(m.packages.snapshots))
	m.packages.snapshots = append(m.packages.snapshots, content)
	m.packages.mu.Unlock()
	for _, s := range sources {
		for _, one := range s.split() {
			if err := m.FS.WriteFile(d.lists()+"/"+one.listName(), []byte(id), 0o644); err != nil {
				return fmt.Errorf("write the list of %s: %w", s.uri, err)
			}
		}
	}
	return nil
}

// readList returns what was published when the list of a source of one component was fetched.
func (m *Machine) readList(d aptDirs, s source) ([]Package, bool) {
	text, err := m.FS.ReadFile(d.lists() + "/" + s.listName())
	if err != nil {
		return nil, false
	}
	m.packages.mu.Lock()
	defer m.packages.mu.Unlock()
	id, err := strconv.Atoi(string(text))
	if err != nil || id < 0 || id >= len(m.packages.snapshots) {
		return nil, false
	}
	return m.packages.snapshots[id], true
}

// cleanLists deletes the lists of all other sources.
func (m *Machine) cleanLists(d aptDirs, sources []source) {
	keep := map[string]bool{}
	for _, s := range sources {
		for _, one := range s.split() {
			keep[one.listName()] = true
		}
	}
	entries, _ := m.FS.ReadDir(d.lists()) // a missing folder is clean
	for _, entry := range entries {
		if strings.HasSuffix(entry.Name, "_Packages") && !keep[entry.Name] {
			_ = m.FS.Remove(d.lists() + "/" + entry.Name) // an unused list does no harm
		}
	}
}

// index is what one run of apt knows: the lists of its sources, and the pins.
type index struct {
	m        *Machine
	versions map[string][]Package
	pins     []pin
}

func (m *Machine) readIndex(d aptDirs) *index {
	x := &index{m: m, versions: map[string][]Package{}, pins: m.readPins(d)}
	add := func(p *Package, from source) {
		if !slices.ContainsFunc(x.versions[p.Name], func(o Package) bool { return o.Version == p.Version }) {
			found := *p
			found.from = from
			x.versions[p.Name] = append(x.versions[p.Name], found)
		}
	}
	for _, s := range m.sources(d) {
		archive := cmp.Or(s.archive(), s.uri)
		suite, _, _ := strings.Cut(s.suite, "-")
		for _, one := range s.split() {
			list, _ := m.readList(d, one)
			for i := range list {
				p := &list[i]
				if p.Repo == archive && cmp.Or(p.Suite, suite) == suite && cmp.Or(p.Component, one.components) == one.components {
					add(p, one)
				}
			}
		}
	}
	debian := source{"http://deb.debian.org/debian", m.Debian(), "main"}
	m.packages.mu.Lock()
	defer m.packages.mu.Unlock()
	for _, list := range m.packages.offered {
		for i := range list {
			add(&list[i], debian)
		}
	}
	return x
}

// candidate returns the version that apt would choose, if a list has it.
func (x *index) candidate(name string) (Package, bool) {
	best := x.choice(name)
	return best, best.from != source{}
}

// choice is the newest of the versions with the highest priority, the installed one among them. A negative priority
// rules a version out, and an older one needs 1000.
func (x *index) choice(name string) (best Package) {
	list := x.versions[name]
	have, installed := x.m.Installed(name)
	if installed && !slices.ContainsFunc(list, func(p Package) bool { return p.Version == have.Version }) {
		list = append(slices.Clip(list), Package{Name: name, Version: have.Version})
	}
	highest := 0
	for _, p := range list {
		priority := x.priority(p)
		older := installed && CompareVersions(p.Version, have.Version) < 0
		if priority <= 0 || (older && priority < 1000) {
			continue
		}
		if cmp.Or(priority-highest, CompareVersions(p.Version, best.Version)) > 0 {
			best, highest = p, priority
		}
	}
	return best
}
