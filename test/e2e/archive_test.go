//go:build e2e

package e2e

import (
	"bytes"
	_ "embed"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

var suites = []string{"bookworm", "trixie"}

// archive is a list of packages: their stanzas by name.
type archive map[string]string

func controlField(stanza, name string) string {
	if rest, ok := strings.CutPrefix(stanza, name+": "); ok {
		stanza = rest
	} else {
		_, stanza, _ = strings.Cut(stanza, "\n"+name+": ")
	}
	value, _, _ := strings.Cut(stanza, "\n")
	return value
}

// localApt runs apt-get on this machine, which has the way to a mirror that the hosts lack.
func localApt(t *testing.T, args ...string) string {
	t.Helper()
	var stderr bytes.Buffer
	c := exec.CommandContext(t.Context(), "apt-get", args...)
	c.Stderr = &stderr
	out, err := c.Output()
	require.NoError(t, err, stderr.String())
	return string(out)
}

// fetchArchive downloads today's list of a suite. It changes nothing of this machine's apt.
func fetchArchive(t *testing.T, mirror, suite string) archive {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, os.MkdirAll(dir+"/lists/partial", 0o700))
	source := fmt.Sprintf("deb [arch=amd64 target=Packages signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] %s %s main non-free-firmware\n", mirror, suite)
	require.NoError(t, os.WriteFile(dir+"/sources.list", []byte(source), 0o600))
	require.NoError(t, os.WriteFile(dir+"/apt.conf", fmt.Appendf(nil, `#clear APT::Update;
Dir { Etc::SourceList "%[1]s/sources.list"; Etc::SourceParts "-"; State::Lists "%[1]s/lists"; Cache "%[1]s"; };
Acquire { GzipIndexes "false"; Retries "3"; };
pkgCacheFile::Generate "false";
`, dir), 0o600))
	localApt(t, "-c", dir+"/apt.conf", "--error-on=any", "update")
	files, err := filepath.Glob(dir + "/lists/*_Packages")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	out := archive{}
	for _, name := range files {
		text, err := os.ReadFile(filepath.Clean(name))
		require.NoError(t, err)
		for stanza := range strings.SplitSeq(strings.TrimSpace(string(text)), "\n\n") {
			out[controlField(stanza, "Package")] = stanza
		}
	}
	return out
}

//go:embed testdata/major/proxmox.txt
var proxmoxPackages string

var bySuite = regexp.MustCompile(`\{(?P<bookworm>[^/]*)/(?P<trixie>[^}]*)\}`)

func proxmoxArchive(suite string) archive {
	out := archive{}
	for line := range strings.Lines(bySuite.ReplaceAllString(proxmoxPackages, "${"+suite+"}")) {
		f := strings.Split(strings.TrimSpace(line), "; ")
		if at := 1 + slices.Index(suites, suite); line[0] != '#' && f[at] != "-" {
			out[f[0]] = fmt.Sprintf("Package: %s\nVersion: %s\nArchitecture: all\nPriority: optional\n%s", f[0], f[at], strings.Join(f[3:], "\n"))
		}
	}
	return out
}

var relatedName = regexp.MustCompile(`(?:^|[,|] )([a-z0-9][a-z0-9+.-]+)`)

func related(stanza string, fields ...string) (names []string) {
	for _, field := range fields {
		for _, m := range relatedName.FindAllStringSubmatch(controlField(stanza, field), -1) {
			names = append(names, m[1])
		}
	}
	return names
}

// prune drops the packages that no chain of dependencies, recommendations and providers leads to. apt could not choose them, and
// would need seconds to read them at every call.
func prune(roots []string, archives ...archive) {
	providers := map[string][]string{}
	for _, a := range archives {
		for name, stanza := range a {
			for _, virtual := range related(stanza, "Provides") {
				providers[virtual] = append(providers[virtual], name)
			}
		}
	}
	reached := map[string]bool{}
	for todo := slices.Clone(roots); len(todo) > 0; todo = todo[1:] {
		if name := todo[0]; !reached[name] {
			reached[name] = true
			todo = append(todo, providers[name]...)
			for _, a := range archives {
				todo = append(todo, related(a[name], "Pre-Depends", "Depends", "Recommends")...)
			}
		}
	}
	for _, a := range archives {
		maps.DeleteFunc(a, func(name, _ string) bool { return !reached[name] })
	}
}

// withPriority returns the names of the packages that have one of these priorities.
func (a archive) withPriority(priorities ...string) (names []string) {
	for name, stanza := range a {
		if slices.Contains(priorities, controlField(stanza, "Priority")) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// solverFields are all that apt decides by.
var solverFields = strings.Fields("Package Source Version Architecture Multi-Arch Essential Important Protected Priority Section Installed-Size " +
	"Pre-Depends Depends Recommends Suggests Conflicts Breaks Replaces Provides")

// render writes the stanzas of some packages, each with further fields.
func (a archive) render(names []string, more string) string {
	var b strings.Builder
	for _, name := range names {
		for line := range strings.SplitSeq(a[name], "\n") {
			if key, _, _ := strings.Cut(line, ":"); slices.Contains(solverFields, key) {
				b.WriteString(line + "\n")
			}
		}
		b.WriteString("Maintainer: Nobody <nobody@example.org>\nDescription: made for a test\n" + more + "\n\n")
	}
	return b.String()
}

// serve makes an archive a repository in a folder of the host. One file of one byte stands for every package.
func (h *host) serve(a archive, dir, origin, suite, component string) {
	h.t.Helper()
	lists := fmt.Sprintf("%s/dists/%s/%s/binary-amd64", dir, suite, component)
	sum := h.sh("mkdir -p " + lists + "; echo | tee " + dir + "/any.deb | sha256sum")[:64]
	h.write(lists+"/Packages", a.render(slices.Sorted(maps.Keys(a)), "Filename: any.deb\nSize: 1\nSHA256: "+sum))
	h.sh(fmt.Sprintf(`cd %s/dists/%[2]s; sums=$(apt-ftparchive release .); printf 'Origin: %[3]s\nLabel: %[3]s\nCodename: %[2]s\n%%s\n' "$sums" >Release`, dir, suite, origin))
}
