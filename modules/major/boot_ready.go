package major

import (
	"context"
	_ "embed"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/boot"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/apt"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
)

//go:embed boot_ready.md
var bootReadyDoc string

type bootReadyArgs struct {
	Repair bool `hcl:"repair,optional" default:"true" doc:"Apply safe repairs instead of refusing."`
}

// Traits implements traits.Declarer.
func (bootReadyArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Checks, Rank: 4, Effects: forecast.RepairsBoot}
}

func (a bootReadyArgs) rules(t module.Target) gates.BootRules {
	return gates.BootRules{Policy: accept.PolicyOf(t), Repair: a.Repair}
}

func bootReady() module.Module {
	return module.Define(module.Spec{
		Name: "boot_ready", Summary: "Check that a node is ready for its next reboot, and apply safe repairs", Doc: bootReadyDoc, Serves: true,
		Purpose: module.Check,
	}, module.Funcs[bootReadyArgs, struct{}]{Plan: planBootReady})
}

func planBootReady(ctx context.Context, t module.Target, args bootReadyArgs) ([]module.Change, error) {
	host := t.Host().Name
	change := module.Change{ID: host + "/boot", Host: host, Action: module.Update, Apply: args.repair}
	if forecast.Of(t).On(host).Some(func(c forecast.Change) bool { return !c.CacheOnly }) {
		change.Summary, change.Predicted = "check boot loader, kernel, drivers and NIC names", "earlier tasks change the node first"
		if args.Repair {
			change.Summary += ", and apply safe repairs"
		}
		return []module.Change{change}, nil
	}
	proofs, stage, err := readBoot(ctx, t)
	if err != nil {
		return nil, err
	}
	v := args.rules(t).Judge(host, proofs, nil)
	if stage == major.Installed && len(v.Refusals)+len(v.Repairs) == 0 { // last, since it is slow and fails on what is yet to be repaired
		proof, err := recheckProof(ctx, t)
		if err != nil {
			return nil, err
		}
		v = args.rules(t).Judge(host, append(proofs, proof), nil)
	}
	if len(v.Refusals) > 0 || len(v.Repairs) == 0 {
		return nil, v.Report(t)
	}
	var summaries, scripts []string
	for _, f := range v.Repairs {
		summaries, scripts = append(summaries, f.Repair.Summary), append(scripts, f.Repair.Script)
	}
	change.Summary = strings.Join(summaries, "; ") + "; then check again and repair any new problems"
	change.Repair = strings.Join(scripts, "\n")
	return []module.Change{change}, nil
}

func readBoot(ctx context.Context, t module.Target) (proofs []boot.Proof, stage major.Stage, err error) {
	conn, err := t.Conn(ctx, t.Host().Name)
	if err != nil {
		return nil, stage, err
	}
	results, err := conn.Batch(ctx, []transport.Command{gates.BootProbe(t), major.StageProbe})
	if err != nil {
		return nil, stage, fmt.Errorf("cannot inspect the boot setup: %w", err)
	}
	s, err := boot.Read(results[0])
	if err == nil {
		stage, err = major.ParseStage(results[1])
	}
	if err != nil {
		return nil, stage, &module.Refusal{Host: t.Host().Name, Gate: "next boot", Saw: err.Error(), Want: "a boot setup that can be read"}
	}
	return s.Proofs(), stage, nil
}

// recheckProof runs the pve8to9 that the upgrade has installed.
func recheckProof(ctx context.Context, t module.Target) (boot.Proof, error) {
	proof := boot.Proof{Subject: "pve8to9", Claim: "pve8to9 reports no unexpected failure", Look: "pve8to9 --full"}
	r, err := members.Try(ctx, t, t.Host().Name, major.Checker)
	if err != nil {
		return proof, fmt.Errorf("cannot run pve8to9: %w", err)
	}
	if proof.Findings, err = major.Recheck(r.Stdout, major.Installed); err != nil {
		proof.Findings = []major.Finding{{Name: "pve8to9:unreadable", Kind: major.Decision, Text: err.Error()}}
	}
	for i, f := range proof.Findings {
		if f.Kind != major.Note {
			proof.Findings[i].Kind = major.Decision // the node cannot go back, so there must be a way forward
		}
	}
	return proof, nil
}

// repair makes one repair at a time and looks again, since one can reveal the next: a mounted ESP shows its old loader. Each is
// tried once.
func (a bootReadyArgs) repair(ctx context.Context, t module.Target) error {
	host, tried := t.Host().Name, map[string]string{}
	for {
		proofs, _, err := readBoot(ctx, t)
		if err != nil {
			return err
		}
		v := a.rules(t).Judge(host, proofs, tried)
		if len(v.Refusals) > 0 {
			return v.Report(t)
		}
		if len(v.Repairs) == 0 {
			return nil
		}
		f := v.Repairs[0]
		t.Log(host, f.Text+": "+f.Repair.Script)
		r, err := apt.Job(ctx, t, host, "boot-repair", transport.Command{Script: f.Repair.Script, Env: apt.Get().Env})
		if err != nil && r.Exit == 0 {
			return fmt.Errorf("%s: %w", f.Repair.Summary, err)
		}
		tried[f.Name] = "pxrun tried to " + f.Repair.Summary + ", but the problem remains"
		if err != nil {
			// Half a repair can pass its proof: a driver that is built, but not in the initramfs.
			tried[f.Name] = "pxrun failed to " + f.Repair.Summary + ": " + err.Error()
			return a.rules(t).Judge(host, proofs, tried).Report(t)
		}
	}
}
