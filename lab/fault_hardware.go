package lab

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/lab/hardware"
)

func bondMember(_ context.Context, l *Lab, h *host, f Fault) (func() error, error) {
	set := func(down bool) error {
		defer l.world.NetworkChanged()
		return h.bonds.SetDown(f.Value, down)
	}
	return func() error { return set(false) }, set(true)
}

func timeAway(_ context.Context, _ *Lab, h *host, _ Fault) (func() error, error) {
	return hardware.Cut(h.chrony)
}

// ailingDisk is a fault of a disk that its SMART values tell: "sdb:failing".
func ailingDisk(_ context.Context, _ *Lab, h *host, f Fault) (func() error, error) {
	if h.disks == nil {
		return nil, fmt.Errorf("%s has no local disks", h.spec.Name)
	}
	name, what, _ := strings.Cut(f.Value, ":")
	return func() error { return h.disks.Ail(name, "") }, h.disks.Ail(name, what)
}

func degradeArray(_ context.Context, _ *Lab, h *host, f Fault) (func() error, error) {
	if h.disks == nil {
		return nil, fmt.Errorf("%s has no local disks", h.spec.Name)
	}
	name := cmp.Or(f.Value, "md0")
	return func() error { return h.disks.DegradeArray(name, false) }, h.disks.DegradeArray(name, true)
}

func cutPath(_ context.Context, _ *Lab, h *host, f Fault) (func() error, error) {
	if h.disks == nil {
		return nil, fmt.Errorf("%s has no local disks", h.spec.Name)
	}
	return h.disks.CutPath(f.Value)
}
