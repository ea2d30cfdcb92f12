package machine

import (
	"cmp"
	"context"
	"crypto/md5" //nolint:gosec // as dpkg
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/internal/lists"
)

// packagePrograms are dpkg, apt and their relatives.
func packagePrograms() map[string]Program {
	return map[string]Program{
		"/usr/lib/apt/apt-helper": runAptHelper, "gpg": runGPG,
		"dpkg-query": runDpkgQuery, "dpkg": runDpkg, "apt-get": runAptGet, "apt": runAptGet, "apt-cache": runAptCache, "apt-mark": runAptMark, "apt-config": runAptConfig,
		"dpkg-deb": runDpkgDeb, "dpkg-reconfigure": Omitted, "debconf-set-selections": Omitted,
	}
}

// known is a package of the dpkg database with its state.
type known struct {
	Package
	status string // "installed" or "config-files"
	want   string // "install", "hold", "deinstall"
}

// database lists what dpkg knows, by name.
func (m *Machine) database() []known {
	s := &m.packages
	s.mu.Lock()
	defer s.mu.Unlock()
	list := make([]known, 0, len(s.installed)+len(s.residual))
	for _, name := range slices.Sorted(maps.Keys(s.installed)) { // names are quicker to sort than packages
		p := s.installed[name]
		want := "install"
		if s.held[p.Name] {
			want = "hold"
		}
		status := "installed"
		if s.faults.Interrupted && slices.Contains(s.faults.Broken, p.Name) {
			status = "half-configured"
		}
		if state := s.unready[p.Name]; state != "" {
			status = state
		}
		list = append(list, known{p, status, want})
	}
	for _, p := range s.residual {
		list = append(list, known{p, "config-files", "deinstall"})
	}
	slices.SortFunc(list, func(a, b known) int { return strings.Compare(a.Name, b.Name) })
	return list
}

func (k known) abbreviation() string {
	want := map[string]string{"install": "i", "hold": "h", "deinstall": "r"}[k.want]
	return want + map[string]string{"installed": "i ", "config-files": "c ", "half-configured": "F ", "unpacked": "U ", "half-installed": "H "}[k.status]
}

// sourceOf names the source package of a binary package that has another name; else "".
func sourceOf(name string) string {
	if source := kernelSource(name); source != "" {
		return source
	}
	if strings.HasPrefix(name, "ceph-") {
		return "ceph"
	}
	return map[string]string{
		"libc6": "glibc", "libpve-cluster-perl": "pve-cluster", "zfsutils-linux": "zfs-linux",
		"openssh-client": "openssh", "openssh-server": "openssh", "systemd-boot": "systemd", "systemd-cryptsetup": "systemd",
	}[name]
}

// field fills one ${…} of dpkg-query's format.
func (k known) field(name string) string {
	name, width, _ := strings.Cut(name, ";")
	if width != "" {
		return fmt.Sprintf("%"+strings.TrimLeft(width, "+")+"s", k.field(name))
	}
	switch name {
	case "Package", "binary:Package":
		return k.Name
	case "source:Package":
		return cmp.Or(sourceOf(k.Name), k.Name)
	case "Source":
		return sourceOf(k.Name)
	case "Version", "source:Version":
		return k.Version
	case "Architecture":
		return k.arch()
	case "Status":
		return k.want + " ok " + k.status
	case "db:Status-Status":
		return k.status
	case "db:Status-Want":
		return k.want
	case "db:Status-Eflag":
		return "ok"
	case "db:Status-Abbrev":
		return k.abbreviation()
	case "Depends":
		return strings.Join(k.Depends, ", ")
	case "Conflicts":
		return strings.Join(k.Conflicts, ", ")
	case "Replaces":
		return strings.Join(k.Replaces, ", ")
	case "Provides":
		return strings.Join(k.Provides, ", ")
	case "Conffiles":
		var lines []string
		for _, path := range slices.Sorted(maps.Keys(k.Conffiles)) {
			lines = append(lines, fmt.Sprintf(" %s %x", path, md5.Sum([]byte(k.Conffiles[path])))) //nolint:gosec // as dpkg
		}
		return strings.Join(lines, "\n")
	case "Section":
		return k.Section
	case "Installed-Size":
		return fmt.Sprint(k.Size / 1024)
	case "binary:Summary", "Description":
		return k.Description
	case "Maintainer":
		return "Debian"
	case "Priority":
		return "optional"
	}
	return ""
}

