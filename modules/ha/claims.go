package ha

import (
	"cmp"
	"context"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/claim"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/modules/internal/held"
	"github.com/pxrun/pxrun/modules/internal/members"
)

func (a haResourceArgs) claim(t module.Target) {
	if a.State == "keep" {
		a.State = ""
	}
	for _, sid := range a.Resources {
		if o := module.Claim(t, "/cluster/ha/resources/"+sid, "HA resource "+sid); o.Ensure(a.Ensure) {
			o.Arguments(a, "state", "max_restart", "max_relocate", "failback", "auto_rebalance", "group", "comment")
			members.ClaimPower(t, sid, a.State)
		}
	}
}

// Starts tells a recovery whether the task has HA start a guest.
func (a *haResourceArgs) Starts(sid string) bool {
	return a.Ensure != "absent" && a.State == "started" && slices.Contains(a.Resources, sid)
}

func (a haRuleArgs) claim(t module.Target) {
	if o := module.Claim(t, "/cluster/ha/rules/"+a.Name, "HA rule "+a.Name); o.Ensure(a.Ensure) {
		o.Arguments(a, "type", "resources", "strict", "affinity", "disabled", "comment")
		if a.Nodes != nil {
			o.Set("nodes", nodesOf(a.Nodes).String())
		}
		for _, sid := range a.Resources {
			claimManaged(t, sid)
		}
	}
}

// claimManaged claims that a guest of a group or rule is under HA.
func claimManaged(t module.Target, sid string) claim.Object {
	o := module.Claim(t, "/cluster/ha/resources/"+sid, "HA resource "+sid)
	o.Ensure("present")
	return o
}

// groupObject is a group for claims. On Proxmox VE 9 it is a rule, which ha_rule can manage too.
func (w *world) groupObject(t module.Target, name string) claim.Object {
	if w.mode != ha.ByRules {
		return module.Claim(t, "/cluster/ha/groups/"+name, "HA group "+name)
	}
	have, _ := w.groupRule(name)
	return module.Claim(t, "/cluster/ha/rules/"+cmp.Or(have.ID, name), "HA group "+name)
}

func (w *world) claimGroup(t module.Target, a haGroupArgs) {
	o := w.groupObject(t, a.Name)
	if !o.Ensure(a.Ensure) {
		return
	}
	o.Arguments(a, "resources", "restricted", "failback", "comment")
	o.Set("nodes", nodesOf(a.Nodes).String())
	if w.mode == ha.ByRules {
		rule := haRuleArgs{Type: ha.NodeAffinity, Affinity: ha.Positive, Strict: a.Restricted, Disabled: new(false)}
		o.Arguments(rule, "type", "affinity", "strict", "disabled")
	}
	for _, sid := range a.Resources {
		guest := claimManaged(t, sid)
		guest.SingleTask = true // two groups would take it from each other in every run
		guest.Set("group", a.Name)
	}
}

// heldStates are the guests whose HA state the task would change while a procedure holds it.
func (w *world) heldStates(ctx context.Context, t module.Target, args haResourceArgs) (map[string]bool, error) {
	all := map[string]bool{}
	for _, sid := range args.Resources {
		if have, _ := w.Resource(sid); args.State == "keep" || args.Ensure == "absent" || have.State == args.State {
			continue
		}
		things := []held.Thing{held.HAState(sid)}
		if g, there := w.Guest(sid); there && args.State == "started" {
			things = append(things, held.Node(g.Node))
			if _, managed := w.Resource(sid); managed { // notLost sees to new resources
				things = append(things, held.Recovered(guestID(sid)))
			}
		}
		var err error
		if all[sid], err = held.Back(ctx, t, "the HA state of "+sid, things...); err != nil {
			return nil, err
		}
	}
	if args.State != "started" || args.Ensure == "absent" {
		return all, nil
	}
	notStarted := lists.Filter(args.Resources, func(sid string) bool { r, managed := w.Resource(sid); return managed && r.State != "started" })
	waiting, err := w.awaitingData(ctx, t, "the HA state", notStarted)
	for _, sid := range waiting {
		all[sid] = true
	}
	return all, err
}

// notLost are the resources without the guests that an open recovery has yet to bring back. If the change
// would have HA start them, it also leaves out those that the recovery keeps stopped.
func (w *world) notLost(
	ctx context.Context, t module.Target, change string, sids []string, starts bool,
) (others []string, err error) {
	if starts {
		unmanaged := lists.Filter(sids, func(sid string) bool { _, managed := w.Resource(sid); return !managed })
		waiting, err := w.awaitingData(ctx, t, change, unmanaged)
		if err != nil {
			return nil, err
		}
		sids = lists.Without(sids, waiting...)
	}
	for _, sid := range sids {
		lost := false
		if _, there := w.Guest(sid); !there {
			lost, err = held.NotBack(ctx, t, change+" of "+sid, guestID(sid))
		}
		if _, managed := w.Resource(sid); err == nil && !lost && starts && !managed {
			lost, err = held.LeftStopped(ctx, t, change+" of "+sid, guestID(sid), func() bool {
				w.ask(ctx, t, []string{sid}, "started")
				g, _ := w.Guest(sid)
				return g.Running == "running"
			})
		}
		if err != nil {
			return nil, err
		}
		if !lost {
			others = append(others, sid)
		}
	}
	return others, nil
}

// membersBack takes the guests that are not back out of a rule or group. It reports whether the task can go on: enough
// members must be left, and the existing rule or group must not lose one.
func (w *world) membersBack(
	ctx context.Context, t module.Target, name string, sids *[]string, fewest int,
) (bool, error) {
	there, err := w.notLost(ctx, t, "the HA rule "+name, *sids, true)
	if err != nil || len(there) == len(*sids) {
		return err == nil, err
	}
	*sids = there
	rule, _ := w.groupRule(name)
	leaves := func(sid string) bool { return !slices.Contains(there, sid) }
	return len(there) >= fewest && !slices.ContainsFunc(slices.Concat(rule.Resources, w.inGroup(name)), leaves), nil
}
