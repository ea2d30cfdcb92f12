package ha

import (
	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/machine"
)

// features are what the HA managers of Proxmox's releases differ in (reference §0).
type features struct {
	rules         bool // rules instead of groups
	fencing       bool // the row "fencing" and the words about watchdogs in the status; disarm-ha
	purge         bool // remove takes a resource out of its rules
	allGuests     bool // schedulers count running guests that are not under HA
	dynamic       bool // the dynamic scheduler and automatic rebalancing
	ownRebalance  bool // a resource has the option auto-rebalance
	negativeNodes bool // node affinity can be negative
	idleCommands  bool // the CRM consumes commands although there is no resource
	checkedModes  bool // node-maintenance refuses what the CRM would ignore
}

func featuresOf(r cluster.Release) features {
	since := func(version string) bool { return r.Has("pve-ha-manager", version) }
	return features{
		rules: r.Major() >= 9, idleCommands: machine.CompareVersions(r.Version, "8.3") >= 0,
		purge: since("5.0.7"), allGuests: since("5.1.2"), fencing: since("5.1.3"),
		dynamic: since("5.2.0"), ownRebalance: since("5.2.3"), negativeNodes: since("5.2.5"),
		checkedModes: since("5.2.7"),
	}
}
