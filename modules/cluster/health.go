package cluster

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

//go:embed health.md
var healthDoc string

type healthArgs struct {
	FailOn    string        `hcl:"fail_on,optional" default:"critical" oneof:"critical warning never" doc:"The lowest severity that fails the health check."`
	Within    time.Duration `hcl:"within,optional" default:"0s" min:"0s" doc:"How long to wait for problems to disappear."`
	AskBefore bool          `hcl:"ask_before,optional" default:"false" doc:"Check during planning, even if earlier tasks make changes."`
}

// Traits implements traits.Declarer.
func (healthArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Checks, Rank: 1, Guards: true, Readiness: true}
}

type healthOut struct {
	Quorate  bool   `hcl:"quorate" doc:"Whether the cluster has quorum."`
	Bearable int    `hcl:"bearable_failures" doc:"Further node failures tolerated; -1 without quorum."`
	Ceph     string `hcl:"ceph" doc:"Ceph's health status; empty without Ceph."`
	Critical int    `hcl:"critical" doc:"The number of critical problems."`
	Warnings int    `hcl:"warnings" doc:"The number of warnings."`
}

func healthModule() module.Module {
	return module.Define(module.Spec{
		Name: "health", Summary: "Refuse to continue unless the cluster is healthy", Doc: healthDoc, Scope: module.PerCluster,
		Purpose: module.Check,
	}, module.Funcs[healthArgs, healthOut]{
		Probes: healthProbes,
		Plan: func(ctx context.Context, t module.Target, args healthArgs) ([]module.Change, error) {
			if forecast.Of(t).Any() {
				if err := args.preview(ctx, t); err != nil {
					return nil, err
				}
				return []module.Change{healthLater()}, nil
			}
			return nil, args.look(ctx, t)
		},
		Read: func(ctx context.Context, t module.Target, _ healthArgs) (healthOut, error) {
			r, err := judgeHealth(ctx, t)
			if err != nil {
				return healthOut{}, err
			}
			out := healthOut{Quorate: r.Quorate, Bearable: r.Votes.Bearable}
			if r.Ceph != nil {
				out.Ceph = r.Ceph.Health
			}
			for _, f := range r.WithPolicy(accept.PolicyOf(t)).Findings {
				if f.Accepted != "" {
					continue
				}
				switch f.Severity {
				case pve.Critical:
					out.Critical++
				case pve.Warning:
					out.Warnings++
				}
			}
			return out, nil
		},
	})
}

// healthLater stands for the look that is due when the changes of earlier tasks have been made.
func healthLater() module.Change {
	return module.Change{
		ID: "health", Action: module.Run, Summary: "check the health of the cluster", Imperative: true, Predicted: "earlier tasks change the cluster first",
		Apply: func(context.Context, module.Target) error { return nil },
	}
}

// preview asks, with ask_before, what will be asked after the earlier tasks.
func (a healthArgs) preview(ctx context.Context, t module.Target) error {
	if !a.AskBefore {
		return nil
	}
	r, err := judgeHealth(ctx, t)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(r.Findings, func(f pve.Finding) bool { return f.Check == "service" }) {
		return nil // a node is out of service: the run that gives it back must be able to begin
	}
	var lasting module.Refusals
	policy := accept.PolicyOf(t)
	all, warnings := a.gate(r, policy)
	warnOfFindings(t, lists.Filter(warnings, func(f pve.Finding) bool { return f.Severity == pve.Critical }))
	recordExcused(t, policy, r)
	for _, f := range all {
		_, freed := forecast.Last[packages.OldKernels](forecast.Of(t).On(f.Node))
		if freed && f.Check == "disk" && f.Subject == "/boot" {
			continue
		}
		one := refusalOfFinding(f)
		problem := f.Problem()
		problem.Repairable = problem.Check != "certificate"
		if f.Passing || policy.Allows(problem) {
			t.Warn(one.Host, fmt.Sprintf("%s (%s); task %q will fail unless that is fixed first", one.Saw, one.Problem, t.Task()))
			continue
		}
		lasting = append(lasting, one)
	}
	if len(lasting) > 0 {
		return lasting
	}
	return nil
}

