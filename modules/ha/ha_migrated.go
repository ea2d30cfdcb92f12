package ha

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

//go:embed ha_migrated.md
var migratedDoc string

type migratedArgs struct {
	Within time.Duration `hcl:"within,optional" default:"10m" min:"10s" doc:"How long to wait for the conversion."`
	Accept []string      `hcl:"accept,optional" doc:"Groups whose rules may differ." example:"[\"databases\"]"`
}

// Traits implements traits.Declarer.
func (migratedArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Steps, Rank: 13}
}

const conversionGate = "HA groups become rules"

func haMigrated() module.Module {
	return module.Define(module.Spec{
		Name: "ha_migrated", Summary: "Wait until Proxmox VE 9 has turned HA groups into rules, and compare them", Doc: migratedDoc, Scope: module.PerCluster,
		Purpose: module.Procedure,
	}, module.Funcs[migratedArgs, struct{}]{
		Probes: func(t module.Target, _ migratedArgs) []module.Probe { return conversionProbes(t) },
		Plan:   planMigrated,
	})
}

func planMigrated(ctx context.Context, t module.Target, args migratedArgs) ([]module.Change, error) {
	if standalone(ctx, t) {
		return nil, nil
	}
	w, err := look(ctx, t)
	if err != nil {
		return nil, err
	}
	saved, err := readSavedGroups(ctx, t, w.actor)
	if err != nil || len(saved) == 0 && len(w.Groups) == 0 {
		return nil, err
	}
	if old := w.stayingOnEight(forecast.Of(t)); len(old) > 0 {
		t.Warn("", "the HA groups remain until Proxmox VE 9 runs on "+strings.Join(old, ", "))
		return nil, nil
	}
	groups := saved
	if !w.conversionBegun() {
		groups = groupsOf(w.State)
	}
	change := module.Change{
		ID: "ha/groups/migrated", Host: w.actor, Action: module.Update, Summary: "compare the HA groups with the rules that replace them", Predicted: w.coming,
		Apply: func(ctx context.Context, t module.Target) error {
			return followConversion(ctx, t, w.actor, groups, args)
		},
	}
	if len(w.Groups) > 0 {
		unused := unusedGroups(groups)
		change.Final = conversionLoss(unused)
	}
	if w.coming == "" && len(w.Groups) > 0 {
		if len(w.Resources) == 0 { // the HA manager is idle (CRM.pm, can_get_active)
			t.Warn("", "no guest is under HA: the unused HA groups remain until the HA manager next becomes active and deletes them")
			return nil, nil
		}
		if refusals := conversionBlocks(w.State); len(refusals) > 0 {
			return nil, refusals
		}
	}
	return []module.Change{change}, nil
}

// stayingOnEight are the nodes of Proxmox VE 8 that no earlier task upgrades.
func (w *world) stayingOnEight(earlier forecast.Earlier) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(w.packages)), func(node string) bool {
		return pve.Major(w.packages[node]["pve-manager"]) >= 9 || earlier.On(node).Will(forecast.NextRelease)
	})
}

// conversionBlocks are the obstacles that waiting does not remove.
func conversionBlocks(s *ha.State) module.Refusals {
	if s.Manager == nil || len(s.Pending) > 0 {
		return nil
	}
	var out module.Refusals
	for _, node := range s.Manager.Maintenance {
		out = append(out, &module.Refusal{
			Host: node, Gate: conversionGate, Saw: node + " is in maintenance, so the HA manager does not convert the groups", Want: "no node in maintenance",
			Look: "ha-manager status", Fix: "resume the run that drained the node. If no run drained it: ha-manager crm-command node-maintenance disable " + node,
		})
	}
	if s.Manager.Disarmed != "" {
		out = append(out, &module.Refusal{Gate: conversionGate, Saw: "HA is disarmed", Want: "an armed HA stack", Look: "ha-manager status", Fix: "ha-manager crm-command arm-ha"})
	}
	return out
}

// followConversion waits for the rules, compares them and archives the copy of the groups.
func followConversion(ctx context.Context, t module.Target, host string, groups []savedGroup, args migratedArgs) error {
	if err := saveGroups(ctx, t, host, groups); err != nil {
		return err
	}
	s, err := awaitConversion(ctx, t, host, args.Within)
	if err != nil || len(groups) == 0 {
		return err
	}
	if refusals := compareRules(t, s, groups, args.Accept); len(refusals) > 0 {
		return refusals
	}
	_, err = onSavedGroups(ctx, t, host, transport.Command{Argv: []string{"mv", savedGroupsFile, archivedGroupsFile}, Mutates: true, Timeout: commandTimeout})
	if err == nil {
		t.Output().Tell(host, "the former HA groups are recorded in "+archivedGroupsFile)
	}
	return err
}

// awaitConversion returns the first state without groups.
func awaitConversion(ctx context.Context, t module.Target, host string, timeout time.Duration) (*ha.State, error) {
	var w world
	err := t.WaitFor(ctx, module.Condition{
		Name: "Proxmox VE has converted its HA groups to rules", Timeout: timeout, Every: 5 * time.Second,
		Check: func(ctx context.Context) (err error) {
			if w.State, err = read(ctx, t, host); err != nil {
				return err
			}
			if why := w.Missing("resources", "groups", "rules"); why != "" {
				return errors.New(why)
			}
			// resources.cfg is read first, and may be from just before the conversion.
			stale := slices.ContainsFunc(w.Resources, func(r ha.Resource) bool {
				_, converted := w.Rule(migratedPrefix + r.Group)
				return converted
			})
			if len(w.Groups) == 0 && !stale && w.Quorate {
				return nil
			}
			reasons := append([]string{"groups.cfg still contains groups"}, conversionDelays(w.State)...)
			return fmt.Errorf("%s: every node must be online, on version 9 and out of maintenance mode (check: journalctl -u pve-ha-crm, ha-manager status)",
				strings.Join(reasons, "; "))
		},
	})
	return w.State, err
}

// compareRules records each comparison for the report, and refuses the differences that are not accepted.
func compareRules(t module.Target, s *ha.State, groups []savedGroup, accept []string) module.Refusals {
	var out module.Refusals
	for _, g := range groups {
		diff := g.differences(s)
		r := module.Reading{Gate: "HA group " + g.Name, Saw: "rule " + g.rule() + " " + strings.Join(diff, ", "), Want: "a rule that places guests as the group did", OK: len(diff) == 0}
		override := permit.List("accept", g.Name)
		switch {
		case len(g.Resources) == 0:
			r.Saw, r.Want = "unused, and deleted", "no rule"
		case r.OK:
			r.Saw += "matches"
		case slices.Contains(accept, g.Name):
			r.Override = override.String()
		default:
			out = append(out, module.WithOverride(&module.Refusal{
				Gate: r.Gate, Saw: r.Saw, Want: r.Want, Look: "ha-manager rules config; cat " + savedGroupsFile,
				Fix: "correct the rule or the resource, then resume",
			}, override))
		}
		t.Record(s.From, r)
	}
	return out
}
