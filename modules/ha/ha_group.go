package ha

import (
	"context"
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/held"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

//go:embed ha_group.md
var haGroupDoc string

type haGroupArgs struct {
	Name       string                    `hcl:"name,optional" doc:"The name of the group (default: the task's name)." example:"\"databases\""`
	Nodes      map[inventory.NodeRef]int `hcl:"nodes,optional" doc:"Priorities by node. HA prefers the highest." example:"{ pve1 = 2, pve2 = 1 }"`
	Resources  []string                  `hcl:"resources,optional" doc:"All the group's guests, besides those from ha_resource (default: unchanged)." example:"[\"vm:100\"]"`
	Restricted *bool                     `hcl:"restricted,optional" doc:"Forbid other nodes, even if no listed node is available (default: unchanged; false at creation)."`
	Failback   *bool                     `hcl:"failback,optional" doc:"Migrate back to a preferred node (default: unchanged; true at creation)."`
	Comment    *string                   `hcl:"comment,optional" doc:"A note (default: unchanged)."`
	Ensure     string                    `hcl:"ensure,optional" default:"present" oneof:"present absent" doc:"Whether the group should exist. After a removal, its guests stay under HA."`
	HATimeout  time.Duration             `hcl:"ha_timeout,optional" default:"5m" min:"10s" doc:"How long HA may take to apply the change."`
}

// Traits implements traits.Declarer.
func (*haGroupArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:  traits.Availability,
		Rank:   3,
		Makes:  traits.Ref{Thing: "group", In: "label|name"},
		Part:   traits.AfterStart,
		Import: traits.Import{Runbook: "availability"},
	}
}

// Validate checks what needs no cluster.
func (a *haGroupArgs) Validate() error {
	if a.Name != "" {
		if err := checkID(a.Name); err != nil {
			return schema.At("name", err)
		}
	}
	if a.Ensure == "present" && len(a.Nodes) == 0 {
		return schema.At("nodes", fmt.Errorf("a group needs at least one node"))
	}
	for name, priority := range a.Nodes {
		if priority < 0 || priority > 1000 {
			return schema.At("nodes", fmt.Errorf("the priority of %s is %d: it must be between 0 and 1000", name, priority))
		}
	}
	if err := checkSIDs(a.Resources); err != nil {
		return schema.At("resources", err)
	}
	return nil
}

type haGroupOut struct {
	Kind      string   `hcl:"kind" doc:"Either \"group\" (version 8) or \"rule\" (version 9)."`
	Resources []string `hcl:"resources" doc:"The guests in the group."`
}

func haGroup() module.Module {
	m := module.Define(module.Spec{
		Name: "ha_group", Summary: "Declare an HA group: the nodes on which its guests run", Doc: haGroupDoc, Scope: module.PerCluster,
	}, module.Funcs[haGroupArgs, haGroupOut]{
		Probes: func(t module.Target, _ haGroupArgs) []module.Probe { return failoverProbes(t) },
		Plan:   planGroup,
		Read: func(ctx context.Context, t module.Target, args haGroupArgs) (haGroupOut, error) {
			args.named(t)
			w, err := look(ctx, t)
			if err != nil {
				return haGroupOut{}, err
			}
			if rule, there := w.groupRule(args.Name); there {
				return haGroupOut{Kind: "rule", Resources: rule.Resources}, nil
			}
			return haGroupOut{Kind: "group", Resources: w.inGroup(args.Name)}, nil
		},
	})
	return reconcile.Listed(m, haGroupArgs.declares, listGroups)
}

// ValidateTask checks the task's name where it is that of the group.
func (a *haGroupArgs) ValidateTask(name string) error {
	if a.Name != "" {
		return nil
	}
	return checkID(name)
}

func (a *haGroupArgs) named(t module.Target) {
	if a.Name == "" {
		a.Name = t.Task()
	}
}

