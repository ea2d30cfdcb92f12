package checks

import (
	"slices"
	"strings"
)

// OldGroup is the group of the old override arguments in the built-in runbooks.
const OldGroup = "Old overrides"

// IsOldArgument reports whether acceptances have replaced an argument of a built-in runbook or module. Such an argument
// keeps working, and is listed only on request.
func IsOldArgument(owner, argument string) bool {
	switch argument {
	case "ignore": // a stop of the cluster has checks of its own
		return owner != "cluster_stop" && owner != "power_off"
	case "decided": // it also holds the answers for a major upgrade
		return owner != "major_upgrade" && owner != "major_check"
	}
	return slices.Contains(strings.Fields(`ignore_preflight ignore_checks ignore_findings tolerate ceph_accept allow_failed
		accept_incidents allow_inactive_storages`), argument)
}
