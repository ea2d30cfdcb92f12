package incident

import (
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// These patterns are read by journalctl and by Go.
const (
	daemons = `pve-cluster|pmxcfs|corosync|corosync-qdevice|pvedaemon|pveproxy|pvestatd|pvescheduler|spiceproxy|qmeventd|` +
		`pve-ha-crm|pve-ha-lrm|watchdog-mux|pve-firewall|proxmox-firewall|pvefw-logger|pve-lxc-syscalld|lxcfs|rrdcached|` +
		`ceph-mon|ceph-mgr|ceph-osd|ceph-mds|ceph-radosgw`
	oops = `^(Oops|BUG: |kernel BUG at|general protection fault|invalid opcode:|divide error:|Kernel panic|PANIC|` +
		`Internal error: Oops)|BUG: soft lockup|hard LOCKUP|detected stalls? on CPU`
	// A worker that dies leaves its unit running.
	segfault     = `^(?:traps: )?(` + daemons + `)(?: wor\w*)?\[[0-9]+\]:? (?:segfault|general protection|trap)`
	memberFailed = `^md/raid[0-9]*:(\w+): Disk failure|multipath: .*Failing path ([0-9:]+)`
	nicHangs     = `Detected (Hardware|Tx) Unit Hang|NETDEV WATCHDOG|TX timeout|tx_timeout|transmit timed out`
)

var (
	daemonUnit       = lazy.Compile(`^(` + daemons + `)(@.*)?\.service$`)
	oopsLine         = lazy.Compile(oops)
	segfaultLine     = lazy.Compile(segfault)
	memberFailedLine = lazy.Compile(memberFailed)
	nicHangsLine     = lazy.Compile(nicHangs)
	nicName          = lazy.Compile(`NETDEV WATCHDOG: (\S+) \(|^\S+ \S+ ([^\s:]+): `)
)

// faults are the crashes of a node's daemons, kernel and devices.
func (n node) faults() []Incident {
	var all []Incident
	for _, e := range n.inService() {
		var i Incident
		if e.Transport == "kernel" {
			i = kernelFault(e.Text)
		} else if e.daemonCrashed() {
			name := strings.TrimSuffix(e.Unit, ".service")
			i = Incident{Kind: Daemon, subject: name, What: name + " crashed (" + e.Result + ")"}
		}
		if i.Kind != "" {
			i.Node, i.At, i.Look = n.host, e.at(), around(e.at())
			i.trouble = i.series()
			all = append(all, i)
		}
	}
	return all
}

func kernelFault(text string) Incident {
	line, _, _ := strings.Cut(text, "\n")
	line = strings.TrimRight(line, ": ")
	if m := segfaultLine.FindStringSubmatch(line); m != nil {
		return Incident{Kind: Daemon, subject: m[1], What: m[1] + " crashed: " + line}
	}
	if m := memberFailedLine.FindStringSubmatch(line); m != nil {
		return Incident{Kind: Redundancy, subject: m[1] + m[2], What: "a disk or a path failed: " + line}
	}
	if nicHangsLine.MatchString(line) {
		i := Incident{Kind: NIC, What: "a NIC hung: " + line}
		if m := nicName.FindStringSubmatch(line); m != nil {
			i.subject = m[1] + m[2]
		}
		return i
	}
	if oopsLine.MatchString(line) {
		return Incident{Kind: Kernel, What: "the kernel had an oops: " + line}
	}
	return Incident{}
}

// settlesWithin is how long after a boot the network and the other nodes may not be there yet.
const settlesWithin = 2 * time.Minute

// killed reports whether a unit's process has died, rather than exited.
func (e entry) killed() bool {
	return slices.Contains([]string{"signal", "core-dump", "watchdog", "oom-kill"}, e.Result)
}

// daemonCrashed lets a daemon exit and try again while its node boots. The QDevice exits whenever corosync restarts.
func (e entry) daemonCrashed() bool {
	if e.ID != unitFailed || !daemonUnit.MatchString(e.Unit) {
		return false
	}
	if e.Result != "exit-code" {
		return e.killed()
	}
	booting := e.sinceBoot() < settlesWithin
	return !booting && e.Unit != "corosync-qdevice.service"
}
