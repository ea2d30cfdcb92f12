package guarded

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// slowestLoss is how long corosync may take to count a loss. The revert and the new membership need the rest of the
// watchdog's time.
const slowestLoss = 20 * time.Second

var lossTimes = lazy.Compile(`totem\.(?:token|consensus) \(u32\) = (\d+)`)

// FencingProbe is what Fencing reads on every cluster.
func FencingProbe() transport.Command {
	return frame.Command(30*time.Second,
		frame.Read{Name: "totem", Seconds: 10, Command: "corosync-cmapctl runtime.config.totem"},
		frame.Read{Name: "quorum", Seconds: 10, Command: "corosync-quorumtool -siH"},
	)
}

// Fencing is for plans. It refuses a change that may cut a node off from corosync, if the HA watchdog could fire before the
// revert. everywhere says that the change may cut the other nodes off too. The caller adds the gate and the override.
func Fencing(ctx context.Context, t module.Target, node string, everywhere bool) (*module.Refusal, error) {
	conn, err := t.Conn(ctx, node)
	if err != nil {
		return nil, err
	}
	answers, err := frame.Ask(ctx, conn, FencingProbe())
	if err != nil {
		return nil, err
	}
	if answers.Get("totem").Hung() {
		return nil, fmt.Errorf("%s: corosync does not respond (check: systemctl status corosync)", node)
	}
	var loss time.Duration // stays 0 without corosync
	for _, m := range lossTimes.FindAllSubmatch(answers.Get("totem").Text, -1) {
		d, _ := time.ParseDuration(string(m[1]) + "ms") // digits
		loss += d
	}
	if loss <= slowestLoss {
		return nil, nil
	}
	state, err := ha.Read(ctx, node, conn)
	if err != nil {
		return nil, err
	}
	exposed := []string{node}
	if everywhere || !spare(answers.Get("quorum").Text) {
		exposed = append(exposed, slices.Sorted(maps.Keys(state.LRMs))...)
	}
	return armedAmong(state, exposed, loss), nil
}

// spare reports whether the others keep quorum without the node that has printed a status.
func spare(status []byte) bool {
	q, err := pve.ParseQuorum(status)
	if err != nil {
		return false
	}
	own := slices.IndexFunc(q.Members, func(m pve.QuorumMember) bool { return m.Local })
	return own >= 0 && q.Total-q.Members[own].Votes >= q.Quorum
}

func armedAmong(state *ha.State, nodes []string, loss time.Duration) *module.Refusal {
	fix := "disarm HA for the change: ha-manager crm-command disarm-ha freeze (pve-ha-manager 5.1.3 or later)"
	if len(nodes) == 1 {
		fix += "; or drain " + nodes[0] + " (ha-manager crm-command node-maintenance enable " + nodes[0] + "), " +
			"restart pve-ha-crm there if the node is the HA master, and apply with --limit " + nodes[0]
	}
	for _, node := range nodes {
		if why := state.ArmedOn(node); why != "" {
			return &module.Refusal{
				Host: nodes[0], Look: "ha-manager status; corosync-cmapctl runtime.config.totem", Fix: fix,
				Saw: fmt.Sprintf("corosync needs %.1f s to detect a lost node, and %s: the watchdog could reset the node before a bad change is reverted",
					loss.Seconds(), why),
				Want: fmt.Sprintf("no armed watchdog, or token and consensus timeouts of at most %.0f s in total", slowestLoss.Seconds()),
			}
		}
	}
	return nil
}
