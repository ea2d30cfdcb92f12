package machine

import (
	"fmt"
	"slices"
	"strings"
)

// MarkListsFetched gives the machine package lists for its present sources, as an installation leaves them.
func (m *Machine) MarkListsFetched() {
	_ = m.writeLists(nil, m.sources(nil), nil) // a new machine has space
}

// release is what apt knows of a source of one component from its Release file.
func (s source) release() string {
	origin, label, archive := "Proxmox", "Proxmox Debian Repository", "stable"
	switch s.archive() {
	case "debian":
		origin, label = "Debian", "Debian"
		if strings.HasPrefix(s.suite, "bookworm") {
			archive = "oldstable"
		}
	case "":
		origin, label = hostOf(s.uri), hostOf(s.uri)
	}
	return fmt.Sprintf("o=%s,a=%s,n=%s,l=%s,c=%s,b=amd64", origin, archive, s.suite, label, s.components)
}

// indexes is apt-cache policy without a package. apt knows nothing about a source until its lists are fetched.
func (a *apt) indexes() {
	p, m := a.p, a.p.Machine
	p.Println("Package files:\n 100 /var/lib/dpkg/status\n     release a=now")
	for _, all := range slices.Backward(m.sources(a.dirs)) {
		for _, s := range all.split() {
			switch _, fetched := m.readList(a.dirs, s); {
			case !fetched:
			case s.components == "":
				p.Printf(" 500 %s %s Packages\n     release c=\n", s.uri, strings.TrimPrefix(s.suite, "/"))
			default:
				p.Printf("%4d %s %s/%s amd64 Packages\n", a.index.priority(Package{from: s}), s.uri, s.suite, s.components)
				p.Printf("     release %s\n     origin %s\n", s.release(), hostOf(s.uri))
			}
		}
	}
	p.Println("Pinned packages:")
	for _, have := range m.InstalledPackages() {
		if priority := a.index.priority(Package{Name: have.Name, Version: have.Version}); priority != 100 {
			p.Printf("     %s -> %s with priority %d\n", have.Name, have.Version, priority)
		}
	}
}
