package lab

import (
	"context"
	"strconv"
	"strings"
	"time"
)

const (
	kernelPanic     = "kernel-panic"
	kernelNoRoot    = "kernel-no-root"
	kernelNoNetwork = "kernel-no-network"

	// rootWait is how long the initramfs waits for the root device.
	rootWait = 30 * time.Second
)

// kernelFlaw is how a kernel fails: the bad one, or without that all but the sound one.
type kernelFlaw struct{ kind, bad, sound string }

func kernelFaults(add addKind) {
	const value = "kernel (default: all except the running kernel)"
	add(kernelPanic, "a kernel panics at boot; the node resets only with the kernel argument panic=", value, true, flawKernel)
	add(kernelNoRoot, "a kernel finds no root file system; the node resets only with panic=", value, true, flawKernel)
	add(kernelNoNetwork, "a kernel boots with all its interfaces down", value, true, flawKernel)
}

func flawKernel(_ context.Context, _ *Lab, h *host, f Fault) (func() error, error) {
	if err := h.needLoader(); err != nil {
		return nil, err
	}
	h.flaw.Store(&kernelFlaw{kind: f.Kind, bad: f.Value, sound: h.machine.Kernel()})
	return func() error { h.flaw.Store(nil); return nil }, nil
}

// flawOf is the kind of fault that a kernel has; "" for none.
func (h *host) flawOf(kernel string) string {
	f := h.flaw.Load()
	if f != nil && (kernel == f.bad || (f.bad == "" && kernel != f.sound)) {
		return f.kind
	}
	return ""
}

// resetAfterPanic does what the kernel and the initramfs do with the argument panic=.
func (h *host) resetAfterPanic(ctx context.Context, flaw string) {
	line, _ := h.machine.FS.ReadFile("/proc/cmdline") // it is always there
	seconds := 0
	for argument := range strings.FieldsSeq(string(line)) {
		if value, ok := strings.CutPrefix(argument, "panic="); ok {
			seconds, _ = strconv.Atoi(value) // an invalid one waits forever
		}
	}
	wait := time.Duration(max(seconds, 0)) * time.Second
	if flaw == kernelNoRoot {
		wait += rootWait
	}
	if seconds != 0 && h.machine.Sleep(ctx, wait) == nil {
		h.machine.PowerOff()
		h.machine.PowerOn()
	}
}

// driveInterfaces takes all interfaces down for a kernel without drivers, and brings them back for the next.
func (h *host) driveInterfaces(driven bool) {
	if undriven := h.undriven.Swap(nil); undriven != nil {
		for _, name := range *undriven {
			h.machine.SetInterfaceDown(name, false)
		}
	}
	if driven {
		return
	}
	var names []string
	for _, one := range h.machine.Interfaces() {
		if !one.Down {
			names = append(names, one.Name)
			h.machine.SetInterfaceDown(one.Name, true)
		}
	}
	h.undriven.Store(&names)
}