func planGroup(ctx context.Context, t module.Target, args haGroupArgs) ([]module.Change, error) {
	if err := checkComment(t, args.Comment); err != nil {
		return nil, err
	}
	args.named(t)
	if err := checkID(args.Name); err != nil {
		return nil, err
	}
	w, err := lookAhead(ctx, t)
	if err != nil {
		return nil, err
	}
	w.claimGroup(t, args)
	if enough, err := w.membersBack(ctx, t, args.Name, &args.Resources, 1); !enough {
		return nil, err
	}
	w.ask(ctx, t, args.Resources, "keep")
	have, _ := w.groupRule(args.Name)
	steps, warnings, refusals := w.group(args)
	if len(steps)+len(refusals) > 0 {
		if yes, err := held.Back(ctx, t, "the change of HA group "+args.Name, held.HANodes(args.Name)); yes || err != nil {
			return nil, err
		}
	}
	for _, text := range warnings {
		t.Warn(w.actor, text)
	}
	if refusal := w.releaseKnown("HA group " + args.Name); refusal != nil && len(steps) > 0 {
		refusals = append(refusals, refusal)
	}
	if len(refusals) > 0 {
		return nil, refusals
	}
	own := slices.Concat(args.Resources, have.Resources, w.inGroup(args.Name))
	if args.Ensure == "absent" {
		own = nil
	}
	changes, err := w.plan(ctx, t, steps, own, args.HATimeout)
	if err != nil {
		return nil, err
	}
	w.warnOfFailover(ctx, t, own, changes)
	if w.mode == ha.Migrating && len(steps) > 0 {
		c, last := w.migrate(args), changes[len(changes)-1]
		c.Risk, c.Impact = last.Risk, last.Impact
		c.Final = last.Final
		return []module.Change{c}, nil
	}
	return changes, nil
}

// migrate waits for the rules that Proxmox VE makes of groups, and brings the group's rule into line then.
func (w *world) migrate(args haGroupArgs) module.Change {
	host := w.actor
	return module.Change{
		ID: "ha/group:" + args.Name, Host: host, Action: module.Update,
		Summary: fmt.Sprintf("wait until Proxmox VE has converted its HA groups to rules, then update %s", args.Name),
		Apply: func(ctx context.Context, t module.Target) error {
			if err := awaitRules(ctx, t, host, args.HATimeout); err != nil {
				return err
			}
			changes, err := planGroup(ctx, t, args)
			if err != nil {
				return err
			}
			for _, c := range changes {
				if err := c.Apply(ctx, t); err != nil {
					return err
				}
			}
			return nil
		},
	}
}

// group decides what makes one intent true, as a group or as a rule.
func (w *world) group(args haGroupArgs) (steps []step, warnings []string, refusals module.Refusals) {
	gate := "HA group " + args.Name
	if args.Ensure == "absent" {
		return w.removeGroup(args.Name), nil, nil
	}
	if refusal := w.checkNodes(gate, nodesOf(args.Nodes)); refusal != nil {
		return nil, nil, module.Refusals{refusal}
	}
	added, refusals := w.enlist(args.Resources, args.HATimeout)
	if len(refusals) > 0 {
		return nil, nil, refusals
	}
	switch w.mode {
	case ha.ByRules:
		steps, refusal := w.asRule(args, gate)
		if refusal != nil {
			return nil, nil, module.Refusals{refusal}
		}
		if _, there := w.groupRule(args.Name); !there && !w.runbook.fills(args.Name) {
			warnings = append(warnings, gate+" has no guests, so it has no rule on Proxmox VE 9; list its guests in the \"resources\" argument")
		}
		return append(added, steps...), warnings, nil
	case ha.Mixed:
		if len(added)+len(w.asGroup(args)) > 0 {
			return nil, nil, module.Refusals{mixedRefusal(gate)}
		}
		return nil, []string{"the cluster has both Proxmox VE 8 and 9 nodes: HA group " + args.Name + " already matches the task, " +
			"and becomes a rule once all nodes run version 9"}, nil
	case ha.Migrating:
		if steps := w.asGroup(args); len(steps) > 0 {
			return steps, nil, nil
		}
		return added, []string{args.Name + " already matches the task. Proxmox VE 9 converts the group to a rule once all nodes are online and none is in maintenance"}, nil
	}
	return append(added, w.asGroup(args)...), nil, nil
}

// enlist puts guests under HA that are not. They keep running, or not, as they are.
func (w *world) enlist(sids []string, timeout time.Duration) ([]step, module.Refusals) {
	var steps []step
	var refusals module.Refusals
	for _, sid := range lists.SortedSet(sids) {
		if _, there := w.Resource(sid); there {
			continue
		}
		s, refusal := w.addResource(sid, haResourceArgs{State: "keep"})
		if refusal != nil {
			refusals = append(refusals, refusal)
			continue
		}
		steps = append(steps, s)
	}
	return steps, append(refusals, w.awaitTogether(steps, timeout)...)
}

