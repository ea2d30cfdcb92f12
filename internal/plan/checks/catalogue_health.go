package checks

// healthChecks are those that pxrun status makes.
var healthChecks = []Entry{
	{Name: Offline, Forms: []string{"offline:NODE"}, Accept: ByFullName},
	{Name: "reachable", Forms: []string{"reachable:NODE"}, Accept: ByFullName},
	{Name: "membership", Forms: []string{"membership:NODE"}},
	{Name: "quorum", Forms: []string{"quorum:margin", "quorum:NODE"}, Accept: ByFullName, Levels: []string{"lost"}, NeverFrom: 2},
	{Name: "qdevice", Forms: []string{"qdevice"}, Accept: ByFullName},
	{Name: "pmxcfs", Forms: []string{"pmxcfs:NODE"}},
	{Name: "links", Forms: []string{"links:NODE:NUMBER", "links:NODE:NUMBER:slow"}, Accept: ByPattern, Levels: []string{"last"}, NeverFrom: 2},
	{Name: "time", Forms: []string{"time:NODE"}, Accept: ByPattern, Levels: []string{"apart"}},
	{Name: "services", Forms: []string{"services:NODE:SERVICE"}, Accept: ByPattern},
	{Name: "units", Forms: []string{"units:NODE:UNIT"}, Accept: ByPattern},
	{Name: "ha", Forms: []string{"ha:GUEST", "ha:NODE", "ha:master", "ha:disarmed"}, Accept: ByFullName},
	{Name: "maintenance", Forms: []string{"maintenance:NODE"}, Accept: ByPattern},
	{Name: "ceph", Forms: []string{"ceph:CHECK", "ceph:CHECK:SUBJECT"}, Accept: ByFullName},
	{Name: "ceph_unavailable", Forms: []string{"ceph_unavailable", "ceph_unavailable:CHECK"}},
	{Name: "ceph_flags", Forms: []string{"ceph_flags:FLAG", "ceph_flags:FLAG:SUBJECT"}, Accept: ByFullName},
	{Name: "storage", Forms: []string{"storage:STORAGE", "storage:NODE:STORAGE"}, Accept: ByPattern},
	{Name: "storage_full", Forms: []string{"storage_full:STORAGE", "storage_full:NODE:STORAGE"}, Accept: ByPattern, Levels: []string{"critical"}},
	{Name: "disk", Forms: []string{"disk:NODE:MOUNT"}, Accept: ByPattern, Levels: []string{"critical"}},
	{Name: "zfs", Forms: []string{"zfs:NODE:POOL", "zfs:NODE:POOL:FAULT"}, Accept: ByFullName},
	{Name: "raid", Forms: []string{"raid:NODE:ARRAY"}, Accept: ByFullName},
	{Name: "multipath", Forms: []string{"multipath:NODE:LUN"}, Accept: ByFullName},
	{Name: "bonds", Forms: []string{"bonds:NODE:BOND"}, Accept: ByPattern},
	{Name: "sshd", Forms: []string{"sshd:NODE:SETTING"}, Accept: ByPattern},
	{Name: "reloads", Forms: []string{"reloads:NODE:SERVICE"}, Accept: ByPattern},
	{Name: "certificate", Forms: []string{"certificate:NODE"}, Accept: ByPattern, Levels: []string{"expired"}},
	{Name: "replication", Forms: []string{"replication:NODE:JOB"}, Accept: ByFullName},
	{Name: "packages", Forms: []string{"packages:NODE"}, Accept: ByFullName},
}

// upkeepChecks are the routine maintenance that pxrun status reports.
var upkeepChecks = []Entry{}

// preflightChecks are made only by the module preflight.
var preflightChecks = []Entry{}
