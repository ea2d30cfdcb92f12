package system

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// clusterUnits carry the cluster's membership and the guard that resets a node. Stopping one on a node with active HA
// services makes the node reset itself after a minute (reference §5.8, §14).
var clusterUnits = []string{"watchdog-mux", "pve-ha-crm", "pve-ha-lrm", "corosync", "pve-cluster"}

func (a serviceArgs) bare() string {
	return strings.TrimSuffix(strings.TrimSuffix(a.unit(), ".service"), ".socket")
}

func (a serviceArgs) guarded() bool { return slices.Contains(clusterUnits, a.bare()) && a.disrupts() }

func (a serviceArgs) disrupts() bool { return a.State == "stopped" || a.State == "restarted" }

// haActivity reads whether this node is in a cluster and whether its HA stack guards anything.
func haActivity() transport.Command {
	return transport.Command{Script: `# read whether HA is active
if [ -e /usr/bin/pvecm ]; then echo pve; fi
if [ -e /run/watchdog-mux.active ]; then echo watchdog; fi
if timeout 5 test -e /etc/pve/corosync.conf || [ -e /etc/corosync/corosync.conf ]; then echo cluster; fi
echo "lrm $(timeout 5 cat "/etc/pve/nodes/$(hostname)/lrm_status" 2>/dev/null | tr -d '\n')"
`}
}

// activity is what haActivity says.
type activity struct {
	pve, watchdog, cluster bool
	lrm                    string // the LRM's state; "" when it could not be read
}

func parseActivity(out string) activity {
	var a activity
	for line := range strings.Lines(out) {
		line = strings.TrimSpace(line)
		switch line {
		case "pve":
			a.pve = true
		case "watchdog":
			a.watchdog = true
		case "cluster":
			a.cluster = true
		}
		if text, ok := strings.CutPrefix(line, "lrm "); ok {
			if status, err := ha.ParseLRM([]byte(text)); err == nil {
				a.lrm = status.State
			}
		}
	}
	return a
}

// refuse says no to what reference §14 forbids. What could not be read counts as active.
func (a serviceArgs) refuse(host, verb string, r transport.Result) error {
	if verb != "stop" && verb != "restart" && verb != "disable" && verb != "mask" {
		return nil
	}
	if verb == "mask" && slices.Contains(clusterUnits, a.bare()) {
		return a.no(host, verb, "the node would boot without its cluster or HA services", "a unit that Proxmox VE does not require",
			"systemctl status "+a.unit(), "remove the masked argument")
	}
	if !a.guarded() || verb == "disable" {
		return nil
	}
	now := parseActivity(string(r.Stdout))
	switch {
	case r.Exit != 0:
		return a.no(host, verb, "the state of HA could not be read", "confirmation that pve-ha-lrm has no active services",
			"ha-manager status", "check why the node does not respond")
	case !now.pve && !now.cluster:
		return nil
	case now.watchdog || now.lrm == "active":
		return a.no(host, verb, "HA services are active on this node, so the watchdog would reset the node", "no active HA services on the node", "ha-manager status",
			"migrate the services away first: task \"drain\", or ha-manager crm-command node-maintenance enable "+host)
	case now.lrm == "":
		return a.no(host, verb, "the status of the local resource manager could not be read",
			"confirmation that pve-ha-lrm is idle", "ha-manager status", "retry when the state can be read")
	case a.bare() == "corosync" && now.cluster:
		return a.no(host, verb, "the node is a member of a cluster, and other hosts of the run may stop corosync at the same time",
			"one node at a time, with a check after each node",
			"corosync-quorumtool -s", "use a command task in a rolling block with max_unavailable = 1")
	}
	return nil
}

func (a serviceArgs) no(host, verb, saw, want, look, fix string) error {
	return &module.Refusal{Host: host, Gate: verb + " " + a.unit(), Saw: saw, Want: want, Look: look, Fix: fix}
}

