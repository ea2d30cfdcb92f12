package incident

import (
	"cmp"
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
	memberFailed = `^md/raid[0-9]*:(\w+): Disk failure(?: on ([\w-]+))?|multipath: .*Failing path ([0-9:]+)`
	nicHangs     = `Detected (Hardware|Tx) Unit Hang|NETDEV WATCHDOG|TX timeout|tx_timeout|transmit timed out`
	oopsPlace    = `^RIP: 0010:(\w+)`
)

var (
	daemonUnit       = lazy.Compile(`^(` + daemons + `)(@.*)?\.service$`)
	oopsLine         = lazy.Compile(oops)
	segfaultLine     = lazy.Compile(segfault)
	memberFailedLine = lazy.Compile(memberFailed)
	nicHangsLine     = lazy.Compile(nicHangs)
	nicName          = lazy.Compile(`NETDEV WATCHDOG: (\S+) \(|^\S+ \S+ ([^\s:]+): `)
	oopsPlaceLine    = lazy.Compile(oopsPlace)
	bugName          = lazy.Compile(`^(?:BUG: |kernel BUG at|Kernel panic|PANIC:?)[^,:0-9]*`)
	stuckTask        = lazy.Compile(`soft lockup.*\[([^:/0-9]*)`)
	faultyFile       = lazy.Compile(` in ([a-zA-Z_-]+)`)
	// These programs also run in containers. They have no workers, so a crash of the node's own fails its unit.
	commonDaemon = lazy.Compile(`^(rrdcached|corosync|lxcfs|ceph-)`)
)

// faults are the failures of a node's daemons, kernel and devices.
func (s search) faults(n node) (all []candidate) {
	for at, e := range n.journal {
		c := candidate{node: &n, entry: e}
		switch {
		case e.Transport == "kernel":
			c.Incident, c.fault = s.kernelFault(n, at)
		case e.ID == unitFailed && daemonUnit.MatchString(e.Unit):
			name := strings.TrimSuffix(e.Unit, ".service")
			c.Incident = Incident{Kind: Daemon, subject: name, What: name + " crashed (" + e.Result + ")"}
			c.fault = e.Result
		}
		if c.Kind != "" {
			c.Node, c.At, c.Look = n.host, e.at(), around(e.at())
			c.trouble = c.series()
			all = append(all, c)
		}
	}
	return slices.Concat(all, s.storageErrors(n, n.journal), s.hardwareErrors(n, n.journal))
}

// kernelFault reads one entry of the node's journal.
func (s search) kernelFault(n node, at int) (i Incident, fault string) {
	e := n.journal[at]
	line, _, _ := strings.Cut(e.Text, "\n")
	line = strings.TrimRight(line, ": ")
	if m := segfaultLine.FindStringSubmatch(line); m != nil {
		return Incident{Kind: Daemon, subject: m[1], What: m[1] + " crashed: " + line}, "segfault" + faultyFile.FindString(line)
	}
	if m := memberFailedLine.FindStringSubmatch(line); m != nil {
		disk := cmp.Or(s.device(n, e.Boot, memberOf(m)).ID, memberOf(m))
		return Incident{Kind: Redundancy, subject: m[1] + m[3], What: "a disk or a path failed: " + line}, disk
	}
	if symptom := nicHangsLine.FindString(line); symptom != "" {
		i = Incident{Kind: NIC, What: "a NIC hung: " + line}
		m := nicName.FindStringSubmatch(line)
		if m == nil {
			driver, _, _ := strings.Cut(line, ": ")
			return i, driver + " " + symptom
		}
		i.subject = m[1] + m[2]
		return i, symptom
	}
	if oopsLine.MatchString(line) {
		return Incident{Kind: Kernel, What: "the kernel had an oops: " + line}, oopsFault(n.journal[at:])
	}
	return Incident{}, ""
}

// memberOf is the disk in a match of memberFailed.
func memberOf(match []string) string { return wholeDisk(match[2] + match[3]) }

// oopsFault identifies the oops that begins a journal by its type and function. A lockup or stall is interrupted at a
// random place, so its function does not count.
func oopsFault(journal []entry) string {
	first := journal[0]
	if m := stuckTask.FindStringSubmatch(first.Text); m != nil {
		return "soft lockup of " + m[1]
	}
	name := cmp.Or(bugName.FindString(first.Text), oopsLine.FindString(first.Text))
	if containsAny(name, "LOCKUP", "stall") {
		return name
	}
	for _, e := range journal {
		if e.at().Sub(first.at()) > oneEvent {
			break
		}
		if m := oopsPlaceLine.FindStringSubmatch(e.Text); m != nil {
			return name + " in " + m[1]
		}
	}
	return name
}

// killed reports whether a unit's process has died, rather than exited.
func (e entry) killed() bool {
	return slices.Contains([]string{"signal", "core-dump", "watchdog", "oom-kill"}, e.Result)
}

func (e entry) exited() bool { return e.Result == "exit-code" }

func (c candidate) isSegfault() bool { return c.Kind == Daemon && c.entry.Transport == "kernel" }

func (search) retryAtBoot(c candidate) bool {
	return c.entry.exited() && c.entry.sinceBoot() < settlesWithin
}

// The QDevice exits whenever corosync restarts.
func (search) qdeviceRestart(c candidate) bool {
	return c.entry.exited() && c.subject == "corosync-qdevice"
}

func (search) noProcessDied(c candidate) bool {
	return !c.isSegfault() && !c.entry.exited() && !c.entry.killed()
}

// coreDumpWithin is how long a core dump may delay the failure of a unit.
const coreDumpWithin = 5 * time.Minute

// The kernel logs the segfaults of containers too, and does not say whose process it was.
func (s search) containerProcess(c candidate) bool {
	if !c.isSegfault() || !commonDaemon.MatchString(c.subject) || c.entry.inShutdown {
		return false
	}
	guests := slices.Concat(c.node.running, s.mark.Nodes[c.Node].Running)
	hasContainers := slices.ContainsFunc(guests, func(key string) bool { return strings.HasPrefix(key, "ct") })
	for _, e := range c.node.journal {
		hasContainers = hasContainers || strings.HasPrefix(e.Unit, "pve-container@")
		delay := e.at().Sub(c.At)
		follows := delay >= -oneEvent && delay <= coreDumpWithin
		if follows && e.killed() && strings.HasPrefix(e.Unit, c.subject) {
			return false
		}
	}
	return hasContainers
}
