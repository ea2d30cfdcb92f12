package machine

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/internal/lists"
)

// An archive is this line, a line with name and version, and in one that dpkg-deb has built the configuration files as JSON.
const archiveMagic = "!<arch>\n"

// runDpkgDeb builds an archive of an installed package. Its programs and scripts are Go, so the machine remembers them.
func runDpkgDeb(_ context.Context, p *Proc) int {
	opts, args, ok := p.getopt("bfZ:z:", "build=b", "field=f", "nocheck")
	if ok && opts.has("f") && len(args) > 0 && slices.Equal(args[1:], []string{"Package", "Version"}) {
		return p.printArchiveFields(args[0])
	}
	if !ok || !opts.has("b") || len(args) != 2 {
		return p.Fail(2, "all but --build DIRECTORY ARCHIVE is not simulated")
	}
	control, err := p.view.ReadFile(args[0] + "/DEBIAN/control")
	if err != nil {
		return p.Fail(2, "error: failed to open package info file '%s/DEBIAN/control' for reading: %s", args[0], Reason(err))
	}
	fields := map[string]string{}
	for line := range strings.Lines(string(control)) {
		key, value, _ := strings.Cut(line, ":")
		fields[key] = strings.TrimSpace(value)
	}
	pkg, installed := p.Machine.Installed(fields["Package"])
	if !installed || pkg.Version != fields["Version"] {
		return p.Fail(2, "building a version that is not installed is not simulated")
	}
	conffiles := map[string]string{}
	list, _ := p.view.ReadFile(args[0] + "/DEBIAN/conffiles") // most have none
	for path := range strings.FieldsSeq(string(list)) {
		if text, err := p.view.ReadFile(args[0] + path); err == nil {
			conffiles[path] = string(text)
		}
	}
	body, _ := json.Marshal(conffiles) //nolint:errchkjson // only strings
	title := pkg.Name + " " + pkg.Version
	if err := p.view.WriteFile(args[1], fmt.Appendf(nil, "%s%s\n%s", archiveMagic, title, body), 0o644); err != nil {
		return p.Fail(2, "error: unable to create '%s': %s", args[1], Reason(err))
	}
	p.Machine.packages.built.Store(title, pkg)
	p.Printf("dpkg-deb: building package '%s' in '%s'.\n", pkg.Name, args[1])
	return 0
}

func (p *Proc) printArchiveFields(file string) int {
	pkg, valid := p.readArchive(file)
	switch {
	case strings.HasPrefix(pkg.Name, "debian-binary"):
		return p.Fail(2, "reading an archive from outside the lab is not simulated")
	case !valid:
		return p.Fail(2, "error: '%s' is not a Debian format archive", file)
	}
	p.Printf("Package: %s\nVersion: %s\n", pkg.Name, pkg.Version)
	return 0
}

// readArchive returns the package in a file.
func (p *Proc) readArchive(file string) (Package, bool) {
	text, _ := p.view.ReadFile(file) // then it lacks the first line
	rest, valid := strings.CutPrefix(string(text), archiveMagic)
	title, body, _ := strings.Cut(rest, "\n")
	name, version, named := strings.Cut(title, " ")
	pkg, published := lists.Find(p.Machine.Published(), func(o Package) bool { return o.Name == name && o.Version == version })
	if !published {
		have, _ := p.Machine.Installed(name)
		pkg = Package{Arch: have.Arch, OnInstall: have.OnInstall}
		if built, known := p.Machine.packages.built.Load(title); known {
			pkg, _ = built.(Package)
		}
		pkg.Files = maps.Clone(pkg.Files)
		maps.DeleteFunc(pkg.Files, func(path, _ string) bool { return strings.HasPrefix(path, "/etc/") })
	}
	pkg.Name, pkg.Version, pkg.Origin, pkg.from = name, version, "local-deb", source{uri: file}
	pkg.Depends = append([]string{}, pkg.Depends...) // none are inherited
	if body != "" {
		pkg.Conffiles = nil
		valid = valid && json.Unmarshal([]byte(body), &pkg.Conffiles) == nil
	}
	return pkg, valid && named
}

func (p Package) isLocal() bool { return strings.HasSuffix(p.from.uri, ".deb") }

// addArchives makes the files among the words of apt-get install known, and replaces each by NAME=VERSION.
func (a *apt) addArchives(words []string) int {
	for i, word := range words {
		if !strings.Contains(word, "/") || !strings.HasSuffix(word, ".deb") {
			continue
		}
		if _, err := a.p.view.Stat(word); err != nil {
			return a.fail("Unsupported file " + word + " given on commandline")
		}
		pkg, ok := a.p.readArchive(word)
		if !ok {
			return a.fail("Invalid archive signature\nE: Could not read meta data from " + word)
		}
		pkg.excluded = excludedPaths(a.dpkg)
		a.index.versions[pkg.Name] = slices.Insert(a.index.versions[pkg.Name], 0, pkg)
		words[i] = pkg.Name + "=" + pkg.Version
	}
	return 0
}

func excludedPaths(options []string) (paths []string) {
	for _, option := range options {
		if path, ok := strings.CutPrefix(option, "--path-exclude="); ok {
			paths = append(paths, path)
		}
	}
	return paths
}

// dpkgUnpack is dpkg --unpack. Like every action that writes, it takes in the journal of a dpkg that was killed.
func (p *Proc) dpkgUnpack(files []string) int {
	m := p.Machine
	if holder, pid, ok := m.lockPackages(p); !ok {
		return p.quit(2, "dpkg: error: dpkg frontend lock was locked by %s process with pid %d", holder, pid)
	}
	defer m.unlockPackages(p)
	for _, k := range m.database() {
		if k.status == "half-configured" {
			m.setUnready(k.Name, k.status)
		}
	}
	m.SetInterrupted(false)
	for _, file := range files {
		pkg, ok := p.readArchive(file)
		if !ok {
			return p.quit(1, "dpkg-deb: error: '%s' is not a Debian format archive", file)
		}
		pkg.excluded = excludedPaths(p.Args())
		have, installed := m.Installed(pkg.Name)
		m.unpack(pkgChange{to: pkg, from: have, upgrade: installed})
	}
	return 0
}

// dpkgSetSelections takes only empty input.
func (p *Proc) dpkgSetSelections() int {
	if n, _ := p.Stdin.Read(make([]byte, 1)); n > 0 {
		return p.Fail(2, "selections are not simulated")
	}
	return p.dpkgUnpack(nil)
}
