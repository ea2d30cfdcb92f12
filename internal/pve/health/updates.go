package health

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/patch"
)

// listsOutdated allows for two failures of the daily update of Proxmox VE.
const listsOutdated = 3 * day

// OutdatedLists says why package lists of some age may lack updates; "" if they are recent.
func OutdatedLists(age time.Duration) string {
	if age <= listsOutdated {
		return ""
	}
	return fmt.Sprintf("the package lists are %d days old", age/day)
}

// IncompleteLists is OutdatedLists that also names the repositories which the last `apt update` has not reached.
func IncompleteLists(age time.Duration, r patch.Repositories) string {
	if len(r.Missing) > 0 {
		return "apt has no package list for " + few(r.Missing)
	}
	if old := OutdatedLists(age); old != "" {
		return old
	}
	lost := slices.DeleteFunc(slices.Sorted(maps.Keys(r.Ages)), func(name string) bool { return r.Ages[name] <= listsOutdated })
	if len(lost) > 0 {
		return fmt.Sprintf("for over %d days, apt has not reached %s", listsOutdated/day, few(lost))
	}
	return ""
}

const upgradeRemedy = "pxrun apply rolling_upgrade"

// UpdateCache holds apt's last answer, by host. Each node checks that its entry is still valid.
type UpdateCache map[string]packages.Upgradable

// Updates are the packages that have a newer version in the node's package lists.
type Updates struct {
	Packages []string `json:"packages"`
	// Security is nil if the node has no list of a security suite.
	Security []string `json:"security"`
	// Fetched is when the lists were fetched, and Age how long ago; both are zero if the sources have changed since.
	Fetched time.Time     `json:"fetched,omitzero"`
	Age     time.Duration `json:"age_ns,omitempty"`
	// Incomplete says why there may be more.
	Incomplete string `json:"incomplete,omitempty"`
}

func (u *Maintenance) updates(n Node, cache UpdateCache, rejected packages.Rejections) *Updates {
	const look = "apt list --upgradable"
	var found packages.Upgradable
	var lists packages.Lists
	text, err := n.text("u_updates")
	if err == nil {
		found, lists, err = packages.ParseUpgradable(text, cache[n.Host], n.Time)
	}
	if err != nil {
		u.unreadable(n, "updates", "the pending updates", err, look)
		return nil
	}
	cache[n.Host] = found
	found = found.Without(rejected)
	up := &Updates{Packages: append([]string{}, found.Names...), Fetched: lists.Fetched}
	if !lists.Fetched.IsZero() {
		up.Age = n.Time.Sub(lists.Fetched).Truncate(time.Second)
	}
	if lists.Security || len(found.Security) > 0 {
		up.Security = append([]string{}, found.Security...)
	}
	switch {
	case lists.Fetched.IsZero():
		up.Incomplete = "apt's sources have changed since the package lists were fetched"
	case !lists.PVE:
		up.Incomplete = "apt has no package list for Proxmox VE"
	case !lists.Open && !slices.ContainsFunc(u.Expiries, func(e Expiry) bool { return e.Node == n.Host && e.Status == "active" }):
		up.Incomplete = "the enterprise repository needs an active subscription"
	case up.Security == nil:
		up.Incomplete = "apt has no package list for Debian's security updates"
	default:
		up.Incomplete = OutdatedLists(up.Age)
	}
	if up.Incomplete != "" {
		u.warn(n.Host, "updates", "updates may be missing: "+up.Incomplete, "apt-cache policy", "run apt-get update, and fix repositories that fail or are missing")
	}
	if len(up.Security) > 0 {
		u.warn(n.Host, "security", "security updates are pending: "+few(up.Security), look, upgradeRemedy)
	}
	return up
}
