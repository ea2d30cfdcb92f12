package checks

// incidentChecks declares the checks for incidents: failures since the start of an update, such as a crashed guest,
// which stop the upgrade of further nodes. Forms shows how the problems are named, and Accept how a user may accept
// them: with a wildcard (ByPattern) or, where data is at risk, only ByFullName. pxrun never suggests accepting the
// problems in OutageRisk.
var incidentChecks = []Entry{
	{Name: "boot", Forms: []string{"boot:NODE"}, Accept: ByPattern},         // a node was fenced or reset
	{Name: "crash", Forms: []string{"crash:NODE:GUEST"}, Accept: ByPattern}, // a guest has crashed
	{Name: "start", Forms: []string{"start:NODE:GUEST"}, Accept: ByPattern}, // a guest has failed to start
	{Name: "agent", Forms: []string{"agent:NODE:GUEST"}, Accept: ByPattern}, // a guest agent no longer responds
	{
		Name: "function", Forms: []string{"function:NODE:FUNCTION"}, Accept: ByPattern, // the API or a tool such as qm does not work
		OutageRisk: []string{"function:NODE:qm", "function:NODE:pct", "function:NODE:ha"},
	},
	{Name: "daemon", Forms: []string{"daemon:NODE:SERVICE"}, Accept: ByPattern}, // a daemon has crashed
	{Name: "kernel", Forms: []string{"kernel:NODE"}, Accept: ByPattern},         // an oops, a lockup or a stall
	{Name: "storage_error", Forms: []string{"storage_error:NODE:DEVICE"}, Accept: ByPattern},
	{Name: "hardware", Forms: []string{"hardware:NODE:DEVICE"}, Accept: ByPattern},
	{Name: "device", Forms: []string{"device:NODE:GUEST"}, Accept: ByPattern},              // a container has started without its GPU
	{Name: "nic", Forms: []string{"nic:NODE:INTERFACE"}, Accept: ByPattern},                // a network card has hung
	{Name: "backup", Forms: []string{"backup:NODE", "backup:NODE:ID"}, Accept: ByFullName}, // a backup has failed
	{Name: "unread", Forms: []string{"unread:NODE"}, Accept: ByPattern},                    // the logs cannot be read
}
