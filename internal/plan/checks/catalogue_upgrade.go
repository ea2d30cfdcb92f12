package checks

// These tables declare the checks of an upgrade. Forms shows how the problems of a check are named. Accept says whether
// a user may continue despite such a problem; without it, nobody may. Entry describes the other fields.

// upgradeChecks are made only before or after the work on a node.
var upgradeChecks = []Entry{
	{Name: "votes", Forms: []string{"votes:NODE"}},
	{Name: "corosync_restart", Forms: []string{"corosync_restart:NODE"}, Accept: ByFullName, OutageRisk: everyProblem},
	{Name: "ceph_stop", Forms: []string{"ceph_stop:NODE"}},
	{Name: "ceph_recovery", Forms: []string{"ceph_recovery"}, Transient: true},
	{Name: "ceph_ports", Forms: []string{"ceph_ports:NODE"}},
	{Name: "busy", Forms: []string{"busy:NODE:TASK"}, Accept: ByFullName, Transient: true, OutageRisk: everyProblem},
	{Name: "guest", Forms: []string{"guest:GUEST"}},
	{
		Name: "infrastructure", Accept: ByFullName,
		Forms: []string{
			"infrastructure:GUEST:REASON", "infrastructure:NODE:clients", "infrastructure:NODE:login", "infrastructure:NODE:unlocated",
		},
		FailsRunAnyway: []string{"*"}, OutageRisk: everyProblem,
	},
	{Name: "drain", Forms: []string{"drain:NODE:REASON"}},
	{Name: "apt", Forms: []string{"apt:NODE", "apt:NODE:TOPIC"}},
	{Name: "time_limit", Forms: []string{"time_limit:GUEST", "time_limit:NODE:PHASE"}, Accept: ByPattern},
	{Name: "held_back", Forms: []string{"held_back:PACKAGE"}, Accept: ByPattern},
	{
		Name: "migration_network", Forms: []string{"migration_network:NODE", "migration_network:NODE:TARGET"}, Accept: ByPattern,
		FailsRunAnyway: []string{"migration_network:NODE"},
	},
	{Name: "cannot_start", Forms: []string{"cannot_start:GUEST"}, Accept: ByPattern, OutageRisk: everyProblem},
	{Name: "network", Forms: []string{"network:NODE:INTERFACE"}, Accept: ByPattern, OutageRisk: everyProblem},
	{
		Name: "next_boot", Forms: []string{"next_boot:NODE:FINDING"}, Accept: ByPattern, Levels: []string{"fatal"}, FatalLevel: 2,
		FailsRunAnyway: []string{"next_boot:NODE:network:service", "next_boot:NODE:service:pve-ha-lrm"},
		OutageRisk:     everyProblem,
		NoOutageRisk:   []string{"next_boot:NODE:service:pvestatd", "next_boot:NODE:service:pvescheduler"},
	},
	{Name: "major_upgrade", Forms: []string{"major_upgrade:NODE:FINDING"}},
	{Name: "upgraded", Forms: []string{"upgraded:NODE:PART"}, Accept: ByPattern},
	{Name: "shutdown", Forms: []string{"shutdown:SUBJECT"}, Accept: ByFullName},
	{Name: "unverified", Forms: []string{"unverified:NODE:GATE"}},
}
