package gates

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
)

// fault is one problem that closes a gate.
type fault struct {
	problem checks.Problem
	// look and fix replace those of the gate.
	saw, look, fix string
	// lasting says that a run does not wait for it. standing says that a run waits, but a plan does not count on its end.
	lasting, standing bool
	// old says that the node had the fault before its drain, so that the fault stops nothing.
	old bool
}

type faults []fault

func (all *faults) add(p checks.Problem, saw string) *fault {
	*all = append(*all, fault{problem: p, saw: saw})
	return &(*all)[len(*all)-1]
}

// faultsOf takes the findings that the gates share with status and preflight. Each closes its gate, whatever its severity.
func faultsOf(found []pve.Finding) faults {
	return lists.Map(found, func(f pve.Finding) fault { return fault{problem: f.Problem(), saw: f.Saw, look: f.Look, fix: f.Remedy} })
}

// closedBy is the verdict for one such finding, whose check is its gate.
func closedBy(f pve.Finding, want string) Verdict {
	return closed(f.Check, f.Saw, want, f.Look, f.Remedy).about(f.Problem())
}

// since marks the faults whose problems a node already had.
func (all faults) since(before []pve.Finding) faults {
	for i, f := range all {
		all[i].old = slices.ContainsFunc(before, func(old pve.Finding) bool { return old.Problem().Name() == f.problem.Name() })
	}
	return all
}

// verdict is open if there are no faults, and then says fine. look and fix are for the faults that have none.
func (all faults) verdict(gate, fine, want, look, fix string) Verdict {
	if len(all) == 0 {
		return open(gate, fine, want)
	}
	return all.closing(gate, want, look, fix)
}

// closing is the verdict of a gate that has these faults.
func (all faults) closing(gate, want, look, fix string) Verdict {
	v := closed(gate, strings.Join(lists.Map(all, func(f fault) string { return f.saw }), ", "), want, look, fix)
	v.faults = all
	return v
}

// about names the only problem of a verdict.
func (v Verdict) about(p checks.Problem) Verdict {
	v.Fault = p
	return v
}

// Stops reports whether the gate is closed, and nothing excuses that.
func (v Verdict) Stops() bool { return !v.OK && v.Reading.Override == "" }

// Refusal is that of a verdict that stops.
func (v Verdict) Refusal(host, gate string) *module.Refusal {
	r := &module.Refusal{Host: host, Gate: gate, Saw: v.Saw, Want: v.Want, Look: v.Look, Fix: v.Fix}
	return accept.Named(module.WithOverride(r, v.Override), v.Fault)
}

// Decide makes one verdict for each problem of a node's closed gates, and applies the policy to it.
func Decide(node string, policy checks.Policy, verdicts ...Verdict) (out []Verdict) {
	for _, whole := range verdicts {
		for _, v := range whole.byFault() {
			if !v.OK {
				v = v.under(node, policy)
			}
			i := slices.IndexFunc(out, v.repeats)
			if i < 0 {
				out = append(out, v)
				continue
			}
			out[i].Saw += ", " + v.Saw
			out[i].standing = out[i].standing || v.standing
		}
	}
	return out
}

func (v Verdict) repeats(other Verdict) bool {
	return v.Gate == other.Gate && v.Problem == other.Problem && v.Stops() == other.Stops()
}

func (v Verdict) byFault() []Verdict {
	if len(v.faults) == 0 {
		return []Verdict{v}
	}
	return lists.Map(v.faults, func(f fault) Verdict {
		one := closed(v.Gate, f.saw, v.Want, cmp.Or(f.look, v.Look), cmp.Or(f.fix, v.Fix)).about(f.problem)
		one.Lasting = v.Lasting || f.lasting
		one.Override, one.recheck, one.standing = v.Override, v.recheck, f.standing
		if f.old {
			return overridden(one, "already present before the drain")
		}
		return one
	})
}

func (v Verdict) under(node string, policy checks.Policy) Verdict {
	if v.Fault.Check == "" {
		v.Fault = checks.Problem{Check: "unverified", Node: node, Subject: v.Gate}
	}
	why, excused := policy.Excuses(v.Fault)
	if excused && why.Acceptance == nil && v.Fault.RepairOn != "" && len(v.Fault.Parts) == 1 {
		v.Fault = v.Fault.Parts[0] // a dead disk is reported once
	}
	switch {
	case !excused:
		v.Fault = rootOf(v.Fault, policy)
	case v.Stops() || why.Acceptance != nil:
		v.Reading = accept.Excused(v.Reading, v.Fault, why)
	}
	v.Problem = v.Fault.Name()
	return v
}

// rootOf is the problem to report for one that only follows from it, so that the remedy accepts no symptom.
func rootOf(p checks.Problem, policy checks.Policy) checks.Problem {
	part, found := lists.Find(p.Parts, func(part checks.Problem) bool { return !policy.Allows(part) })
	if found && p.Check != Links { // the parts of a dead link are another explanation, and a less likely one
		p = part
	}
	if cause, off := lists.Find(p.Causes, func(c checks.Problem) bool { return c.Check == checks.Offline }); off {
		return cause
	}
	return p
}

// busyProblem is a task of a kind that runs on a node.
func busyProblem(w Worker) checks.Problem {
	return checks.Problem{Check: "busy", Node: w.Node, Subject: w.Type}
}
