package checks

// upgradeChecks are made only before or after the work on a node.
var upgradeChecks = []Entry{
	{Name: "ceph_stop", Forms: []string{"ceph_stop:NODE"}},
	{Name: "busy", Forms: []string{"busy:NODE:TASK"}, Accept: ByPattern},
	{Name: "migration_network", Forms: []string{"migration_network:NODE:TARGET"}, Accept: ByPattern},
	{Name: "cannot_start", Forms: []string{"cannot_start:GUEST"}, Accept: ByPattern},
	{Name: "network", Forms: []string{"network:NODE:INTERFACE"}, Accept: ByPattern},
	{Name: "next_boot", Forms: []string{"next_boot:NODE:FINDING"}, Accept: ByPattern},
}
