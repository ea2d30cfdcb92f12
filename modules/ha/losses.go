package ha

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// recoveredAs returns the state in which HA would put a guest on another node if its own node is down, or "" if HA
// would leave the guest. HA also recovers a disabled guest until its node has confirmed the stop (Manager.pm, next_state_request_stop).
func (w *world) recoveredAs(s *ha.State, g ha.Guest) string {
	resource, _ := s.Resource(g.SID)
	service, _ := s.Service(g.SID)
	recovery := s.Recovery(w.nodes)
	targets, _ := recovery.TargetsAmong(g.SID, lists.Without(w.online, g.Node), recovery.RunsOn)
	parked := resource.State == "disabled" && service.State == "stopped"
	if resource.State == "ignored" || parked || len(targets) == 0 {
		return ""
	}
	return resource.State
}

// recoveredByEdit reports whether the task's edits make HA take a guest from a node that is down.
func (w *world) recoveredByEdit(g ha.Guest) bool {
	if slices.Contains(w.online, g.Node) {
		return false
	}
	after := w.recoveredAs(w.State, g)
	return after != "" && after != w.recoveredAs(w.before, g)
}

const keepData = `bring the guest's node back online first. Until then, an ha_resource task with state = "ignored" keeps the guest on that node`

// CheckRecovery refuses another module's edit of HA that recovers a guest from its replica, unless the loss is accepted.
func CheckRecovery(ctx context.Context, t module.Target, e moves.Edit, c *module.Change) error {
	site, err := moves.Read(ctx, t, c.Host)
	if err != nil {
		return err
	}
	w := &world{before: e.Before, State: e.After, nodes: e.Nodes, online: lists.Filter(e.Nodes, site.Online), actor: c.Host}
	return w.declareLosses(ctx, t, c, w.recoveredByEdit, keepData)
}

// mayRunOn lists the guests of a node that are not known to be stopped.
func (w *world) mayRunOn(node string) []ha.Guest {
	return lists.Filter(w.Guests, func(g ha.Guest) bool { return g.Node == node && g.Running != "stopped" && !g.Template })
}

// planOutage completes a change that resets its host without a drain, with the guests that stop and the data that is lost.
func planOutage(ctx context.Context, t module.Target, c module.Change) ([]module.Change, error) {
	w, err := lookAhead(ctx, t)
	if err != nil { // a node without a quorate cluster is what the power is cut for
		c.Impact.Outages = []string{"any guests on " + c.Host + ", which pxrun cannot list"}
		return []module.Change{c}, nil //nolint:nilerr // the plan says what is unknown
	}
	for _, g := range w.mayRunOn(c.Host) {
		c.Impact.Stops = append(c.Impact.Stops, module.Stop{Guest: guest.Named(g).String()})
	}
	// HA recovers the guests of a node that has left the cluster, with or without this change.
	recovered := func(g ha.Guest) bool {
		return g.Node == c.Host && slices.Contains(w.online, g.Node) && w.recoveredAs(w.State, g) != ""
	}
	err = w.declareLosses(ctx, t, &c, recovered, "migrate the guest to another node first, which loses nothing")
	if err != nil {
		return nil, err
	}
	return []module.Change{c}, nil
}

// declareLosses refuses a change after which HA recovers guests from their replicas, unless each loss is accepted.
// The loss is final, also for a stopped guest: the reversed job overwrites the original disks when their node is back.
func (w *world) declareLosses(ctx context.Context, t module.Target, c *module.Change, recovered func(ha.Guest) bool, fix string) error {
	guests := lists.Filter(w.Guests, recovered)
	if len(guests) == 0 {
		return nil
	}
	failover, err := w.readFailover(ctx, t)
	if err != nil {
		return err
	}
	var refusals module.Refusals
	for _, known := range guests {
		g := failover.Guest(w.State, known.SID)
		var replicas []string
		for _, job := range g.Jobs { // HA also starts the replica of a disabled job
			replica := moves.DescribeReplica(ctx, t, failover.Storages, job.Target, g)
			replicas = append(replicas, cmp.Or(replica, "its replica on "+job.Target+", whose date is unknown"))
		}
		if len(replicas) == 0 {
			continue
		}
		loss := guest.Named(known).String() + " loses all data that is newer than " + strings.Join(replicas, " or ")
		c.Risk = module.RiskDestructive
		c.Final = strings.TrimPrefix(c.Final+"; "+loss, "; ")
		problem := checks.Problem{Check: "unreplicated_data", Subject: pve.HAProblem(known.SID).Subject}
		refusals = append(refusals, accept.RefuseProblem(t, accept.PolicyOf(t), problem, &module.Refusal{
			Host: g.Node, Gate: "HA recovery of " + known.SID, Saw: loss, Want: "no loss of data", Look: "pvesr status", Fix: fix,
		})...)
	}
	if len(refusals) > 0 {
		return refusals
	}
	return nil
}
