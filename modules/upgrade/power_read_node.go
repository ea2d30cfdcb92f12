package upgrade

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/power"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// powerNode is the state that a node can report without /etc/pve, during the stop or start of a whole cluster.
type powerNode struct {
	bootID  string
	running []string // the running guests, such as "vm:100"
	record  string   // the text of the node's shutdown record

	hasMonitor    bool // the node has a Ceph monitor
	hasCephConfig bool
	haRunning     bool // one of the two HA services has not stopped yet
	haOff         bool // one of the two HA services is not active

	offScheduled bool // pxrun has scheduled the node's power-off
	poweringOff  bool // that power-off has begun
	stopping     bool // the node is shutting down, for any reason
}

// powerNodeScript prints one fact on each line, then the line "record", and then the shutdown record.
const powerNodeScript = guest.RunningFunc + `echo "boot $(cat /proc/sys/kernel/random/boot_id)"
running_guests || exit 1
for d in /var/lib/ceph/mon/*; do [ ! -d "$d" ] || echo monitor; done
[ ! -L /etc/ceph/ceph.conf ] || echo ceph
[ ! -d ` + power.ScheduleDir + ` ] || echo ordered
[ ! -e ` + power.PoweringOffFile + ` ] || echo going
systemctl is-system-running
systemctl is-active pve-ha-lrm pve-ha-crm
echo record
[ ! -e ` + power.File + ` ] || cat ` + power.File

func readPowerNode(ctx context.Context, t module.Target, node string) (powerNode, error) {
	var n powerNode
	out, err := outputOf(ctx, t, node, "read guests and "+power.File, transport.Command{Script: powerNodeScript, Timeout: time.Minute})
	if err != nil {
		return n, err
	}
	head, record, _ := strings.Cut(out, "\nrecord\n")
	lines := strings.Split(head, "\n")
	has := func(words ...string) bool {
		return slices.ContainsFunc(words, func(w string) bool { return slices.Contains(lines, w) })
	}
	n = powerNode{
		bootID:        strings.TrimPrefix(lines[0], "boot "),
		record:        record,
		hasMonitor:    has("monitor"),
		hasCephConfig: has("ceph"),
		haRunning:     has("active", "activating", "deactivating"),
		haOff:         has("inactive", "failed", "deactivating"),
		offScheduled:  has("ordered"),
		poweringOff:   has("going"),
		stopping:      has("stopping"),
	}
	n.running = slices.DeleteFunc(lines, func(l string) bool { return !strings.HasPrefix(l, "vm:") && !strings.HasPrefix(l, "ct:") })
	return n, nil
}

// isRebooting reports whether something other than pxrun is shutting the node down, which cancels the scheduled
// power-off.
func (n powerNode) isRebooting() bool { return n.stopping && !n.poweringOff }
