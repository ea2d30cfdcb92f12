package guest

import (
	"context"
	"fmt"
	"strconv"
	"strings"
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
		h.finishPostStop(i.id)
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
// not learn how QEMU ended. byGuest says that the system inside has powered off.
func (h *Host) logEnd(i *instance, by machine.Signal, byGuest bool) {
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
		h.logEventDaemon(eventDaemonPID, "/usr/sbin/qmeventd /var/run/qmeventd.sock", "read: Connection reset by peer")
	}
	h.m.LogResult(i.unit(), "success")
	h.cleanUpAfter(i, quit, byGuest)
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

func (h *Host) logEventDaemon(pid int, command, text string) {
	h.m.Log(machine.Entry{Unit: "qmeventd.service", Ident: "qmeventd", PID: pid, Priority: 6, Text: text, Command: command})
}

// cleanupDelay is how long qm takes to load.
const cleanupDelay = 700 * time.Millisecond

// cleanUpAfter is the qm cleanup that qmeventd runs whenever a QEMU has gone. It is silent if the VM has migrated.
func (h *Host) cleanUpAfter(i *instance, quit, byGuest bool) {
	id := strconv.Itoa(i.id)
	digit := map[bool]string{false: "0", true: "1"}
	argv := []string{"/usr/sbin/qm", "cleanup", id, digit[quit], digit[byGuest]}
	h.m.Work(argv, func(ctx context.Context) {
		log := func(text string) { h.logEventDaemon(machine.PID(ctx), "/usr/bin/perl "+strings.Join(argv, " "), text) }
		if h.m.Sleep(ctx, cleanupDelay) != nil {
			return
		}
		if _, err := h.byDaemon(ctx).load(vm, i.id); err != nil {
			return
		}
		log("Starting cleanup for " + id)
		if !h.runs(i.id) {
			h.removeRunFiles(i.id)
			log("Finished cleanup for " + id)
		} else if h.m.Sleep(ctx, 30*time.Second) == nil {
			log("aborting cleanup, VM is still running after 30 seconds")
		}
	})
}
