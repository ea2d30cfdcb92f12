package checks

import (
	"slices"
	"strings"
)

// OldGroup is the heading for the old arguments (see below) in a built-in runbook's list of arguments.
const OldGroup = "Old overrides"

// IsOldArgument reports whether --accept and accept blocks have replaced an argument that ignores problems. owner is its
// built-in runbook or module. Such an argument keeps working, but only verbose help lists it.
func IsOldArgument(owner, argument string) bool {
	switch argument {
	case "ignore": // still current for a stop of the cluster, which has checks of its own
		return owner != "cluster_stop" && owner != "power_off"
	case "decided": // still current for a major upgrade, where it holds the user's answers
		return owner != "major_upgrade" && owner != "major_check"
	}
	return slices.Contains(strings.Fields(`ignore_preflight ignore_checks ignore_findings tolerate ceph_accept allow_failed
		accept_incidents allow_inactive_storages`), argument)
}
