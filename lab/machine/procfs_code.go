package machine

import (
	"slices"
	"strings"
	"time"
)

// programPackages are the packages of the programs that run for long. A Perl daemon's program is perl.
var programPackages = map[string]string{
	"kvm": "pve-qemu-kvm", "lxcfs": "lxcfs", "watchdog-mux": "pve-ha-manager", "corosync": "corosync",
	"pmxcfs": "pve-cluster", "ceph-mon": "ceph-mon", "ceph-mgr": "ceph-mgr", "ceph-osd": "ceph-osd", "ceph-mds": "ceph-mds",
}

// executesOnReload are the daemons of Proxmox VE that replace their process image on SIGHUP.
var executesOnReload = []string{"pvedaemon", "pveproxy", "spiceproxy", "pvestatd", "pvescheduler", "pve-firewall"}

// reexecute notes that a process has loaded its code anew.
func (m *Machine) reexecute(pid int) { m.proc.executed.Store(pid, m.clock.Elapsed()) }

func (m *Machine) reloaded(name string) {
	u, _ := m.Unit(name)
	if slices.Contains(executesOnReload, strings.TrimSuffix(u.Name, ".service")) {
		m.reexecute(u.MainPID)
	}
}

// loadedAt is when a process has loaded its code.
func (m *Machine) loadedAt(one Process) time.Duration {
	value, _ := m.proc.executed.Load(one.PID)
	again, _ := value.(time.Duration)
	m.mu.Lock()
	defer m.mu.Unlock()
	return max(again, m.bootedAt+one.Started)
}

// mappedProgram is the program of a process as /proc/PID/maps has it.
func (m *Machine) mappedProgram(one Process) string {
	path, loaded := one.Argv[0], m.loadedAt(one)
	if path == "/usr/bin/kvm" { // a link
		path = "/usr/bin/qemu-system-x86_64"
	}
	m.packages.mu.Lock()
	defer m.packages.mu.Unlock()
	if at, ok := m.packages.unpacked[programPackages[lastName(one.Argv[0])]]; ok && at > loaded {
		return path + " (deleted)"
	}
	return path
}

// groupOf is the control group of a process.
func groupOf(one Process) string {
	template, _, instance := strings.Cut(one.unit, "@")
	switch {
	case one.PID == 1:
		return "/init.scope"
	case instance:
		return "/system.slice/system-" + strings.ReplaceAll(template, "-", `\x2d`) + ".slice/" + one.unit
	case one.unit != "":
		return "/system.slice/" + one.unit
	case len(one.Argv) > 2 && one.Argv[0] == "/usr/bin/kvm":
		return "/qemu.slice/" + one.Argv[2] + ".scope"
	case lastName(one.Argv[0]) == "lxc-start":
		return "/lxc.monitor/" + one.Argv[len(one.Argv)-1]
	}
	return "/user.slice/user-0.slice/session-1.scope"
}
