package machine

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// source is one repository of the sources.
type source struct{ uri, suite, components string }

// sources are the enabled repositories; none if a file is malformed.
func (m *Machine) sources(d aptDirs) []source {
	list, _ := m.readSources(d)
	return list
}

// sourcesReadable prints what apt 2.6 says about a malformed file of sources, and reports whether there is none.
func (p *Proc) sourcesReadable(d aptDirs) bool {
	_, complaint := p.Machine.readSources(d)
	if complaint != "" {
		fmt.Fprintf(p.Stderr, "E: %s\nE: The list of sources could not be read.\n", complaint)
	}
	return complaint == ""
}

// readSources reads sources.list and the files of sources.list.d.
func (m *Machine) readSources(d aptDirs) (list []source, complaint string) {
	paths, parts := []string{d.etc("sourcelist", "sources.list")}, d.etc("sourceparts", "sources.list.d")
	entries, _ := m.FS.ReadDir(parts) // the folder is optional
	for _, entry := range entries {
		paths = append(paths, parts+"/"+entry.Name)
	}
	for _, path := range paths {
		var found []source
		switch content, err := m.FS.ReadFile(path); {
		case err != nil:
		case strings.HasSuffix(path, ".list"):
			found, complaint = oneLineSources(path, string(content))
		case strings.HasSuffix(path, ".sources"):
			found, complaint = deb822Sources(path, string(content))
		}
		if complaint != "" {
			return nil, complaint
		}
		list = append(list, found...)
	}
	return list, ""
}

var optionsOrComment = regexp.MustCompile(`\s\[[^\]]*\]|#.*`)

func oneLineSources(path, content string) (list []source, complaint string) {
	for i, line := range strings.Split(content, "\n") {
		f := strings.Fields(optionsOrComment.ReplaceAllString(line, ""))
		switch {
		case len(f) == 0:
			continue
		case len(f) == 1:
			return nil, fmt.Sprintf("Malformed line %d in source list %s (type)", i+1, path)
		case f[0] != "deb" && f[0] != "deb-src":
			return nil, fmt.Sprintf("Type '%s' is not known on line %d in source list %s", f[0], i+1, path)
		}
		end := min(3, len(f))
		found, bad := expandSources(f[1:2], f[2:end], f[end:])
		if bad != "" {
			return nil, fmt.Sprintf("Malformed entry %d in list file %s (%s)", i+1, path, bad)
		}
		if f[0] == "deb" {
			list = append(list, found...)
		}
	}
	return list, ""
}

func deb822Sources(path, content string) (list []source, complaint string) {
	n := 0
	for stanza := range strings.SplitSeq(strings.ReplaceAll(content, "\r", ""), "\n\n") {
		fields := stanzaFields(stanza)
		if len(fields) == 0 {
			continue
		}
		n++
		if len(fields["types"]) == 0 {
			return nil, fmt.Sprintf("Malformed stanza %d in source list %s (type)", n, path)
		}
		for _, kind := range fields["types"] {
			if kind != "deb" && kind != "deb-src" {
				return nil, fmt.Sprintf("Type '%s' is not known on stanza %d in source list %s", kind, n, path)
			}
		}
		if slices.Contains([]string{"no", "false", "0", "off"}, strings.ToLower(strings.Join(fields["enabled"], ""))) {
			continue
		}
		found, bad := expandSources(fields["uris"], fields["suites"], fields["components"])
		if bad != "" {
			return nil, fmt.Sprintf("Malformed entry %d in sources file %s (%s)", n, path, bad)
		}
		if slices.Contains(fields["types"], "deb") {
			list = append(list, found...)
		}
	}
	return list, ""
}

// stanzaFields are the words of each field, by its name in lower case.
func stanzaFields(stanza string) map[string][]string {
	fields, key := map[string][]string{}, ""
	for line := range strings.Lines(stanza) {
		if strings.TrimSpace(line) == "" || line[0] == '#' {
			continue
		}
		if line[0] != ' ' && line[0] != '\t' {
			key, line, _ = strings.Cut(line, ":")
			key = strings.ToLower(key)
			delete(fields, key)
		}
		fields[key] = append(fields[key], strings.Fields(line)...)
	}
	return fields
}

// expandSources makes a source of each URI and suite, or names the part that is malformed.
func expandSources(uris, suites, components []string) (list []source, bad string) {
	if len(uris) == 0 {
		return nil, "URI"
	}
	if len(suites) == 0 {
		return nil, "Suite"
	}
	for _, uri := range uris {
		for _, suite := range suites {
			switch flat := strings.HasSuffix(suite, "/"); {
			case !strings.Contains(uri, ":"):
				return nil, "URI parse"
			case flat && len(components) > 0:
				return nil, "absolute Suite Component"
			case !flat && len(components) == 0:
				return nil, "Component"
			}
			list = append(list, source{strings.TrimRight(uri, "/"), suite, strings.Join(components, " ")})
		}
	}
	return list, ""
}

var debianComponent = regexp.MustCompile(`^(main|contrib|non-free)`)

// debianPath matches a mirror of Debian, and a caching proxy that has the server's name in its path.
var debianPath = regexp.MustCompile(`://[^/]+/(debian|(HTTPS///)?[^/]+\.debian\.org(/|$)|[^/]+\.[^/]+/debian(-security)?$)`)

var cephArchive = regexp.MustCompile(`ceph-[a-z]+`)

// archive is what the simulated server at a source serves, as Package.Repo names it; "" for a third party's packages. Any host
// may be a mirror.
func (s source) archive() string {
	switch {
	case strings.HasPrefix(s.components, "pve"):
		return "pve"
	case strings.HasSuffix(hostOf(s.uri), "debian.org"), debianPath.MatchString(s.uri) && debianComponent.MatchString(s.components):
		return cmp.Or(cephArchive.FindString(s.uri), "debian")
	}
	return cephArchive.FindString(s.uri)
}

func hostOf(uri string) string {
	_, rest, _ := strings.Cut(uri, "://")
	host, _, _ := strings.Cut(rest, "/")
	return host
}

// away reports whether a repository cannot be reached.
func (f AptFaults) away(uri string) bool {
	return f.Offline || slices.ContainsFunc(f.Unreachable, func(u string) bool { return strings.HasPrefix(uri, strings.TrimRight(u, "/")) })
}

// unauthorized reports whether a repository answers 401.
func (f AptFaults) unauthorized(uri string) bool {
	return slices.ContainsFunc(f.Unauthorized, func(u string) bool { return strings.HasPrefix(uri, strings.TrimRight(u, "/")) })
}
