package major

import (
	_ "embed"
	"fmt"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
)

//go:embed unfinished.sh
var unfinishedFile string

// UnfinishedRead is the read whose answer ParseUnfinished takes. Unlike StageProbe it prints a few lines only, so it can be polled.
var UnfinishedRead = frame.Read{Name: "unfinished", Seconds: 20, Command: "sh -c " + shellescape.Quote(shellfile.Fill(unfinishedFile,
	"backup", SourcesBackup, "pinned", pinnedScript,
	"switched", switchedFile, "list_packages", listPackages))}

// UnfinishedLook is the command that shows a person what UnfinishedRead has found.
const UnfinishedLook = "dpkg --audit; pveversion"

// Unfinished is an installation that has begun on a node and not ended. Guests should not return to such a node.
type Unfinished struct {
	// Packages are those that dpkg has not finished with.
	Packages []string
	// CephFailed says that one of them has failed itself, and belongs to Ceph.
	CephFailed bool
	// Interrupted says that apt refuses to work before dpkg --configure -a.
	Interrupted bool
	// Stage is Torn or Installed if pxrun has begun to install Proxmox VE 9 and the node has not booted it, and else Old.
	Stage Stage
}

var cephPackage = lazy.Compile(`^(lib|python3-)?(ceph|rados|rbd|rgw)`)

// ParseUnfinished reads the answer to UnfinishedRead.
func ParseUnfinished(a frame.Answer) (Unfinished, error) {
	var u Unfinished
	var oldKernel, pinned, switched, begun, has9 bool
	failed := a.RC != 0
	for line := range strings.Lines(string(a.Text)) {
		word, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		name, version, _ := strings.Cut(rest, " ")
		switch word {
		case "exit":
			failed = failed || name != "0"
		case "interrupted":
			u.Interrupted = true
		case "half-installed", "half-configured", "unpacked", "triggers-awaited", "triggers-pending":
			u.Packages = append(u.Packages, name)
			u.CephFailed = u.CephFailed || strings.HasPrefix(word, "half-") && cephPackage.MatchString(name)
		case "installed":
			has9 = pve.Major(version) == 9
		case "kernel":
			oldKernel = kernelOf8(name + "\n" + version)
		case "pinned":
			pinned = true
		case "switched":
			switched = true
		case "begun":
			begun = true
		}
	}
	switch {
	case failed:
		return Unfinished{}, fmt.Errorf("dpkg-query failed: %q", strings.TrimSpace(string(a.Text)))
	case begun && oldKernel, switched && (u.Interrupted || len(u.Packages) > 0):
		u.Stage = Torn
	case has9 && oldKernel && !pinned: // a pin says that the admin wants this kernel
		u.Stage = Installed
	}
	return u, nil
}

// String describes what is unfinished; "" if nothing is.
func (u Unfinished) String() string {
	var parts []string
	switch u.Stage {
	case Torn:
		parts = append(parts, "Proxmox VE 9 is partly installed")
	case Installed:
		parts = append(parts, "Proxmox VE 9 is installed, but the node still runs a kernel of Proxmox VE 8")
	default:
	}
	switch {
	case len(u.Packages) > 0:
		parts = append(parts, "dpkg has not finished with "+humanize.Few(u.Packages, 4))
	case u.Interrupted:
		parts = append(parts, "dpkg has not finished")
	}
	return strings.Join(parts, ": ")
}

// Remedy says how to finish it.
func (u Unfinished) Remedy() string {
	if u.Stage != Old {
		return "do not reboot the node manually; finish the upgrade with pxrun resume, or pxrun apply major_upgrade"
	}
	return "finish the installation with dpkg --configure -a, unless dpkg is still running"
}
