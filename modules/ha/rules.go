package ha

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// migratedPrefix is how Proxmox VE names the rules that it makes of groups.
const migratedPrefix = "ha-group-"

// groupRule finds the rule that stands for a group: of its name, or the one that Proxmox VE made of the group.
func (w *world) groupRule(name string) (ha.Rule, bool) {
	if r, ok := w.Rule(name); ok {
		return r, true
	}
	return w.Rule(migratedPrefix + name)
}

// ruleFits refuses a rule that would be refused or ignored, or that leaves a guest nowhere to run. Conflicts among other
// rules are not this task's.
func (w *world) ruleFits(gate string, want ha.Rule) *module.Refusal {
	have, _ := w.Rule(want.ID)
	if refusal := w.checkNodes(gate, want.Nodes); refusal != nil && !maps.Equal(have.Nodes, want.Nodes) {
		return refusal
	}
	if why := want.Unknown(); why != "" {
		return &module.Refusal{Gate: gate, Saw: why, Want: "a rule that pxrun can check", Look: "ha-manager rules config", Fix: "change the rule with ha-manager"}
	}
	// Any node can become the master, and an older one would send the guests to the nodes that they are to avoid.
	for _, node := range w.nodes {
		if installed, asked := w.packages[node]; asked && want.Avoids() && !ha.NegativeNodes.In(installed) {
			return &module.Refusal{
				Gate: gate, Saw: fmt.Sprintf("%s has %s, which has no negative node affinity", node, ha.NegativeNodes.Saw(installed)),
				Want: ha.NegativeNodes.Want() + " on all nodes", Look: ha.NegativeNodes.Look(), Fix: "upgrade first, or list the other nodes in a rule with positive affinity",
			}
		}
	}
	rules := slices.DeleteFunc(slices.Clone(w.Rules), func(r ha.Rule) bool { return r.ID == want.ID })
	var found []string
	for _, c := range ha.Conflicts(append(rules, want), w.State.KnownNodes(w.nodes)) {
		if slices.Contains(c.Rules, want.ID) {
			found = append(found, c.String())
		}
	}
	if len(found) == 0 {
		return nil
	}
	return &module.Refusal{
		Gate: gate, Saw: strings.Join(found, "; "), Want: "a set of rules that Proxmox VE can satisfy", Look: "ha-manager rules config",
		Fix: "change one of the rules, in this task or an earlier one. Proxmox VE silently ignores a rule that it cannot satisfy. " +
			`To rename a rule or group, put a task with the old name and ensure = "absent" before this task`,
	}
}

// otherAffinity refuses to make a node affinity positive unless the task says so: its guests would move to the nodes that they avoid.
func otherAffinity(gate string, have ha.Rule) *module.Refusal {
	return &module.Refusal{
		Gate: gate, Saw: fmt.Sprintf("rule %s has the affinity %s to %s, and the task would make the affinity positive", have.ID, have.Affinity, have.Nodes),
		Want: "a task that sets affinity explicitly", Look: "ha-manager rules config", Fix: `use an ha_rule task with affinity = "negative" or "positive"`,
	}
}

// ruleStep makes or changes a rule. Empty have.ID means that there is none.
func (w *world) ruleStep(id string, have, want ha.Rule) step {
	s := step{id: id, action: module.Update, summary: fmt.Sprintf("change HA rule %s", want.ID), before: shownRule(have), after: shownRule(want), leaves: want}
	verb := "set"
	if have.ID == "" {
		s.action, s.summary, s.before, verb = module.Create, "create HA rule "+want.ID, nil, "add"
		s.after = w.shownNewRule(want)
	}
	s.commands = [][]string{w.ruleCommand(verb, have, want)}
	s.then = func(ctx context.Context, t module.Target, host string) error { return inUse(ctx, t, host, want) }
	return s
}

func (w *world) ruleCommand(verb string, have, want ha.Rule) []string {
	out := []string{"rules", verb, want.Type, want.ID, "--resources", strings.Join(want.Resources, ",")}
	switch want.Type {
	case ha.NodeAffinity:
		if w.checkNodes("", want.Nodes) == nil { // a removed node may stay in a rule, but cannot be named
			out = append(out, "--nodes", want.Nodes.String())
		}
		if want.Avoids() || have.Affinity != "" { // older versions refuse the option
			out = append(out, "--affinity", cmp.Or(want.Affinity, ha.Positive))
		}
		if want.Strict != have.Strict {
			out = append(out, "--strict", flag(want.Strict))
		}
	case ha.ResourceAffinity:
		out = append(out, "--affinity", want.Affinity)
	}
	var remove []string
	switch {
	case want.Disabled == have.Disabled:
	case want.Disabled:
		out = append(out, "--disable", "1")
	default: // Proxmox VE ignores "--disable 0" (pve-ha-manager 5.2.0, API2/HA/Rules.pm, update_rule)
		remove = append(remove, "disable")
	}
	switch {
	case want.Comment == have.Comment:
	case want.Comment == "":
		remove = append(remove, "comment")
	default:
		out = append(out, "--comment", want.Comment)
	}
	if len(remove) > 0 {
		out = append(out, "--delete", strings.Join(remove, ","))
	}
	return out
}

func shownRule(r ha.Rule) map[string]any {
	out := map[string]any{"type": r.Type, "resources": r.Resources}
	if r.Type == ha.NodeAffinity {
		out["nodes"], out["strict"] = r.Nodes.String(), r.Strict
	}
	if r.Affinity != "" {
		out["affinity"] = r.Affinity
	}
	if r.Disabled {
		out["disabled"] = true
	}
	if r.Comment != "" {
		out["comment"] = r.Comment
	}
	return out
}

func sameRule(a, b ha.Rule) bool {
	return a.Type == b.Type && slices.Equal(a.Resources, b.Resources) && a.Nodes.String() == b.Nodes.String() && a.Strict == b.Strict &&
		a.Affinity == b.Affinity && a.Disabled == b.Disabled && a.Comment == b.Comment
}

// inUse proves that Proxmox VE follows a rule: one that contradicts others is stored all the same, and ignored.
func inUse(ctx context.Context, t module.Target, host string, want ha.Rule) error {
	if want.Disabled {
		return nil
	}
	command := transport.Command{Argv: []string{"ha-manager", "rules", "config", "--output-format", "json"}, Timeout: 30 * time.Second}
	r, err := members.Exec(ctx, t, host, command)
	if err != nil {
		return err
	}
	var rules []struct {
		Rule   string              `json:"rule"`
		Errors map[string][]string `json:"errors"`
	}
	if err := json.Unmarshal(r.Stdout, &rules); err != nil {
		return fmt.Errorf("ha-manager rules config: %w", err)
	}
	for _, rule := range rules {
		if rule.Rule != want.ID {
			continue
		}
		var why []string
		for _, texts := range rule.Errors {
			why = append(why, texts...)
		}
		if len(why) > 0 {
			slices.Sort(why)
			return fmt.Errorf("HA rule %s was saved, but Proxmox VE ignores it: %s (check: ha-manager rules config)", want.ID, strings.Join(why, "; "))
		}
		return nil
	}
	return fmt.Errorf("HA rule %s does not exist after it was created (check: ha-manager rules config)", want.ID)
}
