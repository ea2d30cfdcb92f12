package ceph

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/oldcode"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

//go:embed ceph_restart.md
var restartDoc string

type restartArgs struct {
	soakArgs
	Libraries bool `hcl:"libraries,optional" doc:"Also restart a daemon if only one of its libraries was replaced."`
	Optional  bool `hcl:"optional,optional" doc:"Let the run continue if the restarts cannot begin."`

	Within time.Duration `hcl:"healthy_within,optional" default:"1h" doc:"How long to wait each time for Ceph to become healthy (at least 1m)."`
	Start  time.Duration `hcl:"start_within,optional" default:"20m" min:"1m" doc:"How long a restarted daemon may take to join."`
}

// GateRole implements sitegate.Guarded.
func (*restartArgs) GateRole() sitegate.Role { return sitegate.Leaves | sitegate.Returns }

// Traits implements traits.Declarer.
func (*restartArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Steps, Effects: forecast.Services, Finds: true}
}

const restartGate = "restart Ceph's daemons"

func cephRestart() module.Module {
	return module.Define(module.Spec{
		Name: "ceph_restart", Summary: "Restart outdated Ceph daemons in a safe order", Doc: restartDoc,
		Scope: module.PerCluster, Risk: module.RiskDisruptive,
		Purpose: module.Procedure,
	}, module.Funcs[restartArgs, struct{}]{
		Probes: func(t module.Target, _ restartArgs) (list []module.Probe) {
			for _, h := range t.Hosts() {
				list = append(list, module.Probe{Host: h.Name, Command: glanceProbe(h.Name == t.Hosts()[0].Name)})
			}
			return list
		},
		Plan: planRestart,
	})
}

// glanceProbe is all that a cluster without anything to restart is asked. It ends at once on a node without daemons.
// One node also asks for the notes of earlier runs.
func glanceProbe(asksNotes bool) transport.Command {
	guard := ceph.IfDaemons + "echo daemons\n"
	if !asksNotes {
		guard += "exit\n"
	}
	return frame.Command(time.Minute, ceph.Read("ceph_notes", 15, guard, ceph.NotesQuestion("")), frame.Read{
		Name: oldcode.Read.Name, Seconds: oldcode.Read.Seconds,
		Command: "sh -c " + shellescape.Quote(ceph.IfDaemons+oldcode.Read.Command),
	})
}

// glance is what a node says, and what earlier tasks will do to it.
type glance struct {
	host string
	err  error
	// old are the units to restart. noted says that an earlier run has left a setting to restore.
	old   []string
	noted bool
	// coming is the version of Ceph that the node is going to get. unsure says that it may get one.
	coming     string
	unsure     bool
	hasDaemons bool
	// reboots says that all its daemons restart anyway.
	reboots bool
}

func (g glance) hasWork() bool { return len(g.old) > 0 || g.noted || g.willBeOld() }

func (g glance) willBeOld() bool { return g.coming != "" && !g.reboots }

func (a restartArgs) glance(ctx context.Context, t module.Target, host string, asksNotes bool) glance {
	answers, err := members.Answers(ctx, t, host, glanceProbe(asksNotes))
	if err != nil {
		return glance{host: host, err: err}
	}
	notes := string(answers.Get("ceph_notes").Text)
	old, err := oldcode.Of(answers)
	if why := answers.Missing("ceph_notes"); why != "" {
		err = errors.New(why)
	}
	g := glance{host: host, err: err, noted: strings.Contains(notes, `"`+ceph.NotePrefix)}
	for _, p := range old.Needing(oldcode.Ceph) {
		if p.Program || a.Libraries {
			g.old = append(g.old, p.Service)
		}
	}
	if g.hasDaemons = strings.HasPrefix(notes, "daemons"); g.hasDaemons {
		g.foresee(forecast.Of(t).On(host))
	}
	return g
}

func (g *glance) foresee(earlier forecast.Earlier) {
	g.unsure = earlier.Awaits(forecast.Installs)
	for c, versions := range forecast.Each[forecast.Packages](earlier) {
		demand, known := forecast.Value[packages.Demand](c)
		g.unsure = g.unsure || demand.Unsure || (!known && c.Does(forecast.Upgrades))
		for _, kind := range ceph.RestartOrder {
			g.coming = cmp.Or(g.coming, versions["ceph-"+kind])
		}
	}
	for c, reboot := range forecast.Each[module.PlannedReboot](earlier) {
		if c.Predicted == "" || reboot.Likelihood == module.RebootCertain {
			g.reboots, g.old, g.unsure = true, nil, false
		}
	}
}

func planRestart(ctx context.Context, t module.Target, a restartArgs) ([]module.Change, error) {
	if t.Cluster() == nil {
		return nil, errNoCluster
	}
	nodes := t.Cluster().Nodes
	seen := wait.All(nodes, 64, func(host string) glance { return a.glance(ctx, t, host, host == nodes[0]) })
	if i := slices.IndexFunc(seen, func(g glance) bool { return g.hasDaemons && g.err == nil }); i > 0 {
		seen[i] = a.glance(ctx, t, nodes[i], true)
	}
	policy := accept.PolicyOf(t)
	seen = slices.DeleteFunc(seen, func(g glance) bool { return g.err != nil && policy.Allows(pve.OfflineProblem(g.host)) })
	unread := !a.Optional && slices.ContainsFunc(seen, func(g glance) bool { return g.err != nil })
	unsure := slices.ContainsFunc(seen, func(g glance) bool { return g.unsure })
	if !unread && !slices.ContainsFunc(seen, glance.hasWork) {
		if unsure {
			return a.possibleRestarts(t, "if the update replaces them"), nil
		}
		return nil, nil
	}
	p := &pointUpdate{restartArgs: a, seen: seen}
	changes, err := p.plan(ctx, t)
	if err == nil || !a.Optional || p.begun || ctx.Err() != nil {
		return changes, err
	}
	if ahead(t) && !p.partial {
		return a.possibleRestarts(t, "if all nodes have the same version by then and a restart is safe"), nil
	}
	reportObstacle(t, err)
	return nil, nil
}

// ahead reports whether earlier tasks of the plan are going to change the nodes.
func ahead(t module.Target) bool {
	return forecast.Of(t).Some(func(c forecast.Change) bool { return !c.CacheOnly && !c.Imperative })
}

// possibleRestarts stands for restarts that cannot be listed yet.
func (a restartArgs) possibleRestarts(t module.Target, condition string) []module.Change {
	if module.HeldBack(t) != "" {
		return nil
	}
	if a.Soak > 0 && len(t.Cluster().Nodes) > 1 {
		condition += ", with a soak of " + humanize.Span(a.Soak) + " for each kind of daemon"
	}
	return []module.Change{{
		ID: "ceph-restart", Action: module.Update, Risk: module.RiskDisruptive,
		Summary: restartGate + " " + condition, Predicted: "known after the last node is upgraded",
		Apply: func(context.Context, module.Target) error { return errors.New("a predicted change cannot be applied") },
	}}
}

func reportObstacle(t module.Target, err error) {
	why, fix := err.Error(), ""
	if refusals, ok := errors.AsType[module.Refusals](err); ok {
		why, fix = refusals[0].Saw, refusals[0].Fix
	}
	t.Output().Found(finding.Finding{
		Subject: "Ceph's daemons", State: finding.Outdated,
		Text: fmt.Sprintf("Ceph's daemons are not restarted: %s", why), Fix: cmp.Or(fix, oldcode.Ceph.Command()),
	})
}
