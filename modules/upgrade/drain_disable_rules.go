package upgrade

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// If a rule that keeps guests apart leaves one of them no target, and the site accepts that, the drain disables the rule. The return
// to service enables the rule only after the guest is back. With the rule enabled, the HA manager would give the free node to whichever
// of the two guests has the lower ID (pve-ha-manager 5.2.8, Manager.pm, manage and select_service_node).

//go:embed drain_enable_rule.sh
var enableRuleFile string

// enableRuleScript enables a rule ($1), unless it was enabled or removed in the meantime. If it is given a node ($2) that is in
// service, it then waits up to five minutes until the rule's guests are apart.
var enableRuleScript = quorateScript + haStateScript + haManagerScript + shellfile.Fill(enableRuleFile, "caveat", module.UndoCaveat)

func enableRuleCommand(rule, node string) transport.Command {
	return transport.Command{Script: enableRuleScript, Argv: []string{rule, node}, Mutates: true, Timeout: haManagerLimit + 10*time.Minute}
}

func disableRuleChangeID(node, rule string) string { return node + "/ha-rule/" + rule }

// disabledRules maps the rules that drains have disabled to their nodes.
func (w *world) disabledRules() map[string]string {
	nodes := map[string]string{}
	for _, node := range slices.Sorted(maps.Keys(w.ledgers)) {
		for _, rule := range w.ledgers[node].RulesToEnable(w.HA) {
			nodes[rule.ID] = node
		}
	}
	return nodes
}

// recordSharing lists the accepted rules among the accepted problems of a plan or run.
func recordSharing(t module.Target, plans []rolling.Plan) {
	for _, p := range plans {
		for _, id := range p.DisablesRules {
			problem := rolling.SharedNodeProblem(id)
			if why, excused := accept.PolicyOf(t).Excuses(problem); excused {
				reading := module.Reading{Gate: "drain", Saw: "two guests of HA rule " + id + " share a node during a drain", Want: "a node for each guest"}
				t.Record(p.From, accept.Excused(reading, problem, why))
			}
		}
	}
}

// planDisableRules disables the rules that leave the node's guests no target, and adds them to the record l.
func (e emptying) planDisableRules(l *ledger, plans []rolling.Plan) (changes []module.Change) {
	for _, p := range plans {
		for _, id := range p.DisablesRules {
			l.DisabledRules = lists.SortedSet(l.DisabledRules, []string{id})
			if rule, _ := e.w.HA.Rule(id); !rule.Disabled {
				changes = append(changes, e.planDisableRule(id, p))
			}
		}
	}
	return changes
}

func (e emptying) planDisableRule(id string, p rolling.Plan) module.Change {
	actor := e.w.actor
	return module.Change{
		ID: disableRuleChangeID(e.node, id), Host: e.node, Action: module.Update, Before: "enabled", After: "disabled",
		Summary: fmt.Sprintf("disable HA rule %s, so that %s can share a node with another guest of the rule", id, p.Guest),
		Undo: &module.Undo{
			Host: actor, Summary: "enable HA rule " + id, State: "HA rule " + id + " is disabled", Command: enableRuleCommand(id, e.node),
			Anywhere: true, Apart: true, ByHand: drainrecord.EnableRuleByHand(id),
		},
		Apply: func(ctx context.Context, t module.Target) error {
			recordSharing(t, []rolling.Plan{p})
			return runOn(ctx, t, actor, "disable HA rule "+id, transport.Command{
				Script: haManagerScript + `ha_manager rules set resource-affinity "$1" --disable 1`, Argv: []string{id}, Mutates: true, Timeout: haManagerLimit,
			})
		},
	}
}

// planEnableRules enables the rules that the drain has disabled. It follows the end of the maintenance.
func (f filling) planEnableRules() []module.Change {
	return lists.Map(f.l.RulesToEnable(f.w.HA), func(rule ha.Rule) module.Change {
		withoutFailback := lists.Filter(f.w.Guests, func(g guest.Guest) bool {
			return slices.Contains(rule.Resources, g.SID()) && f.returnsByHA(g) && !failsBack(f.w.HA, g.SID())
		})
		return module.Change{
			ID: f.node + "/enable-ha-rule/" + rule.ID, Host: f.node, Action: module.Update, Before: "disabled", After: "enabled",
			Summary: "enable HA rule " + rule.ID + listed("migrated back first", lists.Map(withoutFailback, guest.Guest.String)),
			Undoes:  []string{disableRuleChangeID(f.node, rule.ID)},
			Apply: func(ctx context.Context, t module.Target) error {
				err := f.repeatHAReturns(ctx, t)
				clear(f.failedByHA)
				for _, g := range withoutFailback {
					err = errors.Join(err, f.returnUnlessHome(ctx, t, g))
				}
				if err != nil { // With the rule, the HA manager would send a guest to a node that may be unable to run it.
					return err
				}
				return runOn(ctx, t, f.w.actor, "enable HA rule "+rule.ID, enableRuleCommand(rule.ID, ""))
			},
		}
	})
}

// returnUnlessHome migrates an HA guest back. The step for another rule may have done that.
func (f filling) returnUnlessHome(ctx context.Context, t module.Target, g guest.Guest) error {
	s, err := (&evacuation{node: f.node, actor: f.w.actor}).read(ctx, t)
	if err != nil {
		return err
	}
	if svc, _ := s.Service(g.SID()); svc.Node != g.Node {
		return nil
	}
	return f.bringHome(ctx, t, g)
}

// awaitApart waits until the guests of those rules have a node each. As for other HA guests that do not return, it only warns after that.
func (f filling) awaitApart(ctx context.Context, t module.Target) error {
	haReader := &evacuation{node: f.node, actor: f.w.actor}
	for _, id := range f.l.DisabledRules {
		rule, _ := f.w.HA.Rule(id)
		var shared error
		check := func(ctx context.Context) error {
			s, err := haReader.read(ctx, t)
			if err != nil {
				return err
			}
			shared = findSharedNode(s, rule)
			return shared
		}
		name := "the guests of HA rule " + id + " are apart again"
		err := t.WaitFor(ctx, module.Condition{Name: name, Timeout: max(f.args.Settle, time.Second), Every: time.Second, Check: check})
		if err != nil && (shared == nil || ctx.Err() != nil) {
			return err
		}
		if err != nil {
			t.Warn(f.node, "HA rule "+id+" is enabled again, but "+shared.Error())
		}
	}
	return nil
}

// findSharedNode names two running guests of a rule that are on one node.
func findSharedNode(s *ha.State, rule ha.Rule) error {
	first := map[string]string{}
	for _, sid := range rule.Resources {
		svc, _ := s.Service(sid)
		if svc.State != "started" && !moves.Migrating(svc) {
			continue
		}
		if other := first[svc.Node]; other != "" {
			return fmt.Errorf("%s and %s share %s (check: ha-manager status)", other, sid, svc.Node)
		}
		first[svc.Node] = sid
	}
	return nil
}
