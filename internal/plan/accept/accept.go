// Package accept lets a module apply the acceptances of its run to the problems that it finds.
//
// Each problem that a check finds has a name, such as "zfs:pve1:rpool". An acceptance is the user's decision to
// continue despite that problem, given by an accept block or the flag --accept. Most modules only need PolicyOf and
// RefuseProblem.
package accept

import (
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/permit"
)

// PolicyOf returns the problems that the site and the command line accept for the task's cluster. During a rollback,
// it includes the problems that a rollback tolerates.
func PolicyOf(t module.Target) checks.Policy {
	policy := t.Rules().AcceptPolicy()
	if t.Upgrade().RollsBack() {
		return policy.ForRollback()
	}
	return policy
}

// Named gives a refusal the name of its problem, and offers to accept the problem if that lets the run finish.
// A problem that risks an outage gets no override at all.
func Named(r *module.Refusal, p checks.Problem) *module.Refusal {
	r.Problem = p.Name()
	if p.Advisable() {
		module.Offer(r, permit.Accept(r.Problem))
	} else if p.RisksOutage() {
		module.Offer(r, permit.Permission{})
	}
	return r
}

// Excused adds to the reading r the problem's name and the reason why the problem did not stop the task.
func Excused(r module.Reading, p checks.Problem, why checks.Excuse) module.Reading {
	r.Problem = p.Name()
	r.Override = why.Text
	return r
}

// RefuseProblem returns the refusal under the problem's name. If the policy excuses the problem, it records that instead.
func RefuseProblem(t module.Target, policy checks.Policy, p checks.Problem, r *module.Refusal) module.Refusals {
	why, excused := policy.Excuses(p)
	if !excused {
		return module.Refusals{Named(r, p)}
	}
	t.Record(r.Host, Excused(module.Reading{Gate: r.Gate, Saw: r.Saw, Want: r.Want}, p, why))
	return nil
}

// Essential refuses to stop a unit or to remove a package that a node needs, unless that problem is accepted.
func Essential(t module.Target, subject string, r *module.Refusal) error {
	if refusals := RefuseProblem(t, PolicyOf(t), checks.Problem{Check: "essential", Node: r.Host, Subject: subject}, r); refusals != nil {
		return refusals
	}
	return nil
}