// over is the rule that the task makes of an existing one, without its guests.
func (a *haGroupArgs) over(have ha.Rule) ha.Rule {
	return ha.Rule{
		ID: have.ID, Type: ha.NodeAffinity, Nodes: nodesOf(a.Nodes),
		Strict: or(a.Restricted, have.Strict), Comment: said(a.Comment, have.Comment),
	}
}

// asRule is the intent in Proxmox VE 9: a node affinity, and the failback of each guest.
func (w *world) asRule(args haGroupArgs, gate string) ([]step, *module.Refusal) {
	have, there := w.groupRule(args.Name)
	want := args.over(w.groupDefaults(args.Name))
	want.Resources = w.runbook.members(args.Name, args.Resources, have.Resources)
	if there {
		if args.Resources == nil {
			want.Resources = have.Resources
		}
		if have.Type != ha.NodeAffinity {
			return nil, wrongType(gate, have, ha.NodeAffinity)
		}
		if have.Affinity != "" {
			return nil, otherAffinity(gate, have)
		}
	}
	unchanged := there && sameRule(have, want)
	want.Resources = w.managed(want.Resources, args.Resources...)
	var steps []step
	switch {
	case unchanged:
	case len(want.Resources) > 0:
		var refusal *module.Refusal
		if steps, refusal = w.setRule(gate, "rule:"+args.Name, have, want); refusal != nil {
			return nil, refusal
		}
	case there:
		steps = []step{removeEmptyRule(have)}
	}
	if args.Failback == nil {
		return steps, nil
	}
	failback, ruleSteps := *args.Failback, len(steps)
	for _, sid := range want.Resources {
		r, managed := w.Resource(sid)
		if managed && r.Failback == failback || !managed && failback {
			continue
		}
		if w.runbook.ownFailback(sid) {
			continue
		}
		at := len(steps)
		if !failback { // before the rule, or the manager moves the guest in between
			at -= ruleSteps
		}
		steps = slices.Insert(steps, at, step{
			id: "failback:" + sid, action: module.Update, summary: fmt.Sprintf("set failback of %s to %t", sid, failback),
			before: map[string]any{"failback": !failback}, after: map[string]any{"failback": failback},
			commands: [][]string{{"set", sid, "--failback", flag(failback)}}, leaves: edit{sid, func(r *ha.Resource) { r.Failback = failback }},
		})
	}
	return steps, nil
}

// comingFor is why a rule is a forecast: what it names is not there yet.
func (w *world) comingFor(resources []string) string {
	for _, sid := range resources {
		if _, there := w.Resource(sid); !there {
			return sid + " is not under HA yet: " + w.coming
		}
		if w.projected[sid] {
			return "an earlier task changes " + sid + " first"
		}
	}
	if w.From == "" {
		return w.coming
	}
	return ""
}

func wrongType(gate string, have ha.Rule, want string) *module.Refusal {
	return &module.Refusal{
		Gate: gate, Saw: fmt.Sprintf("rule %s is a %s rule", have.ID, have.Type), Want: "a " + want + " rule of that name, or none", Look: "cat /etc/pve/ha/rules.cfg",
		Fix: "choose another name; pxrun does not replace a rule of a different type",
	}
}

// asGroup is the intent in Proxmox VE 8.
func (w *world) asGroup(args haGroupArgs) []step {
	have, there := w.Group(args.Name)
	want := ha.Group{Name: args.Name, Nodes: nodesOf(args.Nodes), Restricted: or(args.Restricted, have.Restricted), NoFailback: !or(args.Failback, !have.NoFailback), Comment: said(args.Comment, have.Comment)}
	var steps []step
	s := step{id: "group:" + args.Name, after: shownGroup(want), leaves: want}
	switch {
	case !there:
		s.action, s.summary = module.Create, "create HA group "+args.Name
		s.commands = [][]string{groupCommand("groupadd", ha.Group{Name: args.Name}, want)}
		if w.From == "" {
			s.predicted = w.coming
		}
		steps = append(steps, s)
	case !sameGroup(have, want):
		s.action, s.summary, s.before = module.Update, "change HA group "+args.Name, shownGroup(have)
		s.commands = [][]string{groupCommand("groupset", have, want)}
		steps = append(steps, s)
	}
	if args.Resources == nil {
		return steps
	}
	for _, sid := range lists.SortedSet(args.Resources) {
		r, managed := w.Resource(sid)
		if r.Group == args.Name {
			continue
		}
		s := step{
			id: "group:" + args.Name + "/" + sid, action: module.Update, summary: fmt.Sprintf("put %s into HA group %s", sid, args.Name),
			before: groupName(r.Group), after: groupName(args.Name), commands: [][]string{{"set", sid, "--group", args.Name}},
			leaves: edit{sid, func(r *ha.Resource) { r.Group = args.Name }},
		}
		if (!managed || w.projected[sid]) && w.coming != "" {
			s.predicted = w.comingFor([]string{sid})
		}
		steps = append(steps, s)
	}
	var leaving []step // they go first, or the manager moves them to the group's new nodes
	for _, sid := range w.inGroup(args.Name) {
		if !slices.Contains(args.Resources, sid) && !w.runbook.joins(sid, args.Name) {
			leaving = append(leaving, w.leaveGroup(args.Name, sid))
		}
	}
	return append(leaving, steps...)
}

