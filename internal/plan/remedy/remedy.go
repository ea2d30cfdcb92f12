// Package remedy ranks the ways past the refusals of a plan or run: fix the causes, set guest policies, accept the problems (ADR 133).
//
// A refusal may offer two kinds of override: runbook arguments (its Choices), such as the policy to shut down a guest
// that cannot migrate, and problem names for the flag --accept. Merge combines the offers of all refusals, so that the
// user can get past them with one command. It never offers to accept a problem that risks an outage.
package remedy

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
)

// Remedy lists what the user can do so that a refused plan or run passes.
type Remedy struct {
	// Obstacles must be fixed in any case, because no option overrides them.
	Obstacles []Obstacle `json:"obstacles,omitempty"`
	// Fixes are the other problems, which the user can either fix or get past with an option.
	Fixes []Obstacle `json:"fixes,omitempty"`
	// Options get past those problems without a fix, the least harmful first. The fields below combine all options.
	Options []Option `json:"options,omitempty"`
	// Accept are names of problems, and Arguments are NAME=VALUE. Both include the overrides that the command had.
	Accept    []string `json:"accept,omitempty"`
	Arguments []string `json:"arguments,omitempty"`
	// Flags are Accept and Arguments for a shell. Command has them too; it is empty if the command cannot be repeated.
	Flags   string `json:"flags,omitempty"`
	Command string `json:"command,omitempty"`
	// Site is HCL with the same effect on later runs.
	Site string `json:"site,omitempty"`
}

// The kinds of an Option.
const (
	KindPolicy = "policy"
	KindAccept = "accept"
)

// Option is one way to continue without a fix.
type Option struct {
	Kind string `json:"kind"`
	// Risks have one line for each consequence.
	Risks []string `json:"risks,omitempty"`
	// Accept, Arguments, Flags and Command are as in Remedy, and include what is still needed of the earlier option.
	Accept    []string `json:"accept,omitempty"`
	Arguments []string `json:"arguments,omitempty"`
	Flags     string   `json:"flags,omitempty"`
	Command   string   `json:"command,omitempty"`
	// Site has only what this option adds to the earlier option.
	Site string `json:"site,omitempty"`
}

// Obstacle is an error or a refusal, with its fix.
type Obstacle struct {
	Host    string `json:"host,omitempty"`
	Problem string `json:"problem,omitempty"`
	Saw     string `json:"saw"`
	Fix     string `json:"fix,omitempty"`
	// Risk is set if the problem could be accepted, but only at the risk of an outage.
	Risk string `json:"risk,omitempty"`
}

func (o Obstacle) String() string {
	parts := lists.Without([]string{cmp.Or(o.Problem, o.Host), cmp.Or(o.Fix, o.Saw)}, "")
	return strings.Join(parts, ": ")
}

// Merge makes the remedy for some refusals and errors of the command in. A refusal that offers an override goes to
// Fixes, and its override into the Options. All other refusals and the errors go to Obstacles.
//
// The result is nil if there is neither an override to offer nor an outage to warn of. It is also nil if a node cannot
// be read, because the overrides could then be needless and harmful.
func Merge(refused module.Refusals, failures []Obstacle, in Invocation) *Remedy {
	if slices.ContainsFunc(refused, IsUnreadNode) {
		return nil
	}
	var r Remedy
	var choices, safer []module.Choice
	var names []string
	hasOutageRisk := false
	for _, refusal := range refused {
		preferred := Preferred(refusal)
		if in.Script {
			preferred = nil // no flag reaches the arguments of the runbooks that a script calls
		}
		toAccept := namesToAccept(refusal)
		choices = append(choices, preferred...)
		if len(preferred) > 0 && preferred[0].Kind == "overcommit" {
			safer = append(safer, lists.Filter(refusal.Choices, setsGuestPolicy)...)
		}
		names = lists.AppendNew(names, toAccept...)
		obstacle := Obstacle{Host: refusal.Host, Problem: refusal.Problem, Saw: cmp.Or(refusal.Saw, refusal.Gate), Fix: refusal.Fix}
		if hasOverride := len(preferred)+len(toAccept) > 0; hasOverride {
			r.Fixes = appendObstacle(r.Fixes, obstacle)
			continue
		}
		if checks.RisksOutage(obstacle.Problem) {
			obstacle.Risk = in.riskOf(obstacle.Problem)
			hasOutageRisk = true
		}
		r.Obstacles = appendObstacle(r.Obstacles, obstacle)
	}
	if len(r.Fixes) == 0 && !hasOutageRisk {
		return nil
	}
	for _, failure := range failures {
		r.Obstacles = appendObstacle(r.Obstacles, failure)
	}
	if len(r.Fixes) > 0 {
		in.addOptions(&r, names, choices, safer)
	}
	return &r
}

// IsUnreadNode reports whether a refusal is for a node that runs, but cannot be read. The other refusals may then only be
// consequences: no guest can migrate to or from that node, but none needs the policy shutdown.
func IsUnreadNode(r *module.Refusal) bool { return checks.EntryFor(r.Problem).Unread }

func appendObstacle(all []Obstacle, o Obstacle) []Obstacle {
	same := func(known Obstacle) bool { return o.Problem != "" && known.Problem == o.Problem && known.Fix == o.Fix }
	if slices.ContainsFunc(all, same) {
		return all
	}
	return lists.AppendNew(all, o)
}

// Map returns a copy with each text rewritten. r may be nil.
func (r *Remedy) Map(f func(string) string) *Remedy {
	if r == nil {
		return nil
	}
	obstacle := func(o Obstacle) Obstacle {
		return Obstacle{Host: o.Host, Problem: f(o.Problem), Saw: f(o.Saw), Fix: f(o.Fix), Risk: o.Risk}
	}
	option := func(o Option) Option {
		return Option{
			Kind: o.Kind, Risks: lists.Map(o.Risks, f), Accept: lists.Map(o.Accept, f), Arguments: lists.Map(o.Arguments, f),
			Flags: f(o.Flags), Command: f(o.Command), Site: f(o.Site),
		}
	}
	return &Remedy{
		Obstacles: lists.Map(r.Obstacles, obstacle), Fixes: lists.Map(r.Fixes, obstacle), Options: lists.Map(r.Options, option),
		Accept: lists.Map(r.Accept, f), Arguments: lists.Map(r.Arguments, f), Flags: f(r.Flags), Command: f(r.Command), Site: f(r.Site),
	}
}
