package checks

// These tables declare checks for the catalogue:
//   - Forms shows how the problems are named. Capitals are placeholders; CURE is what must be restarted.
//   - Accept says whether a user may continue despite a problem, by its full name or also by a wildcard. Without it, nobody may.
//   - Levels names the degrees of severity from 2 on. From FatalLevel on, a problem cannot be accepted.
//   - OutageRisk and FailsRunAnyway match the problems that pxrun never suggests accepting.
//   - Redundancy marks the loss of a redundant part, Unread an unreadable node, and OwnNode a fault that no other node can cause.
//   - Reads names the probes whose output the check judges.

// healthChecks are made both by pxrun status and by runs that need a healthy cluster.
var healthChecks = []Entry{
	{Name: Offline, Forms: []string{"offline:NODE"}, Accept: ByFullName},
	{Name: "reachable", Forms: []string{"reachable:NODE"}, Accept: ByFullName, Unread: true},
	{Name: "membership", Forms: []string{"membership:NODE"}},
	{Name: "quorum", Forms: []string{"quorum:margin", "quorum:NODE"}, Accept: ByFullName, Levels: []string{"lost"}, FatalLevel: 2},
	{Name: "qdevice", Forms: []string{"qdevice", "qdevice:none", "qdevice:removed", "qdevice:name"}, Accept: ByFullName},
	{Name: "pmxcfs", Forms: []string{"pmxcfs:NODE"}},
	{
		Name: "links", Forms: []string{"links:NODE:NUMBER", "links:NODE:NUMBER:SPEED"}, Accept: ByPattern, Redundancy: true,
		Levels: []string{"last"}, FatalLevel: 2,
	},
	{Name: "time", Forms: []string{"time:NODE"}, Accept: ByPattern, Levels: []string{"apart"}},
	{Name: "services", Forms: []string{"services:NODE:SERVICE"}, Accept: ByPattern, OutageRisk: vitalServices("services")},
	{Name: "units", Forms: []string{"units:NODE:UNIT"}, Accept: ByPattern, OutageRisk: vitalServices("units")},
	{Name: "ha", Forms: []string{"ha:GUEST", "ha:NODE", "ha:master", "ha:disarmed"}, Accept: ByFullName, FailsRunAnyway: []string{"ha:NODE"}},
	{Name: "maintenance", Forms: []string{"maintenance:NODE"}, Accept: ByPattern},
	{Name: "ceph", Forms: []string{"ceph:CHECK", "ceph:CHECK:SUBJECT"}, Accept: ByFullName},
	{Name: "ceph_unavailable", Forms: []string{"ceph_unavailable", "ceph_unavailable:CHECK"}},
	{Name: "ceph_flags", Forms: []string{"ceph_flags:FLAG", "ceph_flags:FLAG:SUBJECT"}, Accept: ByFullName},
	{Name: "storage_full", Forms: []string{"storage_full:STORAGE", "storage_full:NODE:STORAGE"}, Accept: ByPattern, Levels: []string{"critical"}},
	{
		Name: "disk", Forms: []string{"disk:NODE:MOUNT"}, Accept: ByPattern, Levels: []string{"critical"},
		OutageRisk: []string{"disk:NODE:/+critical"},
	},
	{
		Name: "zfs", Forms: []string{"zfs:NODE:POOL", "zfs:NODE:POOL:FAULT"}, Accept: ByFullName, Redundancy: true,
		OutageRisk: []string{"zfs:NODE:rpool", "zfs:NODE:*:suspended"}, OwnNode: true, Reads: []string{"h_zfs"},
	},
	{Name: "raid", Forms: []string{"raid:NODE:ARRAY"}, Accept: ByFullName, Redundancy: true, OwnNode: true, Reads: []string{"h_raid", "h_btrfs"}},
	{Name: "multipath", Forms: []string{"multipath:NODE:LUN"}, Accept: ByFullName, Redundancy: true, OwnNode: true, Reads: []string{"h_multipath"}},
	{Name: DRBD, Forms: []string{"drbd:NODE:FAULT"}, Accept: ByFullName, Redundancy: true, Reads: []string{"h_drbd"}},
	{Name: "bonds", Forms: []string{"bonds:NODE:BOND"}, Accept: ByPattern, Redundancy: true, Reads: []string{"h_bonds"}},
	{Name: "storage", Forms: []string{"storage:STORAGE", "storage:NODE:STORAGE"}, Accept: ByPattern, Reads: []string{"h_shares"}},
	{Name: "sshd", Forms: []string{"sshd:NODE"}, Accept: ByPattern, FailsRunAnyway: []string{"*"}, Reads: []string{"h_sshd"}},
	{Name: "reloads", Forms: []string{"reloads:NODE:SERVICE"}, Accept: ByPattern, OwnNode: true, Reads: []string{"h_reloads"}},
	{Name: "certificate", Forms: []string{"certificate:NODE", "certificate:NODE:web", "certificate:ca"}, Accept: ByPattern, Levels: []string{"expired"}},
	{Name: "replication", Forms: []string{"replication:NODE:ID", "replication:JOB"}, Accept: ByFullName},
	{
		Name: "configuration", Forms: []string{"configuration", "configuration:NODE", "configuration:NODE:LINK"}, Accept: ByFullName,
		OutageRisk: everyProblem,
	},
	{Name: "inventory", Forms: []string{"inventory:NODE", "inventory:NODE:SETTING"}, Accept: ByPattern},
	{Name: "join", Forms: []string{"join:NODE", "join:NODE:fresh"}, Accept: ByFullName},
	{Name: "release", Forms: []string{"release", "release:majors", "release:NODE", "release:NODE:FAULT"}, Accept: ByFullName},
	{Name: "stale", Forms: []string{"stale:NODE"}},
	{Name: "statistics", Forms: []string{"statistics:NODE"}, Accept: ByPattern},
	{Name: "memory", Forms: []string{"memory:NODE"}, Accept: ByPattern},
	{Name: "paused", Forms: []string{"paused:NODE:GUEST"}, Accept: ByPattern},
	{Name: "locked", Forms: []string{"locked:GUEST"}, Accept: ByPattern, FailsRunAnyway: []string{"*"}},
	{Name: "tasks", Forms: []string{"tasks:NODE"}, Accept: ByPattern},
	{Name: "jobs", Forms: []string{"jobs:NODE:UNIT"}, Accept: ByPattern},
	{Name: "run", Forms: []string{"run:RUN"}, Accept: ByPattern},
	{Name: "out_of_service", Forms: []string{"out_of_service", "out_of_service:NODE"}, Accept: ByFullName},
}