func (k known) format(spec string) string {
	var b strings.Builder
	for {
		before, rest, ok := strings.Cut(spec, "${")
		text, _ := echoEscapes(before)
		b.WriteString(text)
		if !ok {
			return b.String()
		}
		name, after, closed := strings.Cut(rest, "}")
		if !closed {
			return b.String()
		}
		b.WriteString(k.field(name))
		spec = after
	}
}

func runDpkgQuery(_ context.Context, p *Proc) int {
	opts, rest, ok := p.getopt("WlsLSf:", "show=W", "list=l", "status=s", "listfiles=L", "search=S", "showformat=f", "no-pager", "control-path")
	if !ok {
		return 2
	}
	switch {
	case opts.has("s"):
		return p.dpkgStatus(rest)
	case opts.has("l"):
		return p.dpkgList(rest)
	case opts.has("L"):
		return p.dpkgFiles(rest)
	case opts.has("S"):
		return p.dpkgSearch(rest)
	case opts.has("control-path") && len(rest) > 0:
		return p.dpkgSelect(rest[:1], func(known) {}) // the scripts are no files
	case opts.has("W"):
		spec := `${binary:Package}\t${Version}\n`
		if opts.has("f") {
			spec = opts.last("f")
		}
		return p.dpkgSelect(rest, func(k known) { io.WriteString(p.Stdout, k.format(spec)) })
	}
	return p.quit(2, "dpkg-query: error: need an action option")
}

// dpkgSelect calls show for packages that match names or patterns; a name that none matches is reported.
func (p *Proc) dpkgSelect(names []string, show func(known)) int {
	all := p.Machine.database()
	if len(names) == 0 {
		for _, k := range all {
			show(k)
		}
		return 0
	}
	shown := map[string]bool{}
	status := 0
	for _, name := range names {
		bare, _, _ := strings.Cut(name, ":")
		found := false
		for _, k := range all {
			if matches(bare, k.Name) {
				found = true
				shown[k.Name] = true
			}
		}
		if !found {
			status = p.quit(1, "dpkg-query: no packages found matching %s", name)
		}
	}
	for _, k := range all {
		if shown[k.Name] {
			show(k)
		}
	}
	return status
}

func (p *Proc) dpkgStatus(names []string) int {
	all := p.Machine.database()
	if len(names) == 0 {
		names = lists.Map(all, func(k known) string { return k.Name })
	}
	status := 0
	for _, name := range names {
		k, ok := lists.Find(all, func(k known) bool { return k.Name == withoutArch(name) })
		if !ok {
			status = p.quit(1, "dpkg-query: package '%s' is not installed and no information is available\nUse dpkg --info (= dpkg-deb --info) to examine archive files.", name)
			continue
		}
		p.Printf("Package: %s\nStatus: %s ok %s\nPriority: optional\nSection: %s\nInstalled-Size: %d\nMaintainer: Debian\nArchitecture: %s\nVersion: %s\nDescription: %s\n\n", k.Name, k.want, k.status, cmp.Or(k.Section, "admin"), k.Size/1024, k.arch(), k.Version, cmp.Or(k.Description, k.Name))
	}
	return status
}

func (p *Proc) dpkgList(names []string) int {
	head := "Desired=Unknown/Install/Remove/Purge/Hold\n| Status=Not/Inst/Conf-files/Unpacked/halF-conf/Half-inst/trig-aWait/Trig-pend\n|/ Err?=(none)/Reinst-required (Status,Err: uppercase=bad)\n||/ Name           Version      Architecture Description\n+++-==============-============-============-=================================\n"
	return p.dpkgSelect(names, func(k known) {
		io.WriteString(p.Stdout, head)
		head = ""
		p.Printf("%s %-14s %-12s %-12s %s\n", k.abbreviation(), k.Name, k.Version, k.arch(), cmp.Or(k.Description, k.Name))
	})
}

