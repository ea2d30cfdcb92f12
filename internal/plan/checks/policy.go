package checks

import (
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
)

// A problem that a check finds normally stops the task. An acceptance is the user's decision to continue despite one
// named problem. A Policy combines the acceptances with the other reasons to continue, such as a rollback that may fix
// the problem. Modules ask Policy.Excuses before they refuse.

// Acceptance is an accept block of the site, or one --accept flag.
type Acceptance struct {
	Name   string `json:"name"`
	Reason string `json:"reason,omitempty"`
	// Until is the last day on which it applies, as YYYY-MM-DD in the controller's time zone. Empty means no end.
	Until string `json:"until,omitempty"`
	// Intermittent says that the problem comes and goes, so its absence is no reason to remove the block.
	Intermittent bool `json:"-"`
	// Cluster limits it to one cluster.
	Cluster string `json:"cluster,omitempty"`
	// Place is the file and line of the block; empty for a flag.
	Place string `json:"place,omitempty"`
}

// FromFlags are the acceptances of one command.
func FromFlags(names []string) []Acceptance {
	return lists.Map(names, func(name string) Acceptance { return Acceptance{Name: name} })
}

// Expired reports whether the last day of the acceptance is over.
func (a Acceptance) Expired(now time.Time) bool {
	return a.Until != "" && now.Local().Format(time.DateOnly) > a.Until
}

// Covers reports whether the acceptance names the problem or one of its causes. It does not consider Until.
func (a Acceptance) Covers(p Problem) bool {
	return covers(a.Name, p) || slices.ContainsFunc(p.Causes, a.Covers)
}

func (a Acceptance) String() string {
	switch {
	case a.Reason == "":
		return "accepted with --accept"
	case a.Until == "":
		return "accepted: " + a.Reason
	}
	return "accepted until " + a.Until + ": " + a.Reason
}

// InForce leaves out the acceptances that have expired.
func InForce(all []Acceptance, now time.Time) []Acceptance {
	return lists.Filter(all, func(a Acceptance) bool { return !a.Expired(now) })
}

// Policy says which problems do not stop a task. The zero value excuses none.
type Policy struct {
	accepted []Acceptance
	rules    []rule
	matched  func(Acceptance)
}

// rule excuses problems for another reason than an acceptance.
type rule struct {
	excuse  Excuse
	matches func(Problem) bool
}

// PolicyOf returns the policy made of the acceptances that apply to a cluster.
func PolicyOf(inForce []Acceptance, cluster string) Policy {
	return Policy{accepted: lists.Filter(inForce, func(a Acceptance) bool { return a.Cluster == "" || a.Cluster == cluster })}
}

// Observed returns a policy that calls matched whenever an acceptance covers a queried problem.
func (p Policy) Observed(matched func(Acceptance)) Policy {
	p.matched = matched
	return p
}

func (p Policy) withRule(excuse Excuse, matches func(Problem) bool) Policy {
	p.rules = append(slices.Clip(p.rules), rule{excuse, matches})
	return p
}

// Ignoring returns a policy that also excuses the problems of the groups.
func (p Policy) Ignoring(groups []string) Policy {
	for _, group := range groups {
		p = p.withRule(Excuse{Text: fmt.Sprintf("ignore = [%q]", group)}, func(problem Problem) bool { return problem.Group == group })
	}
	return p
}

// Excuse is why a problem does not stop a task.
type Excuse struct {
	// Text is what the user sees beside the problem.
	Text string
	// Acceptance is set if an acceptance covers the problem.
	Acceptance *Acceptance
}

// Excuses reports whether a task may continue despite the problem, and why. All such decisions are made here.
func (p Policy) Excuses(problem Problem) (Excuse, bool) {
	// Every acceptance that covers the problem counts as used, although only the first is returned.
	for _, a := range p.accepted {
		if p.matched != nil && a.Covers(problem) {
			p.matched(a)
		}
	}
	for _, a := range p.accepted {
		if a.Covers(problem) {
			return Excuse{Text: a.String(), Acceptance: &a}, true
		}
	}
	if why, ok := p.acceptsParts(problem.Parts); ok {
		return why, true
	}
	for _, r := range p.rules {
		if r.matches(problem) {
			return r.excuse, true
		}
	}
	return Excuse{}, false
}

// acceptsParts gives the acceptance of the first part, if all parts have one.
func (p Policy) acceptsParts(parts []Problem) (Excuse, bool) {
	p.rules = nil // only acceptances count for the parts; p is a copy
	if len(parts) == 0 || slices.ContainsFunc(parts, func(part Problem) bool { return !p.Allows(part) }) {
		return Excuse{}, false
	}
	return p.Excuses(parts[0])
}

// Allows is Excuses without the reason.
func (p Policy) Allows(problem Problem) bool {
	_, ok := p.Excuses(problem)
	return ok
}

// WouldAllow is Allows for a problem that may not exist. It does not count an acceptance as used.
func (p Policy) WouldAllow(problem Problem) bool {
	p.matched = nil
	return p.Allows(problem)
}