// maintenanceChecks are made only by the command pxrun status. They cover routine maintenance and the records of runs.
var maintenanceChecks = []Entry{
	{Name: "guest_policy", Forms: []string{"guest_policy:ID", "guest_policy:ID:IDENTITY", "guest_policy:ID:downtime"}, Accept: ByFullName},
	{Name: "packages", Forms: []string{"packages:NODE"}, Accept: ByFullName, OutageRisk: everyProblem},
	{Name: "updates", Forms: []string{"updates:NODE"}, Accept: ByPattern},
	{Name: "security", Forms: []string{"security:NODE"}, Accept: ByPattern},
	{Name: "reboot", Forms: []string{"reboot:NODE", "reboot:NODE:kernel"}, Accept: ByPattern},
	{Name: "rejected", Forms: []string{"rejected:NODE", "rejected:NODE:pin"}, Accept: ByPattern, OutageRisk: []string{"rejected:NODE"}},
	{Name: "esp", Forms: []string{"esp:NODE:UUID"}, Accept: ByPattern, OutageRisk: everyProblem},
	{Name: "old_code", Forms: []string{"old_code:NODE:CURE", "old_code:NODE:CURE:libraries"}, Accept: ByPattern},
	{Name: "subscription", Forms: []string{"subscription:NODE"}, Accept: ByPattern, Levels: []string{"invalid"}},
	{Name: "support", Forms: []string{"support:RELEASE", "support:RELEASE:newer"}, Accept: ByPattern},
	{Name: "ceph_upgrade", Forms: []string{"ceph_upgrade"}, Accept: ByPattern},
	{Name: "failover", Forms: []string{"failover:GUEST", "failover:rule:RULE", "failover:corosync"}, Accept: ByPattern},
	{Name: "stranded", Forms: []string{"stranded:DIRECTORY"}, Accept: ByFullName},
	{Name: "backups", Forms: []string{"backups:GUEST", "backups:GUEST:FAULT"}, Accept: ByFullName},
	{Name: "recovery", Forms: []string{"recovery:open", "recovery:job:JOB", "recovery:storage:STORAGE"}, Accept: ByFullName},
	{Name: "records", Forms: []string{"records"}, Accept: ByPattern},
	{Name: "question", Forms: []string{"question:RUN"}, Accept: ByPattern},
	{Name: "outbox", Forms: []string{"outbox"}, Accept: ByPattern},
	{Name: "schedule", Forms: []string{"schedule:NAME", "schedule:NAME:paused"}, Accept: ByPattern},
}

// preflightChecks are made only by the module preflight, except that any task can report unread output.
var preflightChecks = []Entry{
	{
		Name: "read", Forms: []string{"read:NODE:WHAT"}, Accept: ByFullName, Levels: []string{"essential"}, FatalLevel: 2,
		OutageRisk: []string{
			"read:NODE:udevadm", "read:NODE:ifquery", "read:NODE:grub-fstest", "read:NODE:efibootmgr", "read:NODE:fsck.fat", "read:NODE:dkms",
			"read:NODE:systemctl",
		},
	},
	{Name: "count", Forms: []string{"count"}, Accept: ByFullName},
	{Name: "root", Forms: []string{"root:NODE"}},
	{
		Name: "hostname", Forms: []string{"hostname:NODE:FAULT"}, Accept: ByPattern, FailsRunAnyway: []string{"hostname:NODE:loopback"},
		OutageRisk: everyProblem,
	},
	{Name: "unique", Forms: []string{"unique:NODE:WHAT"}, Accept: ByFullName},
	{Name: "link_setup", Forms: []string{"link_setup:FAULT", "link_setup:NODE:FAULT"}, Accept: ByFullName},
	{Name: "mtu", Forms: []string{"mtu:NODE:NUMBER"}, Accept: ByPattern},
	{Name: "ports", Forms: []string{"ports:NODE:PORT"}, Accept: ByPattern},
	{Name: "join_guests", Forms: []string{"join_guests:NODE"}},
	{Name: "backup_age", Forms: []string{"backup_age:GUEST"}, Accept: ByFullName},
}
