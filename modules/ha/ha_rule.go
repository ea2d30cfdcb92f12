package ha

import (
	"context"
	_ "embed"
	"errors"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/held"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

//go:embed ha_rule.md
var haRuleDoc string

type haRuleArgs struct {
	Name      string                    `hcl:"name,optional" doc:"The rule's id (default: the task's name)." example:"\"web-apart\""`
	Type      string                    `hcl:"type" oneof:"node-affinity resource-affinity" doc:"The rule's type."`
	Resources []string                  `hcl:"resources" pve:"resources" min:"1" doc:"Guests under HA, as vm:ID or ct:ID." example:"[\"vm:100\", \"vm:101\"]"`
	Nodes     map[inventory.NodeRef]int `hcl:"nodes,optional" doc:"For node-affinity: priorities by node. HA prefers the highest." example:"{ pve1 = 2, pve2 = 1 }"`
	Strict    *bool                     `hcl:"strict,optional" doc:"For node-affinity: forbid other nodes, even if no allowed node is available (default: unchanged; false at creation)."`
	Affinity  string                    `hcl:"affinity,optional" oneof:"positive negative" doc:"Whether guests stay with or away from each other or the nodes (default for node-affinity: positive)."`
	Disabled  *bool                     `hcl:"disabled,optional" doc:"Do not enforce the rule (default: unchanged; false at creation)."`
	Comment   *string                   `hcl:"comment,optional" doc:"A note (default: unchanged)."`
	Ensure    string                    `hcl:"ensure,optional" default:"present" oneof:"present absent" doc:"Whether the rule should exist. After a removal, its guests stay under HA."`
	HATimeout time.Duration             `hcl:"ha_timeout,optional" default:"2m" min:"10s" doc:"How long HA may take to register nodes and start migrating."`
}

// Traits implements traits.Declarer.
func (*haRuleArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:     traits.Availability,
		Rank:      2,
		DependsOn: []string{"node_join"},
		Part:      traits.AfterStart,
		Import:    traits.Import{Runbook: "availability"},
	}
}

// Validate checks that the arguments belong to the type.
func (a *haRuleArgs) Validate() error {
	if a.Name != "" {
		if err := checkID(a.Name); err != nil {
			return schema.At("name", err)
		}
	}
	if err := checkSIDs(a.Resources); err != nil {
		return schema.At("resources", err)
	}
	if a.Ensure == "absent" {
		return nil
	}
	switch {
	case a.Type == ha.NodeAffinity && len(a.Nodes) == 0:
		return schema.At("type", errors.New("a node-affinity rule needs nodes"))
	case a.Type == ha.NodeAffinity && a.Affinity == ha.Negative && nodesOf(a.Nodes).Prioritized():
		return schema.At("nodes", errors.New("a negative node-affinity rule has no priorities: write 0 for each node"))
	case a.Type == ha.ResourceAffinity && len(a.Nodes) > 0:
		return schema.At("nodes", errors.New("the argument \"nodes\" is valid only in a node-affinity rule"))
	case a.Type == ha.ResourceAffinity && or(a.Strict, false):
		return schema.At("strict", errors.New("the argument \"strict\" is valid only in a node-affinity rule"))
	case a.Type == ha.ResourceAffinity && a.Affinity == "":
		return schema.At("type", errors.New("a resource-affinity rule needs affinity = \"positive\" or \"negative\""))
	case a.Type == ha.ResourceAffinity && len(a.Resources) < 2:
		return schema.At("resources", errors.New("a resource-affinity rule needs at least two guests to have an effect"))
	}
	return nil
}

type haRuleOut struct {
	Resources []string `hcl:"resources" doc:"The guests in the rule."`
}

