package gates

import (
	"context"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/boot"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// BootRules say what may pass at a node's next boot.
type BootRules struct {
	// Policy says which findings do not count.
	Policy checks.Policy
	// Repair says that the caller repairs what is safe to repair.
	Repair bool
}

// BootVerdict is what follows from the proofs of a node's next boot.
type BootVerdict struct {
	host     string
	readings []module.Reading
	warnings []string
	Repairs  []major.Finding
	Refusals module.Refusals
}

// Judge sorts the findings. tried says, by name, what came of the repairs that were made already.
func (a BootRules) Judge(host string, proofs []boot.Proof, tried map[string]string) BootVerdict {
	v := BootVerdict{host: host}
	for _, p := range proofs {
		gate, holds := "next boot: "+p.Subject, true
		for _, f := range p.Findings {
			if f.Kind == major.Note {
				v.warnings = append(v.warnings, strings.TrimSuffix(f.Text+"; "+f.Advice, "; "))
				continue
			}
			holds = false
			reading := module.Reading{Gate: gate, Saw: strings.TrimSuffix(f.Text+"; "+tried[f.Name], "; "), Want: p.Claim}
			problem := boot.Problem(host, f)
			reading.Problem = problem.Name()
			switch why, excused := a.Policy.Excuses(problem); {
			case excused:
				reading = accept.Excused(reading, problem, why)
			case f.Kind == major.Fixable && a.Repair && tried[f.Name] == "":
				v.Repairs = append(v.Repairs, f)
			default:
				r := &module.Refusal{Host: host, Gate: gate, Saw: reading.Saw, Want: p.Claim, Look: p.Look, Fix: f.Remedy()}
				v.Refusals.Add(accept.Named(r, problem))
			}
			v.readings = append(v.readings, reading)
		}
		if holds {
			v.readings = append(v.readings, module.Reading{Gate: gate, Saw: p.Claim, OK: true})
		}
	}
	return v
}

// Report records a final verdict and returns its refusals.
func (v BootVerdict) Report(t module.Target) error {
	for _, r := range v.readings {
		t.Record(v.host, r)
	}
	for _, text := range v.warnings {
		t.Warn(v.host, text)
	}
	if len(v.Refusals) > 0 {
		return v.Refusals
	}
	return nil
}

// BootProbe compares whole kernels only in a run, which asks before a reboot. A plan, such as that of status, compares sizes.
func BootProbe(t module.Target) transport.Command {
	if t.Performing() {
		return boot.ProbeBeforeReboot()
	}
	return boot.Probe()
}

// NextBoot reads what will change at a host's next boot, and refuses what nobody has accepted.
func NextBoot(ctx context.Context, t module.Target, host string, ahead boot.Ahead) module.Refusals {
	var s boot.State
	conn, err := t.Conn(ctx, host)
	if err == nil {
		s, err = boot.AskWith(ctx, conn, BootProbe(t))
	}
	return JudgeBoot(t, host, s, err, ahead)
}

// JudgeBoot is NextBoot for a state that was read, or failed to be read with err, along with other things.
func JudgeBoot(t module.Target, host string, s boot.State, err error, ahead boot.Ahead) module.Refusals {
	// A rollback may be the fix, so it can accept an unreadable setup.
	if unread := forms.EssentialUnreadIn(err); len(unread) > 0 && !t.Upgrade().RollsBack() {
		return module.Refusals{UnreadRefusal(host, unread[0])}
	}
	var proofs []boot.Proof
	if err != nil {
		proofs = []boot.Proof{{Subject: "setup", Claim: "a boot setup that can be read", Findings: []major.Finding{
			{Name: "boot:unreadable", Kind: major.Decision, Text: err.Error()},
		}}}
	} else {
		proofs = s.Restart(ahead)
	}
	v := BootRules{Policy: accept.PolicyOf(t)}.Judge(host, proofs, nil)
	for _, text := range v.warnings {
		t.Warn(host, text)
	}
	for _, r := range v.readings {
		if !r.OK { // a proof without findings may have been left out, so its claim is not recorded
			t.Record(host, r)
		}
	}
	return v.Refusals
}
