// Package remedy merges the overrides of all refusals of a plan or run into one command, and into text for the site.
package remedy

import (
	"cmp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/permit"
)

// Remedy is all that a refused plan or run needs in order to pass.
type Remedy struct {
	// Obstacles must be removed first: the rest of the remedy does not get past them.
	Obstacles []Obstacle `json:"obstacles,omitempty"`
	// Accept are names of problems, and Arguments are NAME=VALUE. Both include the overrides that the command had.
	Accept    []string `json:"accept,omitempty"`
	Arguments []string `json:"arguments,omitempty"`
	// Flags are Accept and Arguments for a shell. Command has them too; it is empty if the command cannot be repeated.
	Flags   string `json:"flags,omitempty"`
	Command string `json:"command,omitempty"`
	// Site is HCL with the same effect on later runs.
	Site string `json:"site,omitempty"`
}

// Obstacle is an error, or a refusal that no remedy may override.
type Obstacle struct {
	Host    string `json:"host,omitempty"`
	Problem string `json:"problem,omitempty"`
	Saw     string `json:"saw"`
	Fix     string `json:"fix,omitempty"`
}

func (o Obstacle) String() string {
	parts := lists.Filter([]string{cmp.Or(o.Problem, o.Host), cmp.Or(o.Fix, o.Saw)}, func(part string) bool { return part != "" })
	return strings.Join(parts, ": ")
}

// Merge makes the remedy for some refusals and errors. It is nil if no refusal has an override that a remedy can use.
func Merge(refused module.Refusals, failures []Obstacle, in Invocation) *Remedy {
	if slices.ContainsFunc(refused, IsUnreadNode) {
		return nil
	}
	var r Remedy
	var choices []module.Choice
	for _, refusal := range refused {
		preferred := Preferred(refusal)
		if in.Script {
			preferred = nil
		}
		names := NamesToAccept(refusal)
		choices = append(choices, preferred...)
		r.Accept = lists.AppendNew(r.Accept, names...)
		if len(preferred)+len(names) == 0 {
			r.addObstacle(Obstacle{Host: refusal.Host, Problem: refusal.Problem, Saw: cmp.Or(refusal.Saw, refusal.Gate), Fix: refusal.Fix})
		}
	}
	if len(choices)+len(r.Accept) == 0 {
		return nil
	}
	for _, failure := range failures {
		r.addObstacle(failure)
	}
	r.Accept = lists.AppendNew(slices.Clone(in.Accept), r.Accept...)
	in.write(&r, mergeChoices(choices))
	return &r
}

// IsUnreadNode reports whether a refusal is for a node that runs, but cannot be read. The other refusals may then only be
// consequences: no guest can migrate to or from that node, but none needs the policy shutdown.
func IsUnreadNode(r *module.Refusal) bool { return checks.EntryFor(r.Problem).Unread }

func (r *Remedy) addObstacle(o Obstacle) {
	sameName := func(known Obstacle) bool { return o.Problem != "" && known.Problem == o.Problem }
	if !slices.ContainsFunc(r.Obstacles, sameName) {
		r.Obstacles = lists.AppendNew(r.Obstacles, o)
	}
}

// Preferred are the arguments that a refusal adds to the remedy.
func Preferred(r *module.Refusal) []module.Choice {
	if r.Choices == nil {
		return nil
	}
	return lists.Filter(*r.Choices, func(c module.Choice) bool { return c.Preferred })
}

// NamesToAccept are the problems that a refusal adds to the remedy.
func NamesToAccept(r *module.Refusal) (names []string) {
	p, _ := r.Permission.(permit.Permission) // permit.Of would refuse a text that was rewritten for a built-in runbook
	if r.Override == "" {
		return nil
	}
	hasArguments := len(Preferred(r)) > 0
	for _, s := range Prefer(p.Settings(), func(string) bool { return hasArguments }) {
		if s.Attribute == permit.AcceptFlag {
			names = append(names, s.Word)
		}
	}
	return names
}

// Prefer chooses the first alternative of an override that a remedy can use. settable says whether an attribute has an argument.
func Prefer(settings []permit.Setting, settable func(attribute string) bool) []permit.Setting {
	unusable := func(s permit.Setting) bool {
		return s.Attribute != permit.AcceptFlag && (!isRoutine(s) || !settable(s.Attribute))
	}
	return lists.First(permit.Alternatives(settings), func(group []permit.Setting) bool { return !slices.ContainsFunc(group, unusable) })
}

// Map returns a copy with each text rewritten. r may be nil.
func (r *Remedy) Map(f func(string) string) *Remedy {
	if r == nil {
		return nil
	}
	return &Remedy{
		Accept: lists.Map(r.Accept, f), Arguments: lists.Map(r.Arguments, f), Flags: f(r.Flags), Command: f(r.Command), Site: f(r.Site),
		Obstacles: lists.Map(r.Obstacles, func(o Obstacle) Obstacle {
			return Obstacle{Host: o.Host, Problem: f(o.Problem), Saw: f(o.Saw), Fix: f(o.Fix)}
		}),
	}
}