func healthProbes(t module.Target, _ healthArgs) []module.Probe {
	if t.Cluster() == nil {
		return nil
	}
	var list []module.Probe
	for i, name := range t.Cluster().Nodes {
		list = append(list, module.Probe{Host: name, Command: health.Probe(i)})
	}
	return list
}

func judgeHealth(ctx context.Context, t module.Target) (health.Report, error) {
	if t.Cluster() == nil {
		return health.Report{}, errNoCluster
	}
	snapshot := health.Read(ctx, t.Cluster().Nodes, t.Conn)
	return health.Judge(snapshot, pve.WantedCluster(t.Cluster(), t.Site())), nil
}

// look reads and judges. While a run performs the task, findings have their time to go away; a plan waits for nothing.
func (a healthArgs) look(ctx context.Context, t module.Target) error {
	if t.Cluster() == nil {
		return errNoCluster
	}
	var refusals module.Refusals
	var closing, warnings []pve.Finding
	var last health.Report
	policy := accept.PolicyOf(t)
	poll := &healthPoll{t: t}
	check := func(ctx context.Context) error {
		if !poll.pollFindings(ctx, closing) {
			last = poll.readAll(ctx)
			closing, warnings = a.gate(last, policy)
		}
		if refusals = lists.Map(closing, refusalOfFinding); len(refusals) > 0 {
			return refusals
		}
		return nil
	}
	var err error
	if t.Run() == "" || a.Within == 0 {
		err = check(ctx)
	} else {
		err = t.WaitFor(ctx, module.Condition{Name: "the cluster is healthy", Check: check, Timeout: a.Within, Every: 5 * time.Second})
	}
	if fatal, ok := errors.AsType[*module.FatalError](err); ok {
		err = fatal.Cause
	}
	recordExcused(t, policy, last)
	warnOfFindings(t, warnings)
	if err != nil && ctx.Err() == nil && len(refusals) > 0 {
		return refusals // that it timed out is told by what is still wrong
	}
	return err
}

func warnOfFindings(t module.Target, findings []pve.Finding) {
	for _, f := range findings {
		t.Warn(f.Node, f.Check+": "+f.Saw+" ("+f.Problem().Name()+")")
	}
}

// recordExcused keeps the problems visible that do not count.
func recordExcused(t module.Target, policy checks.Policy, r health.Report) {
	for _, f := range r.WithPolicy(policy).Folded().Findings {
		if why, excused := policy.Excuses(f.Problem()); excused && f.Severity != pve.Info {
			one := refusalOfFinding(f)
			t.Record(f.Node, accept.Excused(module.Reading{Gate: one.Gate, Saw: f.Saw, Want: one.Want}, f.Problem(), why))
		}
	}
}

// gate refuses from the severity that the task names; what is less bad is a warning.
func (a healthArgs) gate(r health.Report, policy checks.Policy) (closing, warnings []pve.Finding) {
	counted := lists.Filter(r.Findings, func(f pve.Finding) bool { return !policy.Allows(f.Problem()) })
	for _, f := range pve.Fold(counted) {
		closed := a.FailOn != "never" && f.Severity == pve.Critical || a.FailOn == "warning" && f.Severity == pve.Warning
		harmless := a.AskBefore && a.FailOn == "critical" && f.UpgradeSafe
		switch {
		case closed && !harmless:
			closing = append(closing, f)
		case f.Severity != pve.Info:
			warnings = append(warnings, f)
		}
	}
	return closing, warnings
}

func refusalOfFinding(f pve.Finding) *module.Refusal {
	f.Want = "no " + string(f.Severity) + " finding"
	return accept.Named(refusalOf("health: "+f.Check, f), f.Problem())
}
