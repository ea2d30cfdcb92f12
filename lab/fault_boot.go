package lab

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/hardware"
	"github.com/pxrun/pxrun/lab/machine"
)

// bootPhases are the points of a node's start at which a fault can strike: after firmware and boot loader, before the first unit.
var bootPhases = []string{"boot:start", "boot:done"}

// boot decides how a host comes up.
func (h *host) boot(ctx context.Context) (machine.Boot, error) {
	var way machine.Boot
	if h.loader != nil {
		way = h.loader.Boot()
		way.Stuck = way.Stuck || h.startup.Boot(way.Kernel) != nil
	}
	if way.Stuck {
		return way, nil
	}
	flaw := h.flawOf(way.Kernel)
	if flaw == kernelPanic || flaw == kernelNoRoot {
		h.resetAfterPanic(ctx, flaw)
		return machine.Boot{Stuck: true}, nil
	}
	h.driveInterfaces(flaw != kernelNoNetwork)
	return way, h.lab.interrupt(ctx, h.spec.Name, "boot:start")
}

// bootFaults are those of a node's start.
func bootFaults(add addKind) {
	add("old-kernel", "the boot loader was not updated: the node boots its previous kernel", "", true, oldKernel)
	add("kernel-hang", "a kernel hangs at boot until a power cycle, which boots the boot loader's next choice",
		"kernel, with :late to hang after the first units (default: all except the running kernel)", true, hangKernel)
	kernelFaults(add)
	add("unit-fails", "a systemd unit fails to start", "unit", true, failUnit)
	add("nic-renamed", "a NIC is renamed: it is down and has no address", "name or address, and new name: vmbr1=enp5s0 (default: the last NIC)", true, renameNIC)
	for _, flaw := range hardware.Flaws {
		add(flaw.Name, flaw.Summary, "", true, func(ctx context.Context, _ *Lab, h *host, _ Fault) (func() error, error) {
			if err := h.needLoader(); err != nil {
				return nil, err
			}
			return flaw.Add(h.startup, ctx)
		})
	}
}

func (h *host) needLoader() error {
	if h.loader == nil {
		return notANode(h.spec.Name)
	}
	return nil
}

func oldKernel(_ context.Context, _ *Lab, h *host, _ Fault) (func() error, error) {
	if err := h.needLoader(); err != nil {
		return nil, err
	}
	h.loader.SetStale(true)
	return func() error { h.loader.SetStale(false); return nil }, nil
}

func hangKernel(_ context.Context, _ *Lab, h *host, f Fault) (func() error, error) {
	if err := h.needLoader(); err != nil {
		return nil, err
	}
	kernel, late := strings.CutSuffix(f.Value, "late")
	if kernel = strings.TrimSuffix(kernel, ":"); kernel == "" {
		kernel = "*"
	}
	h.loader.SetHang(kernel, late)
	return func() error { h.loader.SetHang("", false); return nil }, nil
}

func failUnit(_ context.Context, _ *Lab, h *host, f Fault) (func() error, error) {
	if f.Value == "" {
		return nil, fmt.Errorf("unit-fails needs the name of a unit")
	}
	h.machine.BreakUnit(f.Value, "main process exited, code=exited, status=1/FAILURE")
	return func() error { h.machine.BreakUnit(f.Value, ""); return nil }, nil
}

func renameNIC(_ context.Context, l *Lab, h *host, f Fault) (func() error, error) {
	which, name, _ := strings.Cut(f.Value, "=")
	before := h.machine.Interfaces()
	at := slices.IndexFunc(before, func(i machine.Interface) bool { return i.Name == which })
	if at < 0 {
		var err error
		if _, at, err = interfaceOf(h.machine, which); err != nil {
			return nil, err
		}
	}
	name = cmp.Or(name, "enp99s0")
	after := slices.Clone(before)
	after[at] = machine.Interface{Name: name, MTU: before[at].MTU, Down: true}
	set := func(list []machine.Interface) {
		h.machine.SetInterfaces(list)
		l.world.NetworkChanged()
	}
	set(after)
	return func() error { set(before); return nil }, nil
}
