// Package readiness describes whether an update that needs a reboot could run now. The answer comes from the plan of an
// assumed kernel update.
package readiness

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/remedy"
)

// Assumer is implemented by the arguments of a module that installs updates.
type Assumer interface {
	// AssumeKernelUpdate plans the installation of a new kernel, without reading the host.
	AssumeKernelUpdate(host string) []module.Change
	// AssumedProbes are the reads that the rest of that plan makes on the target's host.
	AssumedProbes(t module.Target) []module.Probe
	// StandingRefusals are the host's package faults that would stop any update. sourcesChange says that an
	// earlier task sets the repositories.
	StandingRefusals(ctx context.Context, t module.Target, sourcesChange bool) (module.Refusals, error)
	// HeldPackages are those that the task does not upgrade.
	HeldPackages() []string
}

type checkKey struct{}

// WithCheck marks the context of a plan that only serves the readiness check.
func WithCheck(ctx context.Context) context.Context { return context.WithValue(ctx, checkKey{}, true) }

// IsCheck reports whether a plan serves the readiness check. Such a plan also reports problems that an ordinary
// plan leaves for the run to find.
func IsCheck(ctx context.Context) bool { return ctx.Value(checkKey{}) != nil }

// The states of a Readiness.
const (
	Ready   = "ready"
	Blocked = "blocked"
	Unknown = "unknown"
)

// Readiness is the answer for one upgrade of a cluster.
type Readiness struct {
	Runbook string `json:"runbook"`
	// Schedule has supplied the arguments. It is empty if no schedule upgrades the cluster.
	Schedule string `json:"schedule,omitempty"`
	State    string `json:"state"`
	// Reason says why the state is unknown, or why Problems may be incomplete.
	Reason   string          `json:"reason,omitempty"`
	Problems module.Refusals `json:"problems,omitempty"`
	Remedy   *remedy.Remedy  `json:"remedy,omitempty"`
	// HeldPackages are the packages that the upgrade's arguments hold.
	HeldPackages []string `json:"-"`
	// Warnings do not stop the upgrade.
	Warnings []Warning `json:"warnings,omitempty"`
	// NeedNoPolicy names the Problems that are temporary, so that no guest policy should be added to the site for them.
	NeedNoPolicy []string `json:"-"`
	// Shutdowns says for each guest that the upgrade would shut down, by ID, which guest it is and why. It is nil if no
	// drain was planned. Migrating says whether a guest would move to another node.
	Shutdowns map[int]string `json:"-"`
	Migrating map[int]bool   `json:"-"`
	// Unchecked are the parts of a run that the answer does not cover, such as "your gates".
	Unchecked []string `json:"unchecked,omitempty"`
	// Postponed means that the check itself should be tried later, for example because another run is active.
	Postponed bool `json:"-"`
}

// Warning is a problem that makes an upgrade more disruptive than necessary.
type Warning struct {
	Problem string `json:"problem"`
	Saw     string `json:"saw"`
	Fix     string `json:"fix"`
}

// Lasting returns the refusals that need the user's action. If nodes cannot be read, it returns only those refusals, because
// the others may be consequences. Otherwise it returns all that do not end by themselves.
func Lasting(refused module.Refusals) module.Refusals {
	if unread := lists.Filter(refused, remedy.IsUnreadNode); len(unread) > 0 {
		slices.SortStableFunc(unread, func(a, b *module.Refusal) int { return cmp.Compare(a.Problem, b.Problem) })
		return slices.CompactFunc(unread, func(a, b *module.Refusal) bool { return a.Problem == b.Problem })
	}
	return lists.Filter(refused, func(r *module.Refusal) bool { return !checks.EntryFor(r.Problem).Transient })
}

// With returns the answer with more problems.
func (r Readiness) With(problems ...*module.Refusal) Readiness {
	if len(problems) > 0 {
		r.State = Blocked
		r.Problems = slices.Concat(r.Problems, problems)
	}
	return r
}

// Names identify the problems, each once.
func (r Readiness) Names() (names []string) {
	for _, p := range r.Problems {
		names = lists.AppendNew(names, cmp.Or(p.Problem, p.Gate))
	}
	return names
}

// Complete reports whether every node was planned, so that a problem which is not listed is gone.
func (r Readiness) Complete() bool {
	absent := func(p *module.Refusal) bool {
		return checks.CheckOf(p.Problem) == checks.Offline || remedy.IsUnreadNode(p)
	}
	return r.Reason == "" && !slices.ContainsFunc(r.Problems, absent)
}

// Summary is the answer in one line.
func (r Readiness) Summary() string {
	const mostNames = 5
	subject := "an upgrade with a reboot"
	if r.Schedule != "" {
		subject += " (schedule " + r.Schedule + ")"
	}
	unchecked := ""
	if len(r.Unchecked) > 0 {
		unchecked = "; not checked: " + strings.Join(r.Unchecked, ", ")
	}
	switch r.State {
	case Ready:
		return subject + " could run now" + unchecked
	case Blocked:
		return subject + " " + r.consequence() + ": " + humanize.Few(r.Names(), mostNames) + unchecked
	}
	return subject + " was not checked: " + r.Reason
}

// GateRepair marks a problem that does not refuse a run, because the run would try to repair it.
const GateRepair = "repair"

func (r Readiness) consequence() string {
	for _, p := range r.Problems {
		if p.Gate != GateRepair {
			return "would be refused"
		}
	}
	return "may fail"
}

// SiteRemedy is the remedy as HCL that the user can add to the site's files, or "".
func (r Readiness) SiteRemedy() string { return strings.Join(r.Remedy.SiteLines(), "\n") }

// Text is the summary, the problems and the remedy.
func (r Readiness) Text() string {
	lines := []string{r.Summary()}
	for _, p := range r.Problems {
		line := "- " + cmp.Or(p.Problem, p.Gate) + ": " + p.Saw
		if p.Fix != "" && !r.Remedy.HasFixOf(p) {
			line += "\n  fix: " + p.Fix
		}
		lines = lists.AppendNew(lines, line)
	}
	return strings.TrimSpace(strings.Join(append(lines, r.SiteRemedy()), "\n"))
}
