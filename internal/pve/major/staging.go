package major

import (
	"crypto/sha256"
	_ "embed"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/pve"
)

const (
	// StagingDir holds the sources and package lists of 9 beside the live ones, until the node is upgraded.
	StagingDir = "/var/cache/pxrun-major"
	// SourcesBackup keeps the sources and lvm.conf as they were before the switch. It stays for the admin.
	SourcesBackup = "/var/backups/pxrun-bookworm"
	// FetchedFile holds the Digest of the staged sources once all their lists are there.
	FetchedFile = StagingDir + "/fetched"
	// switchedFile lists the packages at the time of the switch. While it exists, SourcesBackup belongs to this attempt.
	switchedFile = StagingDir + "/switched"
	liveLists    = "/var/lib/apt/lists"
)

// StagedOptions make apt use StagingDir. Pins, proxies, logins and the cache of archives remain the node's.
var StagedOptions = []string{
	"-o", "Dir::Etc::SourceList=" + StagingDir + "/sources.list", "-o", "Dir::Etc::SourceParts=" + StagingDir + "/sources.list.d",
	"-o", "Dir::State::Lists=" + StagingDir + "/lists", "-o", "Dir::Cache::pkgcache=", "-o", "Dir::Cache::srcpkgcache=",
}

// Digest identifies the sources.
func (s Sources) Digest() string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%q", s.Files))
	return hex.EncodeToString(sum[:])
}

// StagedPath is where a file of /etc/apt is staged.
func StagedPath(path string) string { return StagingDir + strings.TrimPrefix(path, "/etc/apt") }

// ClearStagedScript makes StagingDir ready for sources. Lists stay, so that apt only fetches what has changed.
const ClearStagedScript = `# prepare a folder for the sources of trixie
set -e
umask 022
mkdir -p ` + StagingDir + `/lists/partial
cd ` + StagingDir + `
rm -rf ` + FetchedFile + ` sources.list sources.list.d
mkdir sources.list.d
`

const listPackages = `dpkg-query -W -f '${Package} ${Version}\n'`

//go:embed switch_sources.sh
var switchFile string

// SwitchScript makes the staged sources and lists the live ones. It fetches nothing, so apt installs what was judged. Files are
// written before others are removed: wherever it is cut off, NewSources still finds every repository.
func (s Sources) SwitchScript(present pve.SourceFiles) string {
	var b strings.Builder
	b.WriteString(safefile.Script("switch the sources to trixie", shellfile.Fill(switchFile,
		"backup", SourcesBackup, "sources_dir", sourcesDir,
		"switched", switchedFile, "lvm_conf", lvmConfFile,
		"list_packages", listPackages, "staging", StagingDir,
		"live_lists", liveLists)+"\n"))
	paths := slices.Sorted(maps.Keys(s.Files))
	for _, deb822 := range []bool{true, false} {
		for _, path := range paths {
			if s.Files[path] != present[path] && strings.HasSuffix(path, ".sources") == deb822 {
				fmt.Fprintln(&b, shellescape.QuoteCommand([]string{"rewrite", path, "cat", StagedPath(path)}))
			}
		}
	}
	for _, path := range slices.Sorted(maps.Keys(present)) {
		if s.Files[path] == "" {
			fmt.Fprintln(&b, "rm -f", shellescape.Quote(path))
		}
	}
	return b.String() + "settle /etc/apt; settle " + sourcesDir + "\n"
}

// RestoreScript reverts SwitchScript. It fails while unit, the upgrade's job, runs. Once a package was replaced, the sources of 8
// would only keep the node from going on: it then prints a line that starts with caveat, and leaves them.
func RestoreScript(unit, caveat string) string {
	return shellfile.Fill(restoreFile,
		"SourcesBackup", SourcesBackup,
		"switchedFile", switchedFile,
		"unit", shellescape.Quote(unit),
		"listPackages", listPackages,
		"caveat", shellescape.Quote(caveat+"packages were installed since, so the sources stay on trixie; run the upgrade again to finish it"),
		"liveLists", liveLists,
		"newSuite", newSuite,
	) + "\n"
}

//go:embed restore.sh
var restoreFile string
