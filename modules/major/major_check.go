package major

import (
	"context"
	_ "embed"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/sourcegraph/conc/iter"
)

//go:embed major_check.md
var checkDoc string

type checkArgs struct {
	Decided map[string]string `hcl:"decided,optional" doc:"Your answers to the plan's questions, by name." example:"{ console = \"IPMI on all nodes\" }"`
}

// Traits implements traits.Declarer.
func (checkArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Steps, Rank: 8, Guards: true}
}

func majorCheck() module.Module {
	return module.Define(module.Spec{
		Name: "major_check", Summary: "Check all nodes for problems that block the upgrade to Proxmox VE 9", Doc: checkDoc, Scope: module.PerCluster,
		Purpose: module.Check,
	}, module.Funcs[checkArgs, struct{}]{Probes: surveyProbes[checkArgs], Plan: planCheck})
}

func planCheck(ctx context.Context, t module.Target, a checkArgs) ([]module.Change, error) {
	nodes, err := surveyNodes(ctx, t)
	if err != nil {
		return nil, err
	}
	for i, n := range nodes {
		if !n.outside && n.stage != major.New {
			nodes[i].findings = append(major.Precautions(), n.findings...)
		}
	}
	for _, warning := range a.unmatched(nodes) {
		t.Warn("", warning)
	}
	if err := a.enforce(t, nodes); err != nil {
		return nil, err
	}
	// One change for all, whether any is stopped now or not: the plan holds while containers stop, start and move.
	if !slices.ContainsFunc(nodes, func(n surveyedNode) bool { return n.stopped.Among > 0 }) {
		return nil, nil
	}
	return []module.Change{{
		ID: "stopped-containers", Action: module.Run, Imperative: true, Summary: "mount any stopped containers briefly, to check that they support cgroup v2",
		Apply: func(ctx context.Context, t module.Target) error {
			examined, err := iter.Mapper[surveyedNode, surveyedNode]{MaxGoroutines: 64}.MapErr(nodes, func(n *surveyedNode) (surveyedNode, error) {
				findings, err := examineStopped(ctx, t, *n)
				return surveyedNode{name: n.name, findings: findings}, err
			})
			if err != nil {
				return err
			}
			return module.Untouched(a.enforce(t, examined))
		},
	}}, nil
}

func examineStopped(ctx context.Context, t module.Target, n surveyedNode) ([]major.Finding, error) {
	if n.stage != major.Old || len(n.stopped.IDs) == 0 {
		return nil, nil
	}
	if n.stopped.Locked {
		return []major.Finding{{Text: "a container is locked, so these stopped containers were not mounted and checked: " + strings.Join(n.stopped.IDs, ", ")}}, nil
	}
	// Detached, so that a lost connection leaves nothing mounted.
	r, err := t.Detach(ctx, n.name, module.Job{Name: "pve8to9", Command: major.FullChecker, Timeout: major.FullChecker.Timeout})
	if err != nil {
		return nil, err
	}
	findings, err := major.JudgeContainers(r.Stdout)
	if err != nil {
		return nil, unreadableRefusal(n.name, "stopped containers", err)
	}
	return findings, nil
}
