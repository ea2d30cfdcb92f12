package checks

// This table declares the checks of an upgrade. `pxrun explain NAME` describes each.
//   - Forms shows how the problems are named. Transient problems end by themselves.
//   - Accept says whether a user may continue despite a problem, by its full name or also by a wildcard. Without it, nobody may.
//   - Levels names the degrees of severity from 2 on. From FatalLevel on, a problem cannot be accepted.
//   - OutageRisk (except for NoOutageRisk) and FailsRunAnyway match the problems that pxrun never suggests accepting.

// upgradeChecks are made only before or after the work on a node.
var upgradeChecks = []Entry{
	{Name: "votes", Forms: []string{"votes:NODE"}}, // no quorum without the node
	{Name: "corosync_restart", Forms: []string{"corosync_restart:NODE"}, Accept: ByFullName, OutageRisk: everyProblem},
	{Name: "essential", Forms: []string{"essential:NODE:NAME"}, Accept: ByFullName, OutageRisk: everyProblem},
	{Name: "public_secret", Forms: []string{"public_secret:NODE:PATH"}, Accept: ByPattern},
	{Name: "ceph_stop", Forms: []string{"ceph_stop:NODE"}}, // Ceph cannot tolerate the loss of the node
	{Name: "ceph_recovery", Forms: []string{"ceph_recovery"}, Transient: true},
	{Name: "ceph_ports", Forms: []string{"ceph_ports:NODE"}}, // the firewall blocks Ceph
	// A task such as a backup is running.
	{Name: "busy", Forms: []string{"busy:NODE:TASK"}, Accept: ByFullName, Transient: true, OutageRisk: everyProblem},
	{Name: "scheduled_reboot", Forms: []string{"scheduled_reboot:NODE"}, Accept: ByFullName, OutageRisk: everyProblem},
	{Name: "guest", Forms: []string{"guest:GUEST"}}, // it cannot leave its node
	// A drain must disable an HA rule that keeps guests apart.
	{Name: "shared_node", Forms: []string{"shared_node:RULE"}, Accept: ByPattern},
	{
		Name: "infrastructure", Accept: ByFullName,
		Forms: []string{
			"infrastructure:GUEST:REASON", "infrastructure:NODE:clients", "infrastructure:NODE:login", "infrastructure:NODE:unlocated",
			"infrastructure:NODE:vote", "infrastructure:NODE:unread",
		},
		FailsRunAnyway: []string{"*"}, OutageRisk: everyProblem,
	},
	{Name: "unreplicated_data", Forms: []string{"unreplicated_data:GUEST"}, Accept: ByFullName}, // HA would recover it from a replica
	{Name: "sole_replica", Forms: []string{"sole_replica:NODE:GUEST"}, Accept: ByFullName},      // a first sync would destroy it
	{Name: "patching", Forms: []string{"patching:GUEST:REASON", "patching:HOST:REASON"}, Accept: ByPattern},
	{Name: "old_snapshot", Forms: []string{"old_snapshot:GUEST:SNAPSHOT"}, Accept: ByFullName},
	{Name: "missing_data", Forms: []string{"missing_data:GUEST"}, Accept: ByFullName},
	{Name: "drain", Forms: []string{"drain:NODE:REASON"}},
	{Name: "apt", Forms: []string{"apt:NODE", "apt:NODE:TOPIC"}},
	{Name: "time_limit", Forms: []string{"time_limit:GUEST", "time_limit:NODE:PHASE"}, Accept: ByPattern},
	{Name: "held_back", Forms: []string{"held_back:PACKAGE"}, Accept: ByPattern},
	{
		Name: "migration_network", Forms: []string{"migration_network:NODE", "migration_network:NODE:TARGET"}, Accept: ByPattern,
		FailsRunAnyway: []string{"migration_network:NODE"},
	},
	{Name: "cannot_start", Forms: []string{"cannot_start:GUEST"}, Accept: ByPattern, OutageRisk: everyProblem},
	{Name: "guest_down", Forms: []string{"guest_down:GUEST"}, Accept: ByPattern, OutageRisk: everyProblem},
	{Name: "network", Forms: []string{"network:NODE:INTERFACE"}, Accept: ByPattern, OutageRisk: everyProblem},
	{
		Name: "next_boot", Forms: []string{"next_boot:NODE:FINDING"}, Accept: ByPattern, Levels: []string{"fatal"}, FatalLevel: 2,
		FailsRunAnyway: []string{"next_boot:NODE:network:service", "next_boot:NODE:service:pve-ha-lrm"},
		OutageRisk:     everyProblem,
		NoOutageRisk:   []string{"next_boot:NODE:service:pvestatd", "next_boot:NODE:service:pvescheduler"},
	},
	{Name: "major_upgrade", Forms: []string{"major_upgrade:NODE:FINDING"}},
	{Name: "upgraded", Forms: []string{"upgraded:NODE:PART"}, Accept: ByPattern}, // the new version is not running
	{Name: "shutdown", Forms: []string{"shutdown:SUBJECT"}, Accept: ByFullName},  // the cluster cannot stop cleanly
	{Name: "gate", Forms: []string{"gate:NODE:NAME"}, Accept: ByPattern},         // one of the site's own checks fails
	{Name: "gate_tag", Forms: []string{"gate_tag:TAG"}, Accept: ByPattern},       // no guest has a gate's tag
	{Name: "unverified", Forms: []string{"unverified:NODE:GATE"}},                // a gate cannot read its data
}
