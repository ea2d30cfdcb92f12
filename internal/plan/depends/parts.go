package depends

import (
	"slices"
	"strings"
)

// Part is when a recovery applies a task of the site.
type Part int

// The parts, in their order.
const (
	Frame  Part = iota // before the guests are restored
	Guests             // before they start
	Rest               // when they run
)

// Parts are the names of the parts.
var Parts = []string{"frame", "guests", "rest"}

// PartOf is the part of a module's tasks. fixed is false if only its place in the runbook can tell. namesGuests says that
// the task has the argument guest or guests.
func PartOf(module string, namesGuests bool) (part Part, fixed bool) {
	is := func(names string) bool { return slices.Contains(strings.Fields(names), module) }
	switch {
	case is("vm container"), is("firewall pool") && namesGuests:
		return Guests, true
	case is("acl backup_job failover_drill ha_resource ha_rule migrate move_disk replication restore_drill"):
		return Rest, true
	}
	return Frame, strings.HasPrefix(module, "ceph_") || strings.HasPrefix(module, "mapping_") ||
		is("api_object cluster_create datacenter file firewall image local_disk mount multipath network node_join pool") ||
		is("sdn_apply storage template zfs_dataset")
}
