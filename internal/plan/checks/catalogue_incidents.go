package checks

// incidentChecks declares the checks for incidents: failures since the start of an update, such as a crashed guest,
// which stop the upgrade of further nodes. Forms shows how the problems are named, and Accept how a user may accept
// them.
var incidentChecks = []Entry{
	{Name: "boot", Forms: []string{"boot:NODE"}, Accept: ByPattern},
	{Name: "crash", Forms: []string{"crash:NODE:GUEST"}, Accept: ByPattern},
	{Name: "start", Forms: []string{"start:NODE:GUEST"}, Accept: ByPattern},
	{Name: "agent", Forms: []string{"agent:NODE:GUEST"}, Accept: ByPattern},
	{
		Name: "function", Forms: []string{"function:NODE:FUNCTION"}, Accept: ByPattern,
		OutageRisk: []string{"function:NODE:qm", "function:NODE:pct", "function:NODE:ha"},
	},
	{Name: "daemon", Forms: []string{"daemon:NODE:SERVICE"}, Accept: ByPattern},
	{Name: "kernel", Forms: []string{"kernel:NODE"}, Accept: ByPattern},
	{Name: "storage_error", Forms: []string{"storage_error:NODE:DEVICE"}, Accept: ByPattern},
	{Name: "hardware", Forms: []string{"hardware:NODE:DEVICE"}, Accept: ByPattern},
	{Name: "nic", Forms: []string{"nic:NODE:INTERFACE"}, Accept: ByPattern},
	{Name: "backup", Forms: []string{"backup:NODE", "backup:NODE:ID"}, Accept: ByFullName},
	{Name: "unread", Forms: []string{"unread:NODE"}, Accept: ByPattern},
}
