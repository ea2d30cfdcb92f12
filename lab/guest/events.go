package guest

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"github.com/pxrun/pxrun/lab/machine"
)

// Event is something that happens to a running guest without a task.
type Event int

// The events. Those from OutOfMemory on happen only to VMs.
const (
	PowersOff Event = iota
	Reboots
	Segfault
	Killed
	OutOfMemory
	IOError
	InternalError
	AgentHangs
)

// QEMU's run states after an error.
const (
	ioError       = "io-error"
	internalError = "internal-error"
)

// Crash ends a guest's process as a crash does.
func (h *Host) Crash(id int) error {
	_, err := h.Befall(strconv.Itoa(id), Segfault)
	return err
}

// Befall lets an event happen to a guest on the node, and returns its ID. which is an ID, or "vm", "ct" or "" for the
// last such guest to arrive.
func (h *Host) Befall(which string, event Event) (int, error) {
	if _, err := strconv.Atoi(which); err != nil && !slices.Contains([]string{"", vm.sid, ct.sid}, which) {
		return 0, fmt.Errorf("invalid guest ID %q: use a number such as 100, vm or ct", which)
	}
	i := h.lastToArrive(which, event)
	if i == nil {
		return 0, fmt.Errorf("no such guest runs on %s, or this cannot happen to it", h.name)
	}
	pid := i.daemon.PID()
	switch event {
	case PowersOff:
		h.powerOffInside(i)
	case Reboots:
		h.rebootInside(i)
	case Segfault:
		h.m.LogSegfault(map[*kind]string{vm: "kvm", ct: "lxc-start"}[i.k], pid)
		h.m.Kill(pid, machine.SIGSEGV)
	case Killed:
		h.m.Kill(pid, machine.SIGKILL)
	case OutOfMemory:
		h.forget(i)
		h.m.Kill(pid, machine.SIGKILL)
		h.m.LogOutOfMemory("/qemu.slice/"+i.unit(), "kvm", pid, vm.memoryOf(i.conf))
		h.logTapsGone(i, false)
		h.cleanUpAfter(i, false, false)
	case IOError:
		h.w.setHalted(i, ioError)
	case InternalError:
		h.logQEMU(i, "KVM internal error. Suberror: 1")
		h.logQEMU(i, "emulation failure")
		h.w.setHalted(i, internalError)
	case AgentHangs:
		h.w.under(func() { i.mute = true })
	}
	return i.id, nil
}

// Recover ends what lasts of an event, wherever the guest is by now.
func (w *World) Recover(id int, event Event) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, h := range w.hosts {
		switch i := h.running[id]; {
		case i == nil:
		case event == AgentHangs:
			i.mute = false
		case event == IOError, event == InternalError:
			i.halted = ""
			w.trackOutage(id)
		}
	}
}

// under makes a change under the world's lock.
func (w *World) under(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

func (h *Host) lastToArrive(which string, event Event) (last *instance) {
	h.w.mu.Lock()
	defer h.w.mu.Unlock()
	for _, i := range h.running {
		named := which == "" || which == i.k.sid || which == strconv.Itoa(i.id)
		if named && i.admits(event) && (last == nil || i.daemon.PID() > last.daemon.PID()) {
			last = i
		}
	}
	return last
}

// admits reports whether an event can happen to the guest. The lock is held.
func (i *instance) admits(event Event) bool {
	switch {
	case i.status() != "running":
		return false
	case event == AgentHangs:
		return agentEnabled(i.conf.Values["agent"]) && !i.mute
	}
	return i.k == vm || event < OutOfMemory
}

// rebootInside leaves a VM's QEMU alone, unless the VM has "reboot: 0". A container ends, and its unit is restarted without a task.
func (h *Host) rebootInside(i *instance) {
	if i.k == vm && i.conf.Values["reboot"] == "0" {
		h.goneDown(i)
		return
	}
	if i.k == vm {
		now := h.m.Clock().Elapsed()
		h.w.under(func() { i.booted, i.mute = now, false })
		return
	}
	h.goneDown(i)
	h.m.Work([]string{"systemctl", "--no-block", "restart", i.unit()}, func(ctx context.Context) {
		a := h.byDaemon(ctx)
		unlock, err := a.lockFile(ctx, ct, i.id)
		if err != nil {
			return
		}
		defer unlock()
		if conf, err := a.load(ct, i.id); err == nil && conf.Values["lock"] != "migrate" { // else LXC's hook refuses
			_ = a.launch(ctx, ct, i.id, startOptions{skipLock: true}, func(string) {}) // the journal has it
		}
	})
}
