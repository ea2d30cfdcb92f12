package health

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/packages"
)

// Rejected is a version that was taken back, and that upgrades leave out.
type Rejected struct {
	Package string `json:"package"`
	Version string `json:"version"`
	// Run took it back, on Cluster if that is another one.
	Run     string `json:"run,omitempty"`
	Cluster string `json:"cluster,omitempty"`
	// InstalledOn are the nodes that still have it; for a kernel, those that run it.
	InstalledOn []string `json:"installed_on,omitempty"`
}

// versionsRead asks dpkg only where something has been rejected.
var versionsRead = frame.Read{Name: "u_versions", Seconds: 10, Pmxcfs: true, Command: `sh -c '[ -e ` + packages.RejectedFile +
	` ] || [ -e ` + packages.RejectedShared + ` ] || exit 0; ` +
	`dpkg-query -W -f "\${Package} \${Version} \${db:Status-Status}\n"'`}

// rejected adds what is rejected for a node, and warns of a kernel pin that is missing or has done its work.
func (u *Maintenance) rejected(n Node, b packages.Boot) {
	versions := pve.ParsePresentPackages(n.answers.Text(versionsRead.Name))
	for _, r := range b.Rejected.Open(versions) {
		have := versions[r.Package]
		if r.IsKernel() {
			have = packages.RejectKernel("", b.Running).Version
		}
		if have == "" || !packages.AtLeast(r.Version, have) {
			continue
		}
		i := slices.IndexFunc(u.Rejected, func(o Rejected) bool { return o.Package == r.Package && o.Version == r.Version })
		if i < 0 {
			i = len(u.Rejected)
			u.Rejected = append(u.Rejected, Rejected{Package: r.Package, Version: r.Version, Run: r.Run, Cluster: r.Cluster})
		}
		if have == r.Version {
			u.Rejected[i].InstalledOn = append(u.Rejected[i].InstalledOn, n.Host)
		}
	}
	const look = "proxmox-boot-tool kernel list"
	switch bad := b.RejectedNext(); {
	case bad != "":
		override, _ := b.Overriding(bad)
		u.warn(n.Host, "rejected", "the next boot uses the blocked kernel "+bad, look, cmp.Or(override.Fix, upgradeRemedy))
	case b.HasLastingPin() && b.WithCorrectedPin().Pin != b.Pin:
		u.warnOf(checks.Problem{Check: "rejected", Node: n.Host, Subject: "pin"},
			"pxrun's pin on kernel "+b.Pin+" is no longer needed", look, upgradeRemedy)
	}
}

// esps warns of EFI system partitions that the next kernel would not fit on. They are not mounted, so df misses them.
func (u *Maintenance) esps(n Node) {
	all, kernel := packages.ParseESPSpace(n.answers)
	for _, e := range all {
		if e.Free >= 0 && e.Free < kernel+kernel/10 {
			saw := fmt.Sprintf("the EFI system partition %s is too full for another kernel: %s free", e.UUID, size(e.Free))
			u.warnOf(ESPProblem(n.Host, e.UUID), saw, "proxmox-boot-tool status", packages.HowToRemoveKernels)
		}
	}
}
