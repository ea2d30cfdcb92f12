package machine

import (
	"cmp"
	"context"
	"slices"
	"strings"
)

func runAptCache(_ context.Context, p *Proc) int {
	opts, args, ok := p.getopt("qno:", "quiet=q", "names-only=n", "option=o", "no-all-versions")
	if !ok {
		return aptError
	}
	if len(args) == 0 {
		return 0
	}
	a := &apt{p: p}
	a.options(opts.all("o"))
	if !p.sourcesReadable(a.dirs) {
		return aptError
	}
	a.index, a.have = p.Machine.readIndex(a.dirs), p.Machine.selection()
	switch args[0] {
	case "policy":
		if len(args) == 1 {
			a.indexes()
		}
		for _, name := range args[1:] {
			a.policy(name)
		}
	case "show":
		return a.showRecords(args[1:], !opts.has("no-all-versions"))
	case "madison":
		for _, name := range args[1:] {
			for _, v := range a.index.versions[name] {
				p.Printf("%10s | %10s | %s %s/%s amd64 Packages\n", name, v.Version, v.from.uri, v.from.suite, v.from.components)
				for _, s := range p.Machine.sources(a.dirs) {
					if v.Security && strings.HasSuffix(s.suite, "-security") {
						p.Printf("%10s | %10s | %s %s/main amd64 Packages\n", name, v.Version, s.uri, s.suite)
					}
				}
			}
		}
	case "search":
		for name := range a.index.versions {
			if strings.Contains(name, args[len(args)-1]) {
				p.Println(name + " - " + name)
			}
		}
	}
	return 0
}

// versionTable returns the versions of a package with the installed one, newest first, and the one that apt would choose.
func (a *apt) versionTable(name string) (list []Package, best string) {
	list = slices.Clone(a.index.versions[name])
	have, installed := a.have[name]
	if installed && !slices.ContainsFunc(list, func(p Package) bool { return p.Version == have.Version }) {
		have.from = source{}
		list = append(list, have)
	}
	slices.SortFunc(list, func(x, y Package) int { return CompareVersions(y.Version, x.Version) })
	return list, a.index.choice(name).Version
}

// showRecords is apt-cache show. It fails only if it finds nothing at all.
func (a *apt) showRecords(words []string, all bool) int {
	found := false
	for _, word := range words {
		name, version, _ := strings.Cut(word, "=")
		list, best := a.versionTable(name)
		if !all {
			version = cmp.Or(version, best)
		}
		for _, v := range list {
			if version != "" && v.Version != version {
				continue
			}
			found = true
			for _, field := range []string{"Package", "Source", "Version", "Installed-Size", "Architecture", "Replaces", "Provides", "Depends", "Conflicts"} {
				if value := (known{Package: v}).field(field); value != "" {
					a.p.Printf("%s: %s\n", field, value)
				}
			}
			a.p.Printf("Description: %s\n\n", cmp.Or(v.Description, v.Name))
		}
	}
	if !found {
		return a.fail("No packages found")
	}
	return 0
}

func (a *apt) policy(name string) {
	list, best := a.versionTable(name)
	if len(list) == 0 {
		return
	}
	p, current := a.p, a.have[name].Version
	p.Printf("%s:\n  Installed: %s\n  Candidate: %s\n  Version table:\n", name, cmp.Or(current, "(none)"), cmp.Or(best, "(none)"))
	for _, v := range list {
		mark := ""
		if v.Version == current {
			mark = "***"
		}
		p.Printf(" %3s %s %d\n", mark, v.Version, a.index.priority(v))
		if s := v.from; s != (source{}) {
			p.Printf("%11d %s %s/%s amd64 Packages\n", a.index.priority(Package{from: s}), s.uri, s.suite, s.components)
		}
		if v.Version == current {
			p.Println("        100 /var/lib/dpkg/status")
		}
	}
}

// runAptConfig is apt-config dump, for what files in apt.conf.d say of single keys: `Key "value";`.
func runAptConfig(_ context.Context, p *Proc) int {
	args := p.Args()
	if len(args) == 0 || args[0] != "dump" {
		return p.quit(aptError, "E: Arguments not in pairs")
	}
	const dir = "/etc/apt/apt.conf.d"
	list, _ := p.Machine.FS.ReadDir(dir) // none is an empty configuration
	for _, entry := range list {
		text, err := p.Machine.FS.ReadFile(dir + "/" + entry.Name)
		if err != nil {
			continue
		}
		for line := range strings.Lines(string(text)) {
			line = strings.TrimSpace(line)
			if key, _, ok := strings.Cut(line, " "); ok && strings.HasSuffix(line, ";") && (len(args) == 1 || strings.EqualFold(key, args[1])) {
				p.Println(line)
			}
		}
	}
	return 0
}

func runAptMark(_ context.Context, p *Proc) int {
	opts, args, ok := p.getopt("qo:", "quiet=q", "option=o")
	if !ok {
		return aptError
	}
	a := &apt{p: p}
	a.options(opts.all("o"))
	if len(args) == 0 || !p.sourcesReadable(a.dirs) {
		return aptError
	}
	m := p.Machine
	switch args[0] {
	case "showhold":
		for _, k := range m.database() {
			if k.want == "hold" {
				p.Println(k.Name)
			}
		}
	case "hold", "unhold":
		for _, name := range args[1:] {
			if _, ok := m.Installed(name); !ok {
				return p.quit(aptError, "E: Can't select installed nor candidate version from package '%s' as it has neither of them", name)
			}
			m.Hold(name, args[0] == "hold")
			if args[0] == "hold" {
				p.Printf("%s set on hold.\n", name)
			} else {
				p.Printf("Canceled hold on %s.\n", name)
			}
		}
	case "auto", "manual":
		for _, name := range args[1:] {
			if _, ok := m.Installed(name); !ok {
				return a.fail("Unable to locate package " + name)
			}
			m.Record(name, func(pkg *Package) { pkg.Auto = args[0] == "auto" })
		}
	case "showmanual", "showauto":
		for _, pkg := range m.InstalledPackages() {
			if pkg.Auto == (args[0] == "showauto") && (len(args) == 1 || slices.Contains(args[1:], pkg.Name)) {
				p.Println(pkg.Name)
			}
		}
	}
	return 0
}
