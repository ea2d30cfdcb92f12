package infra

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// LoginScript repeats the iSCSI and NVMe logins of a node's boot. A boot gives up on a target that is not up yet, and
// Proxmox VE retries only the targets of storage.cfg. Both programs leave existing sessions alone.
const LoginScript = `{
	! command -v iscsiadm || timeout -s KILL 30 iscsiadm --mode node --loginall=automatic
	! command -v nvme || timeout -s KILL 30 nvme connect-all
} >/dev/null 2>&1`

// FindManualLogins returns, for each node, the storages and paths on targets that the node's boot does not log in to.
func FindManualLogins(site *guest.Site, locations []Location) Exports {
	found := Exports{}
	for _, l := range locations {
		if l.kind != manualKind {
			continue
		}
		for _, role := range diskRoles(site, Mount{Node: l.node, Path: l.host}) {
			found[l.node] = append(found[l.node], Export{client: l.node, role: role, storages: storagesOn(site, role, l.node)})
		}
	}
	return found
}

// WithLostLogins adds to an outage the guests that could not start after their node's reboot, because their disks need a
// manual login. runsOn is as for WithNodeDown.
func (s Servers) WithLostLogins(o Outage, node string, runsOn func(guest.Guest) string) Outage {
	if len(s.ManualLogins[node]) == 0 {
		return o
	}
	targets := Servers{Exports: s.ManualLogins, site: s.site}
	clients := lists.Filter(s.site.Guests, func(g guest.Guest) bool { return targets.NeedsNode(g, runsOn(g), node) })
	if len(clients) == 0 {
		return o
	}
	problem := checks.Problem{Check: Check, Node: node, Subject: "login"}
	o.Harms = append(slices.Clip(o.Harms), Harm{Node: node, Problem: problem, Diagnosis: module.Diagnosis{
		Saw: fmt.Sprintf("the boot of %s is not set up to log in to an iSCSI or NVMe target, so these guests could not start again: %s",
			node, strings.Join(lists.Map(clients, guest.Guest.String), ", ")),
		Want: "a login at boot", Look: "iscsiadm --mode session; nvme list-subsys",
		Fix: "run iscsiadm --mode node --targetname TARGET --op update --name node.startup --value automatic. " +
			"For NVMe, add the target's IP address to /etc/nvme/discovery.conf, and enable nvmf-autoconnect.service",
	}})
	return o
}