var (
	// cephUnit matches the Ceph daemons that serve guests, and the targets and slices that contain them. No I/O needs a manager.
	cephUnit = lazy.Compile(`^(ceph\.target|ceph-(osd|mon|mds)(\.target|@.*)|system-ceph.x2d(osd|mon|mds)\.slice)$`)
	// redundantUnit matches a single daemon for which others can take over, with its kind and ID.
	redundantUnit = lazy.Compile(`^ceph-(mon|mds)@(\w.*)\.service$`)
	// guestUnit matches the units whose stop takes the network, the disks or the processes from a node's guests.
	// multipathd and iscsid are not among them: the kernel keeps their maps and sessions.
	guestUnit = lazy.Compile(`^((networking|openvswitch-switch|open-iscsi|pve-guests|lxc|lxcfs|pve-container@.*)\.service|qemu\.slice)$`)
)

// dependsOn reports whether a guest needs a guestUnit of its node.
func dependsOn(g guest.Guest, unit string) bool {
	switch unit {
	case "lxc.service", "lxcfs.service", fmt.Sprintf("pve-container@%d.service", g.ID):
		return g.Kind == guest.CT
	case "qemu.slice":
		return g.Kind == guest.VM
	}
	return !strings.Contains(unit, "@")
}

// cephTolerates reports whether a unit is the only one of Ceph that the runbook stops, and Ceph has a replacement for it.
// Ceph answers for one daemon, whereas tasks act on their hosts at the same time and do not wait for a daemon to rejoin.
func cephTolerates(ctx context.Context, t module.Target, unit string) bool {
	daemon := redundantUnit.FindStringSubmatch(unit)
	stops := 0
	for _, host := range t.Site().Hosts {
		for _, a := range depends.DeclaredOn[*serviceArgs](t, host.Name) {
			if a.disrupts() && cephUnit.MatchString(a.unit()) {
				stops++
			}
		}
	}
	return daemon != nil && stops == 1 &&
		members.Do(ctx, t, t.Host().Name, transport.Command{Argv: []string{"ceph", daemon[1], "ok-to-stop", daemon[2]}, Timeout: 30 * time.Second}) == nil
}

// guardGuests refuses to stop or restart a unit that guests need. If that problem is accepted, the change names the guests.
func guardGuests(ctx context.Context, t module.Target, c *module.Change, unit string) error {
	r := &module.Refusal{Host: c.Host, Gate: c.Summary, Want: "no interruption of guests", Look: "systemctl status " + unit}
	var err error
	switch {
	case cephUnit.MatchString(unit) && !cephTolerates(ctx, t, unit):
		c.Impact.Stops, _ = moves.Stops(ctx, t, c.Host, moves.OnCeph) // refused even if the guests are unknown
		r.Saw = "Ceph has not confirmed that these daemons may stop, and tasks act on their hosts at the same time. Guests on Ceph may freeze"
		r.Fix = "after an update, use a ceph_restart task or the runbook rolling_restart. " +
			"Otherwise, use the runbook maintenance or rolling_reboot, which take one node at a time and wait for Ceph"
	case !guestUnit.MatchString(unit) || t.Host().Node == nil:
		return nil
	case forecast.Of(t).On(c.Host).May(forecast.Drains), !t.Performing() && t.Tasks().RunsEarlierInBlock("drain", c.Host):
		c.Predicted = "an earlier task drains the node"
		return nil
	default:
		c.Impact.Stops, err = moves.Stops(ctx, t, c.Host, func(_ *guest.Site, g guest.Guest) bool { return g.Node == c.Host && dependsOn(g, unit) })
		if err == nil && len(c.Impact.Stops) == 0 {
			return nil
		}
		r.Saw = "guests on this node would stop, or lose their bridges or disks"
		r.Fix = "migrate the guests away first, with the runbook maintenance or a drain task. " +
			"To apply network settings, use a network task or ifreload -a, which keep the guests on their bridges"
	}
	return accept.Essential(t, unit, r)
}