func haRule() module.Module {
	m := module.Define(module.Spec{
		Name: "ha_rule", Summary: "Declare an HA affinity rule: keep guests on certain nodes, together or apart", Doc: haRuleDoc, Scope: module.PerCluster,
	}, module.Funcs[haRuleArgs, haRuleOut]{
		Probes: func(t module.Target, _ haRuleArgs) []module.Probe { return failoverProbes(t) },
		Plan: func(ctx context.Context, t module.Target, args haRuleArgs) ([]module.Change, error) {
			if err := checkComment(t, args.Comment); err != nil {
				return nil, err
			}
			args.named(t)
			args.claim(t)
			if err := checkID(args.Name); err != nil {
				return nil, err
			}
			w, err := lookAhead(ctx, t)
			if err != nil {
				return nil, err
			}
			fewest := 2
			if args.Type == ha.NodeAffinity {
				fewest = 1
			}
			if enough, err := w.membersBack(ctx, t, args.Name, &args.Resources, fewest); !enough {
				return nil, err
			}
			have, _ := w.Rule(args.Name)
			unmanaged := w.unmanaged(args.Resources)
			w.ask(ctx, t, lists.Filter(unmanaged, w.runbook.manages), "keep")
			steps, refusal := w.rule(args, slices.DeleteFunc(unmanaged, w.runbook.manages))
			if len(steps) > 0 || refusal != nil {
				if yes, err := held.Back(ctx, t, "the change of HA rule "+args.Name, held.HANodes(args.Name), held.HARule(args.Name)); yes || err != nil {
					return nil, err
				}
			}
			if refusal == nil && len(steps) > 0 {
				refusal = w.releaseKnown("HA rule " + args.Name)
			}
			if refusal != nil {
				return nil, module.Refusals{refusal}
			}
			if args.Ensure == "present" && args.Disabled == nil && have.Disabled {
				if by, err := held.By(ctx, t, held.HARule(args.Name)); err != nil {
					return nil, err
				} else if by == "" {
					t.Output().Found(finding.SwitchedOff("HA rule "+args.Name, "disabled = false"))
				}
			}
			if args.Ensure == "absent" {
				args.Resources = nil
			}
			changes, err := w.plan(ctx, t, steps, args.Resources, args.HATimeout)
			if err == nil {
				w.warnOfFailover(ctx, t, args.Resources, changes)
			}
			return changes, err
		},
		Read: func(ctx context.Context, t module.Target, args haRuleArgs) (haRuleOut, error) {
			args.named(t)
			w, err := look(ctx, t)
			if err != nil {
				return haRuleOut{}, err
			}
			r, _ := w.Rule(args.Name)
			return haRuleOut{Resources: r.Resources}, nil
		},
	})
	return reconcile.Listed(m, haRuleArgs.declares, listRules)
}

// ValidateTask checks the task's name where it is that of the rule.
func (a *haRuleArgs) ValidateTask(name string) error {
	if a.Name != "" {
		return nil
	}
	return checkID(name)
}

func (a *haRuleArgs) named(t module.Target) {
	if a.Name == "" {
		a.Name = t.Task()
	}
}

// over is the rule that the task makes of an existing one.
func (a *haRuleArgs) over(have ha.Rule) ha.Rule {
	return ha.Rule{
		ID: a.Name, Type: a.Type, Resources: lists.SortedSet(a.Resources), Nodes: nodesOf(a.Nodes), Strict: or(a.Strict, have.Strict), Affinity: a.Affinity,
		Disabled: or(a.Disabled, have.Disabled), Comment: said(a.Comment, have.Comment),
	}.Normalized()
}

// rule decides what makes a rule true. unmanaged are resources that are not under HA and are not going to be.
func (w *world) rule(args haRuleArgs, unmanaged []string) ([]step, *module.Refusal) {
	gate := "HA rule " + args.Name
	have, there := w.Rule(args.Name)
	switch {
	case args.Ensure == "absent" && !there:
		return nil, nil
	case args.Ensure == "absent":
		return []step{removeRule(have)}, nil
	case w.mode == ha.Mixed:
		return nil, mixedRefusal(gate)
	case w.mode == ha.ByGroups:
		return nil, &module.Refusal{
			Gate: gate, Saw: "the cluster runs Proxmox VE 8, which has no HA rules", Want: "Proxmox VE 9 on all nodes", Look: "pveversion",
			Fix: "use ha_group, which works on Proxmox VE 8 and 9. Keeping guests together or apart requires Proxmox VE 9",
		}
	case w.mode == ha.Migrating:
		return nil, &module.Refusal{
			Gate: gate, Saw: "HA groups have not been converted to rules yet", Want: "no groups", Look: "cat /etc/pve/ha/groups.cfg; journalctl -u pve-ha-crm",
			Fix: "apply again after the conversion. Proxmox VE converts the groups a minute or two after all nodes are online and out of maintenance mode",
		}
	case there && have.Type != args.Type:
		return nil, wrongType(gate, have, args.Type)
	case args.Affinity == "" && have.Affinity != "":
		return nil, otherAffinity(gate, have)
	case len(unmanaged) > 0 && w.stays(gate, unmanaged[0]) != nil:
		return nil, w.stays(gate, unmanaged[0])
	case len(unmanaged) > 0:
		return nil, &module.Refusal{
			Gate: gate, Saw: "not managed by HA: " + names(unmanaged), Want: "guests managed by HA", Look: "ha-manager config",
			Fix: "add an ha_resource task for these guests",
		}
	}
	want := args.over(w.defaults(args.Type, args.Name))
	want.Resources = w.runbook.members(args.Name, want.Resources, w.managed(have.Resources))
	if there && sameRule(have, want) {
		return nil, nil
	}
	added, refusals := w.enlist(args.Resources, args.HATimeout)
	if len(refusals) > 0 {
		return nil, refusals[0]
	}
	steps, refusal := w.setRule(gate, "rule:"+args.Name, have, want)
	if refusal != nil {
		return nil, refusal
	}
	steps[0].first = func(ctx context.Context, t module.Target, host string) error {
		return awaitNodes(ctx, t, host, args.HATimeout)
	}
	return append(added, steps...), nil
}
