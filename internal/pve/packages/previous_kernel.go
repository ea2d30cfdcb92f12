package packages

import (
	"slices"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
)

// previousKernel is the older kernel that the node has run most recently; "" if no older kernel can boot.
// If nothing is known about the older kernels, it is the newest of them.
func (b Boot) previousKernel() string {
	older := lists.Filter(b.Kernels, func(kernel string) bool {
		usable := slices.Contains(b.Initramfs, kernel) && !b.Rejected.HasKernel(kernel)
		return usable && pve.CompareKernels(kernel, b.Running) < 0
	})
	weakestEvidenceFirst := slices.Concat(older, []string{b.WayBack}, b.Booted)
	for _, kernel := range slices.Backward(weakestEvidenceFirst) {
		if slices.Contains(older, kernel) {
			return kernel
		}
	}
	return ""
}

// lacksSpaceForKernel reports whether the upgrade brings a kernel that does not fit into /boot or an EFI system partition.
func (s State) lacksSpaceForKernel() bool {
	need := s.kernelSpace(Limits{FreeBoot: defaultFreeBoot})
	if need == 0 {
		return false
	}
	if boot, measured := s.Free["/boot"]; measured && boot.Free < max(need, defaultFreeBoot) {
		return true
	}
	return slices.ContainsFunc(s.ESPs, func(e ESP) bool { return e.Free >= 0 && e.Free < need })
}
