package upgrade

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/oldcode"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// After an update, a process keeps running the old program and libraries until it restarts. The module old_code reports
// such services and VMs, and the nodes that need a reboot for a new kernel or microcode. It changes nothing.
//
// The module old_code_restart restarts such services. A VM gets a new QEMU process when it migrates, so its change does nothing
// but make the rolling block drain the node.

//go:embed old_code.md
var oldCodeDoc string

type oldCodeArgs struct{}

// Traits implements traits.Declarer. Finds lists the module's warnings as findings.
func (oldCodeArgs) Traits() traits.Traits { return traits.Traits{Topic: traits.Steps, Finds: true} }

func oldCode() module.Module {
	return module.Define(module.Spec{
		Name: "old_code", Summary: "Report outdated kernels, services and VM processes", Doc: oldCodeDoc, Scope: module.PerCluster,
		Purpose: module.Check,
	}, module.Funcs[oldCodeArgs, struct{}]{
		Plan: func(ctx context.Context, t module.Target, _ oldCodeArgs) ([]module.Change, error) {
			if t.Cluster() == nil {
				return nil, errNoCluster
			}
			// Findings would be outdated if earlier changes are still to come. A plan that only shows drift (Comparing) omits them too.
			if !forecast.Of(t).Any() && !t.Situation().Comparing {
				reportOldCode(ctx, t)
			}
			return nil, nil
		},
	})
}

type nodeCode struct {
	boot packages.Boot
	old  oldcode.Processes
	err  error
}

func readCode(ctx context.Context, t module.Target, host string) (n nodeCode) {
	probe := frame.Command(oldcode.Probe.Timeout, append(packages.QuickBootReads(), oldcode.Read)...)
	answers, err := members.Answers(ctx, t, host, probe)
	if err != nil {
		return nodeCode{err: err}
	}
	if n.old, n.err = oldcode.Of(answers); n.err == nil {
		n.boot, n.err = packages.ParseBoot(answers)
	}
	return n
}

func reportOldCode(ctx context.Context, t module.Target) {
	report := func(host, subject, text, fix string) {
		t.Output().Found(finding.Finding{Subject: subject, Host: host, State: finding.Outdated, Text: text, Fix: fix})
	}
	hosts := lists.Map(t.Hosts(), func(h inventory.Host) string { return h.Name })
	byNode := map[string]oldcode.Processes{}
	for i, n := range wait.All(hosts, 64, func(host string) nodeCode { return readCode(ctx, t, host) }) {
		byNode[hosts[i]] = n.old
		if n.err != nil {
			report(hosts[i], "processes", fmt.Sprintf("cannot check for outdated processes: %v", n.err), "pxrun status")
			continue
		}
		for _, r := range n.boot.Reasons() {
			if r.Code == "kernel" || r.Code == "microcode" {
				report(hosts[i], r.Code, "a reboot is needed: "+r.Text, oldcode.KernelCommand)
			}
		}
	}
	for _, f := range oldcode.Findings(byNode) {
		report(f.Node, f.Subject, f.Saw, f.Remedy)
	}
}

//go:embed old_code_restart.md
var oldCodeRestartDoc string

type oldCodeRestartArgs struct {
	Of string `hcl:"of" oneof:"services vms" doc:"What to restart." example:"\"services\""`
}

// Traits implements traits.Declarer.
func (oldCodeRestartArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Steps, Effects: forecast.Services}
}

func oldCodeRestart() module.Module {
	return module.Define(module.Spec{
		Name: "old_code_restart", Summary: "Restart the services or VMs that have outdated processes", Doc: oldCodeRestartDoc,
		Risk: module.RiskDisruptive, InTurn: true, // one host at a time, and no further host after a failure
		Purpose: module.Procedure,
	}, module.Funcs[oldCodeRestartArgs, struct{}]{
		Probes: func(t module.Target, _ oldCodeRestartArgs) []module.Probe {
			return []module.Probe{{Host: t.Host().Name, Command: oldcode.Probe}}
		},
		Plan: planOldCodeRestart,
	})
}

func planOldCodeRestart(ctx context.Context, t module.Target, a oldCodeRestartArgs) ([]module.Change, error) {
	host, kind := t.Host().Name, oldcode.RestartKind(a.Of)
	outdated, err := oldcode.Ask(ctx, host, t.Conn)
	outdated = outdated.Needing(kind) // keeps only the services, or only the VMs
	switch {
	case err != nil || len(outdated) == 0:
		return nil, err
	case kind == oldcode.Services:
		return lists.Map(outdated, func(p oldcode.Process) module.Change { return restartService(host, p) }), nil
	case t.Block() == nil:
		return nil, errors.New(`of = "vms" needs a rolling block with a drain: use the runbook rolling_restart`)
	case t.Performing():
		// The run has reached this task, so the drain is over. The VMs that are still outdated have stayed on the node because
		// of their guest policies. The module old_code reports them.
		return nil, nil
	}
	return []module.Change{{
		ID: host + "/old-vms", Host: host, Action: module.Run, Imperative: true,
		Summary: "switch VMs to the installed QEMU: " + strings.Join(outdated.Names(), ", "),
		Apply:   func(context.Context, module.Target) error { return nil },
	}}, nil
}

const serviceWithin = 3 * time.Minute

func restartService(host string, p oldcode.Process) module.Change {
	restart := transport.Command{Script: p.Restart(), Mutates: true, Timeout: serviceWithin}
	return module.Change{
		ID: host + "/restart/" + p.Service, Host: host, Action: module.Update, Summary: "restart " + p.Service,
		Risk: module.RiskDisruptive,
		Apply: func(ctx context.Context, t module.Target) error {
			if err := members.Do(ctx, t, host, restart); err != nil {
				return err
			}
			return t.WaitFor(ctx, module.Condition{
				Name: p.Service + " runs the installed version", Timeout: serviceWithin, Every: time.Second,
				Check: func(ctx context.Context) error { return runsNewCode(ctx, t, host, p.Service) },
			})
		},
	}
}

func runsNewCode(ctx context.Context, t module.Target, host, service string) error {
	old, err := oldcode.Ask(ctx, host, t.Conn)
	if slices.Contains(old.Names(), service) {
		return fmt.Errorf("the service still has outdated processes (check: journalctl -u %s)", service)
	}
	isSystemdItself := service == oldcode.Manager
	if err != nil || isSystemdItself {
		return err
	}
	active := transport.Command{Argv: []string{"systemctl", "is-active", service + ".service"}, Timeout: time.Minute}
	return members.Do(ctx, t, host, active)
}

// guestsToDrain returns the IDs of the nodes' VMs with an outdated QEMU if OnlyOld is set. Otherwise it returns nil,
// which means all guests.
func (a drainArgs) guestsToDrain(ctx context.Context, t module.Target, nodes ...string) (map[int]bool, error) {
	if !a.OnlyOld {
		return nil, nil
	}
	ids := map[int]bool{}
	read := func(node string) (n nodeCode) {
		n.old, n.err = oldcode.Ask(ctx, node, t.Conn)
		return n
	}
	for _, n := range wait.All(nodes, 64, read) {
		if n.err != nil {
			return nil, n.err
		}
		for _, p := range n.old.Needing(oldcode.VMs) {
			ids[p.VM] = true
		}
	}
	return ids, nil
}
