package incident

import (
	"slices"
	"time"
)

// candidate is an event that a detector has found. It is an incident unless a rule dismisses it.
type candidate struct {
	Incident
	// fault tells apart the different faults of one subject. It is empty if the traces do not give the cause.
	fault string

	// The rest is evidence for the rules. Each detector sets what it has.
	node    *node
	entry   entry
	end     end
	task    task
	replica replica
	reboot  reboot
	disk    deviceError
	// hardware is set for the kind Hardware.
	hardware deviceError
	// failure is the error message of Proxmox VE for a start, backup or replication.
	failure string
	// shared says that another node's outage can cause this loss of redundancy.
	shared bool
	// passed says that the previous reading had this state, and the present reading has not.
	passed bool
}

// rule dismisses candidates of some kinds. Without kinds it applies to all.
type rule struct {
	name    string
	kinds   []Kind
	applies func(search, candidate) bool
}

// RuleRollback dismisses the incidents of the update that is being rolled back.
const RuleRollback = "rolled-back-update"

// rules are all reasons for which an event is not an incident. The first rule that applies is logged.
// Each rule needs a row in docs/reference/upgrade-failure-rules.md and an example in rules_test.go.
var rules = []rule{
	{"recovered", nil, func(_ search, c candidate) bool { return c.passed }},

	{"planned-reboot", []Kind{Boot}, search.plannedReboot},
	{"empty-node-reboot", []Kind{Boot}, search.emptyNodeReboot},
	{"offline-before", []Kind{Unread}, search.offlineBefore},
	{"expected-outage", []Kind{Unread}, search.expectedOutage},
	{"other-node-down", []Kind{Redundancy}, search.otherNodeDown},
	{"node-shutdown", []Kind{Crash, Daemon, Redundancy, StorageError, Hardware}, search.nodeShutdown},

	{"retry-at-boot", []Kind{Daemon}, search.retryAtBoot},
	{"qdevice-restart", []Kind{Daemon}, search.qdeviceRestart},
	{"no-process-died", []Kind{Daemon}, search.noProcessDied},
	{"container-process", []Kind{Daemon}, search.containerProcess},

	{"removable-media", []Kind{StorageError}, search.removableMedia},
	{"guest-volume", []Kind{StorageError}, search.guestVolume},
	{"volume-scan", []Kind{StorageError}, search.volumeScan},
	{"passthrough", []Kind{StorageError}, search.passthrough},
	{"unsupported-request", []Kind{StorageError}, search.unsupportedRequest},
	{"corrected-error", []Kind{StorageError}, search.correctedError},
	{"empty-port", []Kind{StorageError}, search.emptyPort},
	{"driver-start", []Kind{StorageError}, search.driverStart},
	{"blocked-program", []Kind{StorageError}, search.blockedProgram},
	{"guest-device", []Kind{Hardware}, search.guestDeviceReset},
	{"every-boot", []Kind{StorageError, Hardware}, search.everyBoot},

	{"requested-stop", []Kind{Crash}, func(_ search, c candidate) bool { return c.end.requested }},
	{"stopped-by-backup", []Kind{Crash}, search.stoppedByBackup},
	{"vm-poweroff", []Kind{Crash}, func(_ search, c candidate) bool { return c.end.poweredOff() }},
	{"vm-terminated", []Kind{Crash}, func(_ search, c candidate) bool { return c.end.terminated }},
	{"vm-end-unknown", []Kind{Crash}, func(_ search, c candidate) bool { return c.end.unclear }},
	{"container-reboot", []Kind{Crash}, func(_ search, c candidate) bool { return c.end.rebooted }},
	{"container-poweroff", []Kind{Crash}, search.containerPoweroff},
	{"agent-busy", []Kind{Agent}, search.agentBusy},
	{"vm-untouched", []Kind{Agent}, search.vmUntouched},

	{"not-attempted", []Kind{Start, Backup, Replication}, func(_ search, c candidate) bool { return notTried(c.failure) }},
	{"older-qemu", []Kind{Start}, search.olderQEMU},
	{"invalid-guest", []Kind{Start}, search.invalidGuest},
	{"invalid-backup", []Kind{Backup}, search.invalidBackup},
	{"guest-locked", []Kind{Backup}, search.guestLocked},
	{"cut-by-reboot", []Kind{Backup}, search.cutByReboot},
	{"before-quorum", []Kind{Backup}, search.beforeQuorum},
	{"server-stopped", []Kind{Backup}, search.backupServerStopped},
	{"replication-outage", []Kind{Replication}, search.replicationOutage},
	{"not-upgraded", []Kind{Start, Backup, Replication}, search.notUpgraded},

	{"failed-before", []Kind{Function, Storage}, search.failedBefore},
	{"service-stopped", []Kind{Function}, search.stoppedInSoak},
	{"hanging-share", []Kind{Function, Storage}, search.waitsForShare},
	{"storage-off", []Kind{Storage}, search.storageIsOff},

	{"old-fault", nil, search.oldFault},
	{"old-cause", []Kind{Start, Backup, Replication, Paused, Agent, Daemon}, search.oldCause},
	{"accepted-cause", []Kind{Start, Backup, Replication, Paused, Agent}, search.acceptedCause},
	{"succeeded-later", []Kind{Start, Backup}, search.succeededLater},
	{RuleRollback, nil, search.rolledBackUpdate},
	{"abandoned-update", nil, func(s search, _ candidate) bool { return s.run.Abandoned }},
}

// ruleFor names the first rule that dismisses a candidate, or returns "".
func (s search) ruleFor(c candidate, table []rule) string {
	for _, r := range table {
		concerned := r.kinds == nil || slices.Contains(r.kinds, c.Kind)
		if concerned && r.applies(s, c) {
			return r.name
		}
	}
	return ""
}

// settlesWithin is how long after a boot the network and the other nodes may not be there yet.
const settlesWithin = 2 * time.Minute

func (s search) offlineBefore(c candidate) bool {
	_, marked := s.mark.Nodes[c.Node]
	return !marked
}

func (s search) expectedOutage(c candidate) bool {
	return c.node.silent != "" && slices.Contains(s.run.Out, c.Node)
}

func (s search) otherNodeDown(c candidate) bool {
	out := slices.ContainsFunc(s.run.Out, func(host string) bool {
		_, asked := s.node(host)
		return !asked || s.Report.OutOfService[host]
	})
	fallenSilent := slices.ContainsFunc(s.nodes, func(n node) bool {
		_, marked := s.mark.Nodes[n.host]
		return marked && n.silent != ""
	})
	return c.shared && (out || fallenSilent)
}

// A shutdown kills processes and disconnects storages. It explains no segfault, controller reset or uncorrected error.
func (search) nodeShutdown(c candidate) bool {
	unrelated := c.isSegfault() || c.disk.class == controllerReset || c.hardware.class == uncorrectedError
	return c.entry.inShutdown && !unrelated
}

func (s search) notUpgraded(c candidate) bool {
	switch c.Kind {
	case Start:
		return !s.mark.ran(c.subject) && !s.upgraded(*c.node, c.At)
	case Backup:
		return !s.upgraded(*c.node, c.task.Start)
	default:
		target, _ := s.node(c.replica.target)
		return !s.upgraded(*c.node, c.At) && !s.upgraded(target, c.At)
	}
}

func (s search) rolledBackUpdate(c candidate) bool {
	return s.run.OfUpdate != nil && s.run.OfUpdate(c.Incident) && s.Precedes(s.mark, c.Incident)
}
