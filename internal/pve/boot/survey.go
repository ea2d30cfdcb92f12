package boot

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Survey finds what would keep a node from coming back after the upgrade, as far as that shows beforehand. Its repairs are in the
// order in which they must be made.
func Survey() major.Survey {
	return major.Survey{Subject: "boot setup", Command: Probe(), Judge: judgeSurvey}
}

func judgeSurvey(stdout []byte) ([]major.Finding, error) {
	s, err := Read(transport.Result{Stdout: stdout})
	if err != nil {
		return nil, err
	}
	found := append(s.withoutGuesses(s.survey()), s.unreadFindings()...)
	for i := range found {
		found[i].OfBoot = true
	}
	return found, nil
}

func (s State) survey() []major.Finding {
	return slices.Concat(s.surveyLoader(), s.surveyKernel(), s.surveyDrivers(), s.cardFindings(true), s.network.findings(), s.network.frr(),
		s.network.sdn(true), s.proveSystem())
}

func (s State) surveyKernel() (f findings) {
	need := s.kernelSize * 3 / 2 // kernel and firmware grow more between releases than with an update
	for _, e := range s.esps {
		if e.Free >= 0 && e.Free < need {
			f.add(major.Blocker, "esp:space:"+e.UUID,
				fmt.Sprintf("the EFI system partition %s has %s free, and the new kernel needs about %s", e.UUID, packages.Bytes(e.Free), packages.Bytes(need)),
				packages.HowToRemoveKernels)
		}
	}
	if s.PinBlocksNewKernels() {
		pin := cmp.Or(s.OneShotPin, s.Pin)
		f.add(major.Blocker, "kernel:pin", "kernel "+pin+" is pinned, so the node would not boot the kernel of the new release",
			"if the pin is no longer needed: proxmox-boot-tool kernel unpin && proxmox-boot-tool refresh")
	}
	if s.system.has("raid") {
		f.add(major.Note, "kernel:raid", "only a reboot shows whether the new kernel works with the RAID controller ("+list(s.system["raid"])+")",
			"update the RAID firmware, set fallback_kernel = true in the reboot task, and upgrade one node of each hardware model first")
	}
	if s.system.has("encrypted") {
		f.add(major.Note, "crypttab", "/etc/crypttab lists "+list(s.system["encrypted"])+": pxrun will install systemd-cryptsetup before the reboot",
			"if a volume needs a passphrase, enter it at the console during the reboot")
	}
	return f
}
