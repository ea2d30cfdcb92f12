package packages

import (
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve"
)

// HowToRemoveKernels is a whole command, since tasks that lack the argument advise it too. The engine adds the user's restrictions.
const HowToRemoveKernels = "pxrun apply rolling_upgrade --arg remove_old_kernels=true"

// Needs says why a kernel must stay, as the rest of a sentence about it; "" if it may go.
func (b Boot) Needs(kernel string) string {
	switch {
	case kernel == b.Running:
		return "is running"
	case !slices.Contains(b.Kernels, kernel):
	case kernel == b.Pin || kernel == b.OneShotPin || kernel == b.Stay.Before:
		return "is pinned"
	case kernel != b.IntendedKernel() && b.Selects(kernel) && !b.Rejected.HasKernel(kernel):
		return "is the boot loader's default"
	case kernel == b.WayBack:
		return "is needed for a rollback"
	}
	return ""
}

// NeedsPackage is Needs for the kernel in a package.
func (b Boot) NeedsPackage(name string) string {
	name, _, _ = strings.Cut(name, ":")
	if kernel, ok := KernelOf(name); ok {
		return b.Needs(kernel)
	}
	return ""
}

// KernelRemovals objects to the removal of packages with kernels that must stay. Nothing overrides that.
func (b Boot) KernelRemovals(names []string) (out Objections) {
	for _, name := range names {
		if why := b.NeedsPackage(name); why != "" {
			out = append(out, Objection{About: "removals", Diagnosis: module.Diagnosis{
				Saw:  "apt would remove " + name + ", and that kernel " + why,
				Want: "no removal of a kernel that is running, pinned or needed for a rollback",
				Look: "uname -r; proxmox-boot-tool kernel list",
				Fix: "omit or hold the package that causes the removal; " +
					"to remove kernels that are no longer needed, run: " + HowToRemoveKernels,
			}})
		}
	}
	return out
}

// OldKernels are kernels that may go, each with its packages: image and headers, and those of a series that has ended.
type OldKernels map[string][]string

// Names are the kernels, oldest first.
func (o OldKernels) Names() []string { return slices.SortedFunc(maps.Keys(o), pve.CompareKernels) }

// Packages are those of all kernels.
func (o OldKernels) Packages() []string {
	return slices.Concat(lists.Map(o.Names(), func(kernel string) []string { return o[kernel] })...)
}

// OldKernels are the unused kernels, except for the previous working kernel. That kernel is removed only if a new kernel
// needs its space: the running kernel then becomes the previous kernel.
func (s State) OldKernels() OldKernels {
	unused := s.unusedKernels()
	old := maps.Clone(unused)
	delete(old, s.Boot.previousKernel())
	if old = s.withoutOverfill(old); s.Without(old).lacksSpaceForKernel() {
		return s.withoutOverfill(unused)
	}
	return old
}

// withoutOverfill spares the kernels on the EFI system partitions if those that would replace them do not fit.
func (s State) withoutOverfill(old OldKernels) OldKernels {
	if s.ESPTooFullToRemove(old.Names()...) != "" {
		for _, kernel := range s.selectedKernels() {
			delete(old, kernel)
		}
	}
	return old
}

// unusedKernels spares the needed kernels, the newest one that is not rejected, and what the admin holds or has selected.
// It also spares one that a meta package points to while that may still bring updates.
func (s State) unusedKernels() OldKernels {
	b := s.Boot
	good := lists.Filter(b.Kernels, func(kernel string) bool { return !b.Rejected.HasKernel(kernel) })
	old := OldKernels{}
	for _, kernel := range b.Kernels {
		newest := len(good) > 0 && kernel == good[len(good)-1]
		if newest || b.Stay.FallbackReboot || b.Needs(kernel) != "" || slices.Contains(b.Selected, kernel) {
			continue
		}
		own := RejectKernel("", kernel)
		parts := lists.Filter(slices.Sorted(maps.Keys(s.Versions)), func(name string) bool {
			return Reject(name, "", s.Versions[name]).String() == own.String()
		})
		seriesLives := AtLeast(own.Package, RejectKernel("", b.Running).Package)
		spared := slices.ContainsFunc(parts, func(name string) bool {
			isMeta := !strings.Contains(name, kernel)
			return slices.Contains(s.Held, name) || b.NeedsPackage(name) != "" || (isMeta && seriesLives)
		})
		if len(parts) > 0 && !spared {
			old[kernel] = parts
		}
	}
	return old
}

// Without is the state that is expected after the removal of some kernels. The space is measured again afterwards.
func (s State) Without(old OldKernels) State {
	if len(old) == 0 {
		return s
	}
	before := s
	s.Boot.Kernels = lists.Without(s.Boot.Kernels, old.Names()...)
	s.Boot = s.Boot.WithCorrectedPin()
	freed := int64(len(old)) * s.KernelSize
	s.Free = maps.Clone(s.Free)
	for path, space := range s.Free {
		if space.Mount == s.Free["/boot"].Mount {
			space.Free += freed
			s.Free[path] = space
		}
	}
	s.ESPs = lists.Map(s.ESPs, func(e ESP) ESP {
		if e.Free >= 0 {
			_, e.Free = before.refresh(e, s)
		}
		return e
	})
	return s
}

// makeRoom adds the ways on to an objection against a full /boot or EFI system partition.
func (s State) makeRoom(o Objection, l Limits, free int64) Objection {
	o.Override = permit.Set("min_free_boot", bootLimitFor(free))
	if free < s.KernelSize { // the installation would probably fail, so no remedy gets a value
		o.Override = permit.Attribute("min_free_boot").After("a lower ")
	}
	old := s.OldKernels().Names()
	freesSpace := o.ESP == "" || !s.Without(s.OldKernels()).lacksSpaceForKernel()
	if len(old) > 0 && freesSpace && !l.RemovesKernels {
		o.Fix = "remove the old kernels (" + strings.Join(old, ", ") + "): " + HowToRemoveKernels
		return o
	}
	o.Fix = "free up space on that partition manually: "
	for _, kernel := range s.Boot.Kernels {
		if why := s.Boot.Needs(kernel); why != "" {
			o.Fix += kernel + " " + why + ", "
		} else if kernel == s.Boot.previousKernel() {
			o.Fix += kernel + " is the previous kernel, "
		}
	}
	o.Fix += "and no other kernel can be removed"
	return o
}
