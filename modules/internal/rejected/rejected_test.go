package rejected

import (
	"fmt"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/stretchr/testify/assert"
)

const older, good, bad = "6.8.1-1-pve", "6.8.2-1-pve", "6.8.4-1-pve"

func TestWhatADowngradeRejects(t *testing.T) {
	all := takenBack([]packages.Change{
		{Name: "app", From: "2", To: "1"}, {Name: "added", From: "1"}, {Name: "returns", To: "1"},
		{Name: "repaired", From: "1", To: "1"}, {Name: "proxmox-kernel-" + bad + "-signed", From: "6.8.4-1"},
	}, []string{older, good, bad})
	assert.Equal(t, "[app=2 proxmox-kernel-6.8=6.8.4-1]", fmt.Sprint(all))
	assert.False(t, all.HasKernel(good))
}

func TestTheAdminsPin(t *testing.T) {
	for pin, want := range map[string]struct {
		pin           string
		ours, refused bool
	}{"": {good, true, false}, good: {good, false, false}, older: {older, false, false}, bad: {good, true, true}} {
		b := packages.Boot{Running: good, Pin: pin, Kernels: []string{older, good, bad}}
		b.Initramfs, b.Rejected = b.Kernels, packages.Rejections{packages.RejectKernel(good, bad)}
		assert.Equal(t, want.pin, stayingOn(b, good).Pin, pin)
		assert.Equal(t, want.ours, stayingOn(b, good).HasLastingPin(), pin)
		assert.Equal(t, want.refused, len(RefuseBoot("pve1", b.WithCorrectedPin())) > 0, pin)
	}
}

func TestWhichRejectedVersionsAreNeeded(t *testing.T) {
	s := packages.State{Versions: map[string]string{"lib": "1"}}
	s.Boot.Rejected = packages.Rejections{packages.Reject("lib", "1", "3")}
	for record, want := range map[string]string{
		"Depends: lib:any (>= 2), new": "[lib=3] [new]",
		"Pre-Depends: lib (= 3)":       "[lib=3] []",
		"Breaks: lib (<< 2), new":      "[lib=3] []",
		"Depends: lib, lib (>= 1)":     "[] []",
		"Depends: lib (>= 4)":          "[] []",
		"Suggests: lib (>= 2)":         "[] []",
	} {
		assert.Equal(t, want, fmt.Sprint(unmet(record, s)), record)
	}
}
