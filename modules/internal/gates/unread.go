package gates

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/forms"
)

// withUnread adds a closed gate for each unread output of a node, and removes the verdicts that only follow from it.
// A rollback tolerates essential output too. The gates that need that output then stay closed.
func withUnread(verdicts []Verdict, s pve.NodeState, policy checks.Policy) []Verdict {
	for _, u := range s.NotUnderstood {
		if u.Weight == forms.Minor {
			continue
		}
		problem := u.Problem(s.Host)
		if u.Weight != forms.Essential || !policy.Allows(problem) {
			verdicts = slices.DeleteFunc(verdicts, func(v Verdict) bool {
				return !v.OK && v.Gate != forms.Check && forms.List{u}.Explains(s.Host, v.Fault)
			})
		}
		v := closed(forms.Check, s.Host+": "+u.Saw(), forms.Want, u.Look(), u.Remedy()).about(problem)
		verdicts = append(verdicts, Decide(s.Host, policy, v)...)
	}
	return verdicts
}

// RefuseUnread turns an error about unread output into a refusal. It returns any other error unchanged.
func RefuseUnread(host string, err error) error {
	found := forms.EssentialUnreadIn(err)
	if len(found) == 0 {
		return err
	}
	return UnreadRefusal(host, found[0])
}

// UnreadRefusal is the refusal for one unread output.
func UnreadRefusal(host string, u forms.Unread) *module.Refusal {
	return &module.Refusal{
		Host: host, Gate: forms.Check, Saw: u.Saw(), Want: forms.Want, Look: u.Look(), Fix: u.Remedy(), Problem: u.Problem(host).Name(),
	}
}

// RefuseUnaccepted returns a refusal for each unread output of a host whose problem the run has not accepted.
func RefuseUnaccepted(t module.Target, host string, found forms.List) (refusals module.Refusals) {
	for _, u := range found {
		refusals = append(refusals, accept.RefuseProblem(t, accept.PolicyOf(t), u.Problem(host), UnreadRefusal(host, u))...)
	}
	return refusals
}

// UnreadRecordRefusal is the refusal for a record that pxrun has written on a host and can no longer parse.
func UnreadRecordRefusal(host, file string, content []byte) *module.Refusal {
	r := UnreadRefusal(host, forms.Record(file, content))
	r.Fix = "check the cluster and the pending undos (pxrun status), then repair or remove the file. " +
		"This problem cannot be accepted, because pxrun would have to guess what an earlier run has left. " +
		"If the file looks intact, report it: " + forms.ReportCommand
	return r
}

// explainSilence replaces the verdict on a silent Ceph if Ceph has answered in an unknown form. Not even a rollback
// tolerates that, because this verdict stands for all of Ceph's gates.
func (c CephFacts) explainSilence(node string, v Verdict) Verdict {
	if len(c.unread) == 0 {
		return v
	}
	u := c.unread[0]
	problem := u.Problem(node)
	problem.Repairable = false
	return closed(v.Gate, u.Saw(), forms.Want, u.Look(), u.Remedy()).about(problem)
}

// WarnOfUnread reports unread output that stops nothing.
func WarnOfUnread(t module.Target, host string, found forms.List) {
	for _, u := range found {
		if u.Weight == forms.Minor {
			t.Warn(host, u.Error.Error())
		}
	}
}
