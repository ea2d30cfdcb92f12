package machine

import (
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
)

// changelog is apt-get changelog. It prints nothing if one download fails.
func (a *apt) changelog(words []string) (code int) {
	m := a.p.Machine
	a.index, a.have = m.readIndex(a.dirs), m.selection()
	var out strings.Builder
	for _, word := range words {
		name, version, exact := strings.Cut(word, "=")
		versions, best := a.versionTable(name)
		if !exact {
			version = best
		}
		i := slices.IndexFunc(versions, func(p Package) bool { return p.Version == version })
		if i < 0 {
			code = a.fail(fmt.Sprintf("Version '%s' for '%s' was not found", version, name))
			continue
		}
		source := known{Package: versions[i]}.field("source:Package")
		uri, installed := changelogURI(source, versions[i]), a.have[name].Version == version
		if installed {
			uri = "store:///usr/share/doc/" + name + "/changelog.Debian.gz"
		}
		if a.uris {
			a.p.Printf("'%s' %s.changelog\n", uri, source)
			continue
		}
		if !installed {
			if cause := a.changelogFault(uri, name); cause != "" {
				return a.fail(fmt.Sprintf("Failed to fetch %s  Changelog unavailable for %s=%s (%s)", uri, source, version, cause))
			}
		}
		for _, p := range versions[i:] {
			out.WriteString(changelogEntry(source, p))
		}
		// Another node may have any older version.
		out.WriteString(changelogEntry(source, Package{Version: "0.1-1"}))
	}
	a.p.Printf("%s", out.String())
	return code
}

func (a *apt) changelogFault(uri, name string) string {
	if a.p.Machine.AptFaults().away(uri) {
		return "Temporary failure resolving '" + hostOf(uri) + "'"
	}
	if a.p.Machine.atPhase(a.ctx, "apt:changelog", name) != nil {
		return "404  Not Found [IP: 192.0.2.80 443]"
	}
	return ""
}

func changelogURI(source string, p Package) string {
	file := fmt.Sprintf("%s/%s/%[2]s_%s", source[:1], source, p.Version[strings.Index(p.Version, ":")+1:])
	if strings.HasPrefix(p.origin(), "Debian") {
		return "https://metadata.ftp-master.debian.org/changelogs/main/" + file + "_changelog"
	}
	return "https://metadata.cdn.proxmox.com/" + file + ".changelog"
}

// changelogEntry is made up. The year of its CVE number shows that.
func changelogEntry(source string, p Package) string {
	urgency, text := "medium", "Update to "+p.Version+" in the lab."
	if p.Security {
		number := 10000 + crc32.ChecksumIEEE([]byte(source+p.Version))%90000
		urgency, text = "high", fmt.Sprintf("Fix a flaw that only the lab has (CVE-2099-%d).", number)
	}
	const trailer = " -- The lab <lab@example.com>  Mon, 05 Jan 2026 12:00:00 +0000"
	return fmt.Sprintf("%s (%s) stable; urgency=%s\n\n  * %s\n\n%s\n\n", source, p.Version, urgency, text, trailer)
}

// kernelSource is the source of a kernel image; "" for other packages.
func kernelSource(name string) string {
	if parts := strings.Split(name, "."); len(parts) == 3 && strings.HasPrefix(name, "proxmox-kernel-") {
		return parts[0] + "." + parts[1]
	}
	return ""
}