// groupCommand names only what differs: the rest stays as it is, or as a new group has it.
func groupCommand(verb string, have, want ha.Group) []string {
	out := []string{verb, want.Name}
	if want.Nodes.String() != have.Nodes.String() {
		out = append(out, "--nodes", want.Nodes.String())
	}
	if want.Restricted != have.Restricted {
		out = append(out, "--restricted", flag(want.Restricted))
	}
	if want.NoFailback != have.NoFailback {
		out = append(out, "--nofailback", flag(want.NoFailback))
	}
	switch {
	case want.Comment == have.Comment:
	case want.Comment == "":
		out = append(out, "--delete", "comment")
	default:
		out = append(out, "--comment", ha.CommentArgument(want.Comment))
	}
	return out
}

func groupName(name string) map[string]any { return map[string]any{"group": name} }

func (w *world) leaveGroup(group, sid string) step {
	return step{
		leaves: edit{sid, func(r *ha.Resource) { r.Group = "" }},
		id:     "group:" + group + "/" + sid, action: module.Update, summary: fmt.Sprintf("remove %s from HA group %s", sid, group),
		before: groupName(group), after: groupName(""), commands: [][]string{{"set", sid, "--delete", "group"}},
	}
}

// inGroup lists the guests of a group of Proxmox VE 8.
func (w *world) inGroup(name string) []string {
	var out []string
	for _, r := range w.Resources {
		if r.Group == name {
			out = append(out, r.SID)
		}
	}
	return out
}

// removeGroup takes a group or its rule away; guests leave it first.
func (w *world) removeGroup(name string) []step {
	var steps []step
	if g, there := w.Group(name); there {
		for _, sid := range w.inGroup(name) {
			steps = append(steps, w.leaveGroup(name, sid))
		}
		steps = append(steps, step{
			id: "group:" + name, action: module.Delete, summary: "remove HA group " + name, before: shownGroup(g), commands: [][]string{{"groupremove", name}},
			leaves: g,
		})
	}
	if r, there := w.groupRule(name); there && r.Type == ha.NodeAffinity {
		steps = append(steps, removeRule(r))
	}
	return steps
}

func removeRule(r ha.Rule) step {
	return step{
		id: "rule:" + r.ID, action: module.Delete, summary: "remove HA rule " + r.ID, before: shownRule(r), leaves: r,
		commands: [][]string{{"rules", "remove", r.ID}},
	}
}

func sameGroup(a, b ha.Group) bool {
	return a.Nodes.String() == b.Nodes.String() && a.Restricted == b.Restricted && a.NoFailback == b.NoFailback && a.Comment == b.Comment
}

func shownGroup(g ha.Group) map[string]any {
	out := map[string]any{"nodes": g.Nodes.String(), "restricted": g.Restricted, "failback": !g.NoFailback}
	if g.Comment != "" {
		out["comment"] = g.Comment
	}
	return out
}

// said is what the task says, or else what is there. Proxmox VE does not keep blanks around a value.
func said(wanted *string, have string) string {
	if wanted == nil {
		return have
	}
	return strings.Trim(*wanted, " ")
}

// nodesOf are the nodes of a task with their priorities; nil without any.
func nodesOf(named map[inventory.NodeRef]int) ha.Nodes {
	if named == nil {
		return nil
	}
	nodes := make(ha.Nodes, len(named))
	for name, priority := range named {
		nodes[string(name)] = priority
	}
	return nodes
}

// or is what the task says, or else what is there.
func or(wanted *bool, have bool) bool {
	if wanted == nil {
		return have
	}
	return *wanted
}

// names joins for messages.
func names(items []string) string { return strings.Join(items, ", ") }
