package guest

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/lab/internal/pvecfg"
	"github.com/pxrun/pxrun/lab/machine"
)

// unit is the guest's name for systemd.
func (i *instance) unit() string {
	if i.k == vm {
		return fmt.Sprintf("%d.scope", i.id)
	}
	return fmt.Sprintf("pve-container@%d.service", i.id)
}

// containerUnit is known to the lab's systemd only from a failure until the next start.
func (i *instance) containerUnit() machine.Unit {
	return machine.Unit{Name: i.unit(), Description: fmt.Sprintf("PVE LXC Container: %d", i.id), Static: true}
}

func (h *Host) logStart(i *instance) {
	description := ""
	if i.k == ct {
		description = i.containerUnit().Description
		h.m.RemoveUnit(i.unit())
	}
	h.m.LogStarted(i.unit(), description)
}

func (h *Host) logFailedStart(i *instance) {
	h.logStart(i)
	if i.k == ct {
		h.m.AddUnit(i.containerUnit())
		h.m.ExitUnit(i.unit(), 1)
		return
	}
	h.m.LogResult(i.unit(), "success")
}

// logEnd writes the end of a guest's process, by a signal or in order. A scope has no main process, so systemd does
// not learn how QEMU ended.
func (h *Host) logEnd(i *instance, by machine.Signal) {
	if !h.m.Up() {
		return
	}
	if i.k == ct && by != 0 {
		h.m.AddUnit(i.containerUnit())
		h.m.KillUnit(i.unit(), by)
		return
	}
	if i.k == ct {
		h.m.LogResult(i.unit(), "success")
		return
	}
	handled := by == machine.SIGTERM || by == machine.SIGINT || by == machine.SIGHUP
	if handled {
		h.logQEMU(i, fmt.Sprintf("kvm: terminating on signal %d", int(by)))
	}
	quit := by == 0 || handled
	h.logTapsGone(i, quit)
	if quit && i.daemon.PID()%4 != 0 { // a race, which real nodes lose about that often
		h.logEventDaemon(eventDaemonPID, "read: Connection reset by peer")
	}
	h.m.LogResult(i.unit(), "success")
	h.cleanUpAfter(i)
}

const eventDaemonPID = 396

// logTapsGone is the kernel's word on a VM's NICs. A QEMU that quits unplugs them before it closes them.
func (h *Host) logTapsGone(i *instance, unplugged bool) {
	for _, key := range i.conf.nics() {
		if pvecfg.Properties(i.conf.Values[key])["bridge"] == "" {
			continue
		}
		tap := fmt.Sprintf("tap%di%s", i.id, key[len("net"):])
		if !unplugged {
			tap += " (unregistering)"
		}
		h.m.LogKernel(6, tap+": left allmulticast mode")
	}
}

func (h *Host) logQEMU(i *instance, text string) {
	h.m.Log(machine.Entry{Unit: i.unit(), Ident: "QEMU", PID: i.daemon.PID(), Priority: 3, Text: text})
}

func (h *Host) logEventDaemon(pid int, text string) {
	h.m.Log(machine.Entry{Unit: "qmeventd.service", Ident: "qmeventd", PID: pid, Priority: 6, Text: text})
}

// cleanupDelay is how long qm takes to load.
const cleanupDelay = 700 * time.Millisecond

// cleanUpAfter is the qm cleanup that qmeventd runs whenever a QEMU has gone. It is silent if the VM has migrated.
func (h *Host) cleanUpAfter(i *instance) {
	id := strconv.Itoa(i.id)
	h.m.Work([]string{"/usr/sbin/qm", "cleanup", id}, func(ctx context.Context) {
		if h.m.Sleep(ctx, cleanupDelay) != nil {
			return
		}
		if _, err := h.byDaemon(ctx).load(vm, i.id); err != nil {
			return
		}
		h.logEventDaemon(machine.PID(ctx), "Starting cleanup for "+id)
		if !h.runs(i.id) {
			h.removeRunFiles(i.id)
			h.logEventDaemon(machine.PID(ctx), "Finished cleanup for "+id)
		} else if h.m.Sleep(ctx, 30*time.Second) == nil {
			h.logEventDaemon(machine.PID(ctx), "aborting cleanup, VM is still running after 30 seconds")
		}
	})
}
