package packages

import (
	_ "embed"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/pve/frame"
)

//go:embed fingerprint.sh
var fingerprintScript string

var fingerprintRead = frame.Read{
	Name: "fingerprint", Seconds: 10,
	Command: "sh -c " + shellescape.Quote(shellfile.Fill(fingerprintScript, "ArchiveDir", ArchiveDir, "noteFiles", noteFiles)),
}

// fileGroup is a heading in the output of fingerprint.sh.
type fileGroup string

const (
	bootID        fileGroup = "boot"
	aptSettings   fileGroup = "settings"
	aptLists      fileGroup = "lists"
	dpkgDatabase  fileGroup = "database"
	kernelFiles   fileGroup = "kernels"
	networkFiles  fileGroup = "network"
	recordFiles   fileGroup = "records"
	downloadFiles fileGroup = "downloads"
	endOfGroups   fileGroup = "end"
)

// inputsOfRead has the reads of Probe whose answers change only together with some files. All other reads, such as
// those of free space, processes and the boot loader, are made each time.
var inputsOfRead = map[string][]fileGroup{
	"files":        {aptSettings},
	"origins":      {aptSettings, aptLists},
	"policy":       {aptSettings, aptLists, dpkgDatabase},
	"unattended":   {aptSettings, dpkgDatabase},
	"installed":    {dpkgDatabase},
	"built_from":   {dpkgDatabase},
	"held":         {dpkgDatabase},
	"audit":        {dpkgDatabase},
	"offered":      {dpkgDatabase}, // only an installation adds such files
	"boot_kernel":  {bootID},
	"boot_since":   {bootID, dpkgDatabase},
	"kernel_sizes": {kernelFiles},
	"nics":         {networkFiles},
	"wayback":      {recordFiles},
	"boot_notes":   {recordFiles},
}

// A fingerprint has, for each group of files, a text that changes whenever one of the files does. It is nil if the
// host could not provide one.
type fingerprint map[fileGroup]string

const headingPrefix = "/proc/0/"

var (
	groupName  = lazy.Compile(`^[a-z]+`)
	fileStatus = lazy.Compile(`(?m)^(\d+) \d+ \d+\.\d{9} (.+)$`)
)

func parseFingerprint(text string) fingerprint {
	f := fingerprint{}
	for _, part := range strings.Split(text, headingPrefix)[1:] {
		f[fileGroup(groupName.FindString(part))] = part
	}
	if _, complete := f[endOfGroups]; !complete || !fileStatus.MatchString(f[dpkgDatabase]) {
		return nil
	}
	return f
}

// matches reports whether some groups of files are known to be the same in both fingerprints.
func (f fingerprint) matches(other fingerprint, groups ...fileGroup) bool {
	return !slices.ContainsFunc(groups, func(g fileGroup) bool { return f[g] == "" || f[g] != other[g] })
}

// downloaded lists the archives in apt's cache as "SIZE NAME".
func (f fingerprint) downloaded() (files []string) {
	for _, found := range fileStatus.FindAllStringSubmatch(f[downloadFiles], -1) {
		files = append(files, strings.Join(found[1:], " "))
	}
	return files
}