func (p *Proc) dpkgFiles(names []string) int {
	for _, name := range names {
		pkg, ok := p.Machine.Installed(withoutArch(name))
		if !ok {
			return p.quit(1, "dpkg-query: package '%s' is not installed", name)
		}
		p.Println("/.")
		for _, path := range slices.Sorted(maps.Keys(pkg.Files)) {
			p.Println(path)
		}
		for _, path := range slices.Sorted(maps.Keys(pkg.Conffiles)) {
			p.Println(path)
		}
		for _, program := range slices.Sorted(maps.Keys(pkg.Programs)) {
			p.Println("/usr/bin/" + lastName(program))
		}
		for _, u := range pkg.Units {
			p.Println("/usr/lib/systemd/system/" + canonicalUnit(u.Name))
		}
	}
	return 0
}

func (p *Proc) dpkgSearch(paths []string) int {
	status := 0
	for _, path := range paths {
		found := false
		for _, pkg := range p.Machine.InstalledPackages() {
			if _, ok := pkg.Files[path]; ok || pkg.Conffiles[path] != "" || pkg.Programs[lastName(path)] != nil {
				p.Printf("%s: %s\n", pkg.Name, path)
				found = true
			}
		}
		if !found {
			status = p.quit(1, "dpkg-query: no path found matching pattern %s", path)
		}
	}
	return status
}

func runDpkg(ctx context.Context, p *Proc) int {
	opts, rest, ok := p.getopt("slLSiCPraV", "status=s", "list=l", "listfiles=L", "search=S", "audit=C", "print-architecture", "configure", "pending=a", "get-selections", "compare-versions", "install=i", "remove=r", "purge=P", "force-confold", "force-confdef", "force-confnew", "print-foreign-architectures", "verify=V", "version", "add-architecture=",
		"unpack", "set-selections", "path-exclude=", "force-depends", "force-breaks", "force-conflicts", "force-remove-reinstreq")
	if !ok {
		args := p.Args()
		if len(args) == 2 && args[0] == "--configure" && args[1] == "-a" {
			return p.dpkgConfigure(ctx)
		}
		return 2
	}
	switch {
	case opts.has("s"):
		return p.dpkgStatus(rest)
	case opts.has("l"):
		return p.dpkgList(rest)
	case opts.has("L"):
		return p.dpkgFiles(rest)
	case opts.has("S"):
		return p.dpkgSearch(rest)
	case opts.has("print-architecture"):
		p.Println("amd64")
	case opts.has("print-foreign-architectures"):
	case opts.has("V"):
		return p.dpkgVerify(rest)
	case opts.has("C"):
		return p.dpkgAudit()
	case opts.has("configure"):
		return p.dpkgConfigure(ctx)
	case opts.has("unpack"):
		return p.dpkgUnpack(rest)
	case opts.has("set-selections"):
		return p.dpkgSetSelections()
	case opts.has("get-selections"):
		for _, k := range p.Machine.database() {
			p.Printf("%-48s%s\n", k.Name, k.want)
		}
	case opts.has("compare-versions"):
		return p.dpkgCompare(rest)
	case opts.has("version"):
		p.Println("Debian 'dpkg' package management program version 1.22.21 (amd64).")
	case opts.has("P", "r"):
		for _, name := range rest {
			if err := p.Machine.Remove(ctx, withoutArch(name), opts.has("P")); err != nil {
				return p.quit(1, "dpkg: error processing package %s (--remove):\n %v", name, err)
			}
		}
	default:
		return p.quit(2, "dpkg: error: need an action option")
	}
	return 0
}

func (p *Proc) dpkgCompare(args []string) int {
	if len(args) != 3 {
		return p.quit(2, "dpkg: error: --compare-versions takes three arguments: <version> <relation> <version>")
	}
	c := CompareVersions(args[0], args[2])
	switch args[1] {
	case "lt", "<<":
		return boolStatus(c < 0)
	case "le", "<=":
		return boolStatus(c <= 0)
	case "eq", "=":
		return boolStatus(c == 0)
	case "ne":
		return boolStatus(c != 0)
	case "ge", ">=":
		return boolStatus(c >= 0)
	case "gt", ">>":
		return boolStatus(c > 0)
	}
	return p.quit(2, "dpkg: error: --compare-versions bad relation")
}

func withoutArch(name string) string {
	name, _, _ = strings.Cut(name, ":")
	return name
}
