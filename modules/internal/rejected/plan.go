package rejected

import (
	"context"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// PinUpdate is the forecast of a change that settles its host, after it has allowed what the words name.
type PinUpdate struct{ Allow []string }

// PlannedPinUpdate returns what earlier tasks of the plan allow on a host, and whether any of them settles it.
func PlannedPinUpdate(t module.Target, host string) (words []string, settles bool) {
	for _, s := range forecast.Each[PinUpdate](forecast.Of(t).On(host)) {
		words, settles = append(words, s.Allow...), true
	}
	return words, settles
}

// Plan is the change that allows what the words name and settles a host, or none. misinformed says that apt's pins
// are out of date.
func Plan(host string, b packages.Boot, misinformed bool, words []string) []module.Change {
	lifted := lists.Map(b.Rejected.Named(words), packages.Rejection.String)
	next := packages.State{Boot: b}.Allowing(words).Boot
	var parts []string
	if len(lifted) > 0 {
		parts = append(parts, "unblock "+humanize.Few(lifted, 5))
	} else if misinformed {
		parts = append(parts, "update apt's list of blocked versions")
	}
	switch {
	case b.SamePinAndLoader(next):
	case b.Pin == next.Pin && b.LoaderOutdated():
		parts = append(parts, "update the boot loader's default, because "+b.Deviation())
	case next.HasLastingPin():
		parts = append(parts, "pin kernel "+next.Pin+", because the newer kernel is blocked")
	default:
		parts = append(parts, "remove pxrun's kernel pin: the next boot uses "+next.Next())
	}
	if len(parts) == 0 {
		return nil
	}
	return []module.Change{{
		ID: host + "/rejected", Host: host, Action: module.Update, Summary: strings.Join(parts, "; "),
		Implied:   len(lifted) == 0,
		CacheOnly: len(lifted) == 0 && b.SamePinAndLoader(next),
		Intent:    PinUpdate{Allow: words},
		Apply: func(ctx context.Context, t module.Target) error {
			return module.Untouched(MergeAndUpdatePins(ctx, t, host, b.Rejected.Allow(words)))
		},
	}}
}

// BeforeReboot returns a host's kernels as its reboot will find them, and the change that is still needed for that.
func BeforeReboot(t module.Target, host string, b packages.Boot) (packages.Boot, []module.Change) {
	if words, settles := PlannedPinUpdate(t, host); settles {
		return packages.State{Boot: b}.Allowing(words).Boot, nil
	}
	return b.WithCorrectedPin(), Plan(host, b, false, nil)
}

// RefuseBoot refuses a reboot into a rejected kernel that the admin has selected. pxrun does not change that selection.
// b is the settled state.
func RefuseBoot(host string, b packages.Boot) module.Refusals {
	bad := b.RejectedNext()
	_, overridden := b.Overriding(bad)
	pinned := bad == b.OneShotPin || (bad == b.Pin && !b.HasLastingPin())
	byAdmin := overridden || pinned || bad != b.IntendedKernel()
	if bad == "" || b.Stay.FallbackReboot || !byAdmin {
		return nil
	}
	return module.Refusals{BootRefusal(host, "reboot "+host, b, bad)}
}

// BootRefusal says what selects a rejected kernel for the next boot, and how to change that.
func BootRefusal(host, gate string, b packages.Boot, bad string) *module.Refusal {
	saw := "the boot loader selects"
	fix := "select another kernel with proxmox-boot-tool kernel pin VERSION && proxmox-boot-tool refresh"
	if c, overridden := b.Overriding(bad); overridden {
		saw = c.Override + " selects"
		fix = c.Fix
	} else if bad == b.OneShotPin || bad == b.Pin {
		saw = "the next boot is pinned to"
		fix = "remove the pin with proxmox-boot-tool kernel unpin"
	}
	return &module.Refusal{
		Host: host, Gate: gate,
		Saw:  saw + " kernel " + bad + ", which is blocked",
		Want: "a kernel that was not rolled back",
		Look: "proxmox-boot-tool kernel list",
		Fix:  fix + ", or allow the kernel: " + packages.HowToAllow("kernel"),
	}
}

// Report says what an upgrade leaves out, and which of the words that are to allow something never meant anything.
func Report(ctx context.Context, t module.Target, host string, s packages.State, words []string) error {
	everRejected := packages.Rejections(lists.Map(s.Boot.Rejected, func(r packages.Rejection) packages.Rejection {
		r.Allowed = false
		return r
	}))
	for _, word := range words {
		if len(everRejected.Named([]string{word})) == 0 {
			t.Warn("", "allow_rejected: no blocked version matches "+word+"; pxrun status lists the blocked versions")
		}
	}
	if left := s.LeftOut(); len(left) > 0 {
		t.Warn("", "these package versions were rolled back and are blocked: "+
			humanize.Few(lists.Map(left, packages.Rejection.String), 10)+
			". Newer versions will be installed. To unblock a version, list it in the argument allow_rejected")
	}
	kept := lists.Without(s.Upgrade.KeptBack, s.Held...)
	if len(kept) == 0 || len(s.Boot.Rejected.Open(s.Versions)) == 0 {
		return nil
	}
	return reportNeeded(ctx, t, host, s, kept)
}
