package packages

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/kernel"
)

// An EFI system partition holds only some of the kernels in /boot. Each refresh, which the scripts of a kernel package also
// run, first copies all selected kernels, and only then removes the others. So a removal may free no space, or even need some.

// selectedKernels are the kernels that proxmox-boot-tool copies: the running one, the two newest, those that are pinned or
// added, and the newest of each of the last two series that have a meta package.
func (s State) selectedKernels() []string {
	b := s.Boot
	keep := slices.Concat([]string{b.Running, b.Pin, b.OneShotPin}, b.Selected, b.Kernels[max(len(b.Kernels)-2, 0):])
	var series []string
	for _, version := range slices.Backward(b.Kernels) {
		meta := RejectKernel("", version).Package
		if s.Versions[meta] != "" && len(series) < 2 && !slices.Contains(series, meta) {
			series, keep = append(series, meta), append(keep, version)
		}
	}
	return lists.Common(b.Kernels, keep)
}

// refresh predicts a partition's free space during a refresh, and after it. next is the state that the refresh finds.
func (s State) refresh(e ESP, next State) (least, final int64) {
	held, wanted := s.selectedKernels(), next.selectedKernels()
	// The menu also has the kernels that have left the selection since the last refresh.
	if c, found := lists.Find(s.Boot.Choices, func(c kernel.Choice) bool { return strings.HasSuffix(c.Where, e.UUID) }); found {
		held = lists.Common(s.Boot.Kernels, c.Menu)
	}
	added := lists.Without(wanted, held...)
	return e.Free - int64(len(added))*s.KernelSize, e.Free + int64(len(held)-len(wanted))*s.KernelSize
}

// overfilledESP is the UUID of a readable partition that a refresh would overfill; "" if there is none.
func (s State) overfilledESP(next State) string {
	return lists.First(s.ESPs, func(e ESP) bool {
		least, _ := s.refresh(e, next)
		return e.Free >= 0 && least < 0
	}).UUID
}

// ESPTooFullToPin is the UUID of a partition that lacks a kernel, and the space for it; "" if there is none.
func (s State) ESPTooFullToPin(version string) string {
	next := s
	next.Boot.Pin = version
	return s.overfilledESP(next)
}

// ESPTooFullToRemove is the UUID of a partition that lacks the space for the kernel that replaces a removed one; "" if there is none.
func (s State) ESPTooFullToRemove(versions ...string) string {
	next := s
	next.Boot.Kernels = lists.Without(s.Boot.Kernels, versions...)
	return s.overfilledESP(next)
}
