package machine

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Publish puts packages into the repositories: apt-get update makes the lists know of them.
func (m *Machine) Publish(list ...Package) {
	m.packages.mu.Lock()
	defer m.packages.mu.Unlock()
	for _, p := range list {
		m.packages.published = slices.DeleteFunc(m.packages.published, func(o Package) bool { return o.Name == p.Name && o.Version == p.Version && o.Suite == p.Suite })
		m.packages.published = append(m.packages.published, p)
	}
}

// Unpublish takes packages out of the repositories: all that match.
func (m *Machine) Unpublish(matches func(Package) bool) {
	m.packages.mu.Lock()
	defer m.packages.mu.Unlock()
	m.packages.published = slices.DeleteFunc(m.packages.published, matches)
}

// Published lists what the repositories have, besides what is always on offer.
func (m *Machine) Published() []Package {
	m.packages.mu.Lock()
	defer m.packages.mu.Unlock()
	return slices.Clone(m.packages.published)
}

// update is apt-get update. A repository that fails leaves its old lists in use.
func (a *apt) update() int {
	m, p := a.p.Machine, a.p
	if a.uris {
		for _, s := range m.sources(a.dirs) {
			for component := range strings.FieldsSeq(s.components) {
				p.Printf("'%s/dists/%s/%s/binary-amd64/Packages.xz' Packages 0\n", s.uri, s.suite, component)
			}
		}
		return 0
	}
	f := m.AptFaults()
	lists := a.dirs.lists()
	before, err := m.FS.Stat(lists)
	if err != nil {
		return a.fail("List directory " + lists + "/partial is missing. - Acquire (2: No such file or directory)")
	}
	if f.ListsLocked && lists == aptDirs(nil).lists() {
		return p.quit(aptError, "E: Could not get lock /var/lib/apt/lists/lock. It is held by process %d (%s)\nN: Be aware that removing the lock file is not a solution and may break your system.\nE: Unable to lock directory /var/lib/apt/lists/", f.LockedPID, cmp.Or(f.LockedBy, "apt-get"))
	}
	if m.Sleep(a.ctx, 2*time.Second) != nil {
		return aptError
	}
	if err := m.atPhase(a.ctx, "apt:update", ""); err != nil {
		if a.ctx.Err() == nil {
			fmt.Fprintf(p.Stderr, "E: %v\n", err)
		}
		return aptError
	}
	failures, refused := a.fetchLists(f)
	_ = m.FS.Chtimes(lists, before.ModTime, before.ModTime) // only a complete update makes them fresh
	if !a.silent {
		p.Println("Reading package lists...")
	}
	for _, text := range failures {
		if a.strict {
			text = "E" + text[1:]
		}
		fmt.Fprintln(p.Stderr, text)
	}
	switch {
	case refused:
		return aptError
	case len(failures) > 0 && a.strict:
		return a.fail("Some index files failed to download. They have been ignored, or old ones used instead.")
	case len(failures) > 0:
		return p.quit(0, "W: Some index files failed to download. They have been ignored, or old ones used instead.")
	}
	now := m.Now()
	_ = p.view.Chtimes(lists, now, now) // as renaming the downloaded lists does
	return 0
}

// fetchLists asks each repository, and lets the lists know what those that answered have.
func (a *apt) fetchLists(f AptFaults) (failures []string, refused bool) {
	m, p := a.p.Machine, a.p
	var good []source
	sources := m.sources(a.dirs)
	self, _ := m.Installed("apt")
	for i, s := range sources {
		word, note := "Hit", ""
		switch {
		case f.away(s.uri):
			word = "Ign"
			failures = append(failures, fmt.Sprintf("W: Failed to fetch %s/dists/%s/InRelease  Temporary failure resolving '%s'", s.uri, s.suite, hostOf(s.uri)))
		case f.unauthorized(s.uri):
			word, note = "Err", "\n  401  Unauthorized [IP: 192.0.2.80 443]"
			failures = append(failures, fmt.Sprintf("E: Failed to fetch %s/dists/%s/InRelease  401  Unauthorized [IP: 192.0.2.80 443]\nE: The repository '%s %s InRelease' is not signed.\nN: Updating from such a repository can't be done securely, and is therefore disabled by default.\nN: See apt-secure(8) manpage for repository creation and user configuration details.", s.uri, s.suite, s.uri, s.suite))
			refused = true
		case slices.Contains(f.Abandoned, s.uri) && s.suite != "bookworm":
			word, note, refused = "Err", "\n  404  Not Found", true
			failures = append(failures, fmt.Sprintf("E: The repository '%s %s Release' does not have a Release file.", s.uri, s.suite))
		case slices.Contains(f.Abandoned, s.uri) && self.is("apt (>= 3)"):
			word, note, refused = "Err", "\n  Sub-process /usr/bin/sqv returned an error code (1)", true
			failures = append(failures, fmt.Sprintf("E: The repository '%s %s InRelease' is not signed.", s.uri, s.suite))
		default:
			if good = append(good, s); s.archive() == "" {
				m.NotTried("the apt repository " + uriLogin.ReplaceAllString(s.uri, "://") + " and its signature")
			}
		}
		if !a.silent {
			p.Printf("%s:%d %s %s InRelease%s\n", word, i+1, s.uri, s.suite, note)
		}
	}
	published := m.Published()
	for _, pkg := range published {
		if pkg.Repo == "" {
			m.Offer(pkg)
		}
	}
	if err := m.writeLists(a.dirs, good, published); err != nil {
		return append(failures, "E: Write error - write (28: "+Reason(err)+")"), true
	}
	if len(failures) == 0 && !a.keepLists {
		m.cleanLists(a.dirs, sources)
	}
	return failures, refused
}
