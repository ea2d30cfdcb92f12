package lab

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/machine"
)

// symptomFaults are what a bad update does to a node, and what guests do by themselves that looks alike.
func symptomFaults(add addKind) {
	const anyGuest, anyVM = "guest ID, vm or ct (default: the last to arrive)", "VM ID (default: the last to arrive)"
	for _, k := range []struct {
		name, summary, value string
		event                guest.Event
	}{
		{"guest-crash", "a guest's process crashes", anyGuest, guest.Segfault},
		{"guest-kill", "a guest's process gets SIGKILL", anyGuest, guest.Killed},
		{"guest-oom", "the node runs out of memory and kills a VM", anyVM, guest.OutOfMemory},
		{"guest-io-error", "QEMU pauses a VM after a failed write", anyVM, guest.IOError},
		{"guest-internal-error", "QEMU pauses a VM after a KVM error", anyVM, guest.InternalError},
		{"guest-agent-silent", "a VM's agent stops responding until the VM boots again", anyVM, guest.AgentHangs},
		{"guest-poweroff", "a guest shuts itself down", anyGuest, guest.PowersOff},
		{"guest-reboot", "a guest reboots itself", anyGuest, guest.Reboots},
	} {
		add(k.name, k.summary, k.value, true, guestEvent(k.event))
	}
	add("daemon-crash", "a daemon crashes; systemd restarts it if its unit is configured to restart",
		"unit, such as pveproxy or ceph-mon (default: pvedaemon)", true, whileUp(crashDaemon))
	serviceFaults(add)
	add("kernel-oops", "the kernel logs an oops and keeps running", "", true, whileUp(oops))
	add("nic-hang", "a NIC's transmit queue hangs and its driver resets it", "NIC (default: eno1)", true, whileUp(hangNIC))
	add("reset", "the node resets without a shutdown, as after a panic or a fence", "", true, whileUp(reset))
}

func guestEvent(event guest.Event) strike {
	return func(_ context.Context, l *Lab, h *host, f Fault) (func() error, error) {
		g, err := guestsOf(l, h)
		if err != nil {
			return nil, err
		}
		which := f.Value
		if kind, ok := strings.CutPrefix(f.Phase, "guest:arrived:"); ok {
			which = cmp.Or(which, kind)
		}
		id, err := g.Befall(which, event)
		if err != nil {
			return nil, err
		}
		return func() error { l.guests.Recover(id, event); return nil }, nil
	}
}

// whileUp makes a fault of something that happens to a running machine and cannot be undone.
func whileUp(happen func(m *machine.Machine, value string) error) strike {
	return func(_ context.Context, _ *Lab, h *host, f Fault) (func() error, error) {
		if !h.machine.Up() {
			return nil, fmt.Errorf("%s is down", h.spec.Name)
		}
		return nil, happen(h.machine, f.Value)
	}
}

func crashDaemon(m *machine.Machine, name string) error {
	name = strings.TrimSuffix(cmp.Or(name, "pvedaemon"), ".service")
	for _, u := range m.Units() {
		named := u.Name == name+".service" || strings.HasPrefix(u.Name, name+"@")
		if named && u.Active == "active" && !u.Oneshot {
			if !strings.HasPrefix(name, "ceph-") { // those handle the signal, so the kernel says nothing
				m.LogSegfault(strings.Replace(name, "pve-cluster", "pmxcfs", 1), u.MainPID)
			}
			m.CrashUnit(u.Name, machine.SIGSEGV)
			return nil
		}
	}
	return fmt.Errorf("no daemon %s runs on %s", name, m.Name())
}

func oops(m *machine.Machine, _ string) error {
	m.LogKernel(1, "BUG: kernel NULL pointer dereference, address: 0000000000000008",
		"#PF: supervisor read access in kernel mode", "#PF: error_code(0x0000) - not-present page")
	headline := "Oops: 0000 [#1] PREEMPT SMP NOPTI"
	if machine.CompareVersions(m.Kernel(), "6.10") >= 0 {
		headline = "Oops: Oops: 0000 [#1] SMP NOPTI"
	}
	m.LogKernel(4, headline, "RIP: 0010:blk_flush_complete_seq+0x291/0x2d0", "Call Trace:",
		"---[ end trace 0000000000000000 ]---")
	return nil
}

func hangNIC(m *machine.Machine, nic string) error {
	device := "e1000e 0000:00:1f.6 " + cmp.Or(nic, "eno1") + ": "
	m.LogKernel(3, device+"Detected Hardware Unit Hang:\n  TDH                  <4b>\n  TDT                  <9e>")
	m.LogKernel(2, device+"NETDEV WATCHDOG: CPU: 1: transmit queue 0 timed out 5120 ms")
	m.LogKernel(3, device+"Reset adapter unexpectedly")
	m.LogKernel(6, device+"NIC Link is Up 1000 Mbps Full Duplex, Flow Control: None")
	return nil
}

func reset(m *machine.Machine, _ string) error {
	m.PowerOff()
	m.PowerOn()
	return nil
}
