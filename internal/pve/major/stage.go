package major

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/kernel"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/releases"
	"github.com/pxrun/pxrun/internal/remote/detach"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Stage is how far a node has come.
type Stage int

// The stages, in the order in which a node passes them.
const (
	// Old has the packages and the sources of 8.
	Old Stage = iota
	// Switched has the packages of 8 and sources of 9. It can still go back.
	Switched
	// Torn is being upgraded, or was interrupted: dpkg has not finished, or there are packages of both releases.
	Torn
	// Installed has the packages of 9 and still runs a kernel of 8.
	Installed
	// New runs 9, with a kernel of 9 or one that the admin has pinned.
	New
)

func (s Stage) String() string { return [...]string{"old", "switched", "torn", "installed", "new"}[s] }

var oldSuite, newSuite = releases.PVE.Of(8).Name, releases.PVE.Of(9).Name

// firstKernel is the oldest kernel series of 9.
const firstKernel = "6.14"

// releasePackages carry the number of the release in their versions.
var releasePackages = []string{"pve-manager", "proxmox-ve", "qemu-server"}

// pinnedScript prints "pinned" if the node is meant to run its kernel, which then counts as one of 9. A pin does not replace
// the reboot after the installation: until then, lxcfs has the FUSE library of bookworm.
const pinnedScript = `if grep -qsxF "$(uname -r)" /etc/kernel/proxmox-boot-pin; then
grep -qsF libfuse3.so.3.14. "/proc/$(cat /run/lxcfs.pid 2>/dev/null)/maps" || echo pinned
fi`

// kernelBuildRead leaves out pxrun's own pins: after a fallback, the upgrade must not continue to the next node.
var kernelBuildRead = scriptRead("kernel_build", 5, `uname -r || exit
cat /proc/version 2>/dev/null
[ -e `+kernel.FallbackNote+` ] || grep -qs "^kernels.* $(uname -r)" `+kernel.StayNote+` || `+pinnedScript)

var stageReads = append(packages.Select("os", "files", "installed", "interrupted", "jobs"), kernelBuildRead)

// StageProbe is the command whose output ParseStage takes. It runs neither apt nor Perl.
var StageProbe = frame.Command(2*time.Minute, stageReads...)

// ParseStage reads the output of StageProbe.
func ParseStage(result transport.Result) (Stage, error) {
	answers, err := frame.Split(result, StageProbe)
	if err != nil {
		return Old, fmt.Errorf("cannot determine the upgrade stage: %w", err)
	}
	return StageOf(answers)
}

// requireAnswers returns an error unless all of the reads have succeeded.
func requireAnswers(answers frame.Answers, reads []frame.Read) error {
	for _, r := range reads {
		if a := answers.Get(r.Name); a.RC != 0 {
			return fmt.Errorf("cannot inspect the packages: reading %q failed: %q", r.Name, strings.TrimSpace(string(a.Text)))
		}
	}
	return nil
}

// StageOf takes the answers to StageReads.
func StageOf(answers frame.Answers) (Stage, error) {
	if err := requireAnswers(answers, stageReads); err != nil {
		return Old, err
	}
	versions := pve.ParsePresentPackages(answers.Get("installed").Text)
	codename := pve.ParseOSRelease(answers.Get("os").Text).Codename
	// The C library is among the first packages that dpkg replaces; bookworm has 2.36.
	has8, has9 := codename == oldSuite, codename == newSuite || packages.AtLeast(versions["libc6"], "2.37")
	if versions["pve-manager"] == "" {
		return Old, errors.New("pve-manager is not installed")
	}
	release := pve.Major(versions["pve-manager"])
	if release > releases.PVE.Last() {
		return Old, fmt.Errorf("pve-manager %s%s: update pxrun", versions["pve-manager"], releases.Newer)
	}
	if release != 8 && release != 9 {
		return Old, fmt.Errorf("pve-manager %s is neither Proxmox VE 8 nor 9", versions["pve-manager"])
	}
	for _, name := range releasePackages {
		has8, has9 = has8 || pve.Major(versions[name]) == 8, has9 || pve.Major(versions[name]) == 9
	}
	unfinished := len(versions) != len(pve.ParsePackages(answers.Get("installed").Text)) || strings.TrimSpace(string(answers.Get("interrupted").Text)) != ""
	_, running := packages.State{Jobs: detach.ParseList(string(answers.Get("jobs").Text))}.Running(packages.UpgradeJob)
	switched := slices.ContainsFunc(pve.ParseSourceFiles(answers.Get("files").Text).Sources(), func(s pve.Source) bool {
		return s.Enabled && s.Product() != "" && slices.Contains(s.Suites, newSuite)
	})
	switch {
	case !has9 && !switched:
		return Old, nil // whatever dpkg is doing, it is not this upgrade
	case unfinished, running, has8 && has9:
		return Torn, nil
	case !has9:
		return Switched, nil
	case kernelOf8(string(answers.Get(kernelBuildRead.Name).Text)) && !RunsPinnedKernel(answers):
		return Installed, nil
	}
	return New, nil
}

// RunsPinnedKernel reports whether the answers to StageReads show a node that has booted the kernel which its admin pinned.
func RunsPinnedKernel(answers frame.Answers) bool {
	return strings.Contains(string(answers.Get(kernelBuildRead.Name).Text), "\npinned")
}

// kernelOf8 reads the output of kernelBuildRead. Both releases have a 6.14: that of 8 is marked as a backport, or at least names
// bookworm's compiler.
func kernelOf8(build string) bool {
	release, _, _ := strings.Cut(build, "\n")
	return !packages.AtLeast(release, firstKernel) || strings.Contains(build, "bpo12") || strings.Contains(build, "(Debian 12.")
}

// StageReads are the reads of StageProbe, for scripts that read more.
func StageReads() []frame.Read { return slices.Clone(stageReads) }
