package upgrade

import (
	"context"
	_ "embed"
	"fmt"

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
)

// After an update, a process keeps running the old program and libraries until it restarts. The module old_code reports
// such services and VMs, and the nodes that need a reboot for a new kernel or microcode. It changes nothing.

//go:embed old_code.md
var oldCodeDoc string

type oldCodeArgs struct{}

// Traits implements traits.Declarer. Finds lists the module's warnings as findings.
func (oldCodeArgs) Traits() traits.Traits { return traits.Traits{Topic: traits.Steps, Finds: true} }

func oldCode() module.Module {
	return module.Define(module.Spec{
		Name: "old_code", Summary: "Report outdated kernels, services and VM processes", Doc: oldCodeDoc, Scope: module.PerCluster,
		ExplicitFacts: true,
		Purpose:       module.Check,
	}, module.Funcs[oldCodeArgs, struct{}]{
		Plan: func(ctx context.Context, t module.Target, _ oldCodeArgs) ([]module.Change, error) {
			if t.Cluster() == nil {
				return nil, errNoCluster
			}
			// Findings would be outdated if earlier changes are still to come. A plan that only shows drift (Comparing) omits them too.
			if !forecast.Of(t).Any() && !module.SituationOf(t).Comparing {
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
	conn, err := t.Conn(ctx, host)
	if err != nil {
		return nodeCode{err: err}
	}
	script := frame.Script(append(packages.QuickBootReads(), oldcode.Read)...)
	answers, err := frame.Ask(ctx, conn, transport.Command{Script: script, Timeout: oldcode.Probe.Timeout})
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
		finding.Report(t, finding.Finding{Subject: subject, Host: host, State: finding.Outdated, Text: text, Fix: fix})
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
