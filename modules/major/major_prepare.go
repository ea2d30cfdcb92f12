package major

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/apt"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

//go:embed major_prepare.md
var prepareDoc string

type prepareArgs struct {
	Skip []string `hcl:"skip,optional" doc:"Repairs to skip, as the plan names them." example:"[\"microcode\"]"`
}

// Traits implements traits.Declarer.
func (prepareArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Steps, Rank: 9, Effects: forecast.Stages}
}

func majorPrepare() module.Module {
	return module.Define(module.Spec{
		Name: "major_prepare", Summary: "Back up each node's configuration, and fix obstacles to Proxmox VE 9", Doc: prepareDoc, Scope: module.PerCluster,
		Purpose: module.Procedure,
	}, module.Funcs[prepareArgs, struct{}]{Probes: surveyProbes[prepareArgs], Plan: planPrepare})
}

func planPrepare(ctx context.Context, t module.Target, a prepareArgs) ([]module.Change, error) {
	nodes, err := surveyNodes(ctx, t)
	if err != nil {
		return nil, err
	}
	return a.changes(t, nodes)
}

// changes has all backups first. Repairs follow in rounds of one for each node, so that the nodes run apt at the same time.
func (a prepareArgs) changes(t module.Target, nodes []surveyedNode) ([]module.Change, error) {
	var refusals module.Refusals
	var names []string
	rounds := make([][]module.Change, 1)
	for _, n := range nodes {
		if n.outside {
			continue
		}
		refusals = append(refusals, n.unreadable...)
		if !n.backedUp && (n.stage == major.Old || n.stage == major.Switched) {
			rounds[0] = append(rounds[0], backupChange(n.name))
		}
		round := 0
		for _, f := range n.findings {
			if f.Kind != major.Fixable || f.Repair.Shared && slices.Contains(names, f.Name) {
				continue
			}
			names = append(names, f.Name)
			skip := permit.List("skip", f.Name)
			switch {
			case slices.Contains(a.Skip, f.Name):
				t.Warn(n.name, "skipped: "+f.Repair.Summary)
				t.Record(n.name, module.Reading{Gate: f.Name, Saw: f.Text, Override: skip.String()})
			case f.Repair.Apt && n.stage == major.Switched:
				refusals = append(refusals, module.WithOverride(&module.Refusal{
					Host: n.name, Gate: f.Repair.Summary,
					Saw: "the apt sources already use trixie, so this repair could partly upgrade the node",
					Fix: "switch the sources back to bookworm",
				}, skip))
			default:
				if round++; round == len(rounds) {
					rounds = append(rounds, nil)
				}
				rounds[round] = append(rounds[round], repairChange(n.name, f))
			}
		}
	}
	if len(refusals) > 0 {
		return nil, refusals
	}
	for _, name := range a.Skip {
		if hint := diag.DidYouMean(name, names); !slices.Contains(names, name) && !t.Performing() && (hint != "" || !partlySurveyed(nodes)) {
			t.Warn("", fmt.Sprintf("skip: %q matches no repair.%s", name, hint))
		}
	}
	return slices.Concat(rounds...), nil
}

func backupChange(host string) module.Change {
	return module.Change{
		ID: host + "/backup", Host: host, Action: module.Create, Group: "backup", Summary: "save /etc, /etc/pve and config.db in " + major.BackupDir,
		Apply: func(ctx context.Context, t module.Target) error {
			return module.Untouched(members.Do(ctx, t, host, major.Backup))
		},
	}
}

func repairChange(host string, f major.Finding) module.Change {
	r := *f.Repair
	c := module.Change{ID: host + "/repair/" + f.Name, Host: host, Action: module.Update, Summary: r.Summary + " [" + f.Name + "]", Repair: r.Script}
	script := "# " + r.Summary + "\nset -e\n" + cmp.Or(r.Durable, r.Script)
	command := transport.Command{Script: script, Mutates: true, Timeout: 30 * transport.DefaultTimeout}
	if r.Apt {
		c.Group, command.Env = "apt", apt.Get().Env
	}
	c.Apply = func(ctx context.Context, t module.Target) error {
		if err := members.Do(ctx, t, host, major.KeepOriginals(f.Name, r)); err != nil {
			return module.Untouched(err)
		}
		if r.Revert != "" {
			t.Log(host, "to revert: sh "+major.RevertPath(f.Name))
		}
		if !r.Apt {
			return members.Do(ctx, t, host, command)
		}
		_, err := apt.Job(ctx, t, host, "major-prepare", command)
		return err
	}
	return c
}
