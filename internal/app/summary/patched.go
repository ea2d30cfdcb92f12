package summary

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// Machine is the result of patching one guest or host.
type Machine module.PatchedGuest

// Machines are ordered by urgency, and then as the run has taken them.
type Machines []Machine

const (
	needsReboot = "needs a reboot"
	accepted    = " (accepted)"
)

// outcomes are the values of Machine.Outcome, the most urgent first. A reboot precedes the machines that were not attempted,
// because those may be hundreds.
var outcomes = []string{
	string(module.PatchFailed), string(module.PatchRolledBack), string(module.PatchNotPatched), needsReboot, string(module.PatchNotAttempted),
	string(module.PatchNotPatched) + accepted, string(module.PatchUpdated), string(module.PatchUpToDate), string(module.PatchSkipped),
}

// Outcome is the group in which the machine is counted.
func (m Machine) Outcome() string {
	switch {
	case m.NeedsReboot && m.IsCurrent():
		return needsReboot
	case m.Accepted:
		return string(m.Result) + accepted
	}
	return string(m.Result)
}

// rank is -1 for a result of a later release, which thus gets attention.
func (m Machine) rank() int { return slices.Index(outcomes, m.Outcome()) }

// IsCurrent reports whether the machine has its updates.
func (m Machine) IsCurrent() bool {
	return m.Result == module.PatchUpdated || m.Result == module.PatchUpToDate
}

// IsBehind reports whether the run has left the machine without verified updates, and the site has not accepted that.
func (m Machine) IsBehind() bool {
	return !m.IsCurrent() && m.Result != module.PatchSkipped && !m.Accepted
}

// HasFailed reports whether the installation or its verification has failed.
func (m Machine) HasFailed() bool {
	return m.Result == module.PatchFailed || m.Result == module.PatchRolledBack
}

// NeedsAttention reports whether a person has something to do.
func (m Machine) NeedsAttention() bool { return m.IsBehind() || m.NeedsReboot }

// Details is the rest of the result in one line, so that a guest's text cannot pass for another row.
func (m Machine) Details() string {
	parts := []string{oneLine(m.Detail)}
	if m.NeedsReboot && !strings.Contains(m.Detail, needsReboot) {
		parts = append(parts, needsReboot)
	}
	return strings.Join(lists.Without(parts, ""), ", ")
}

// Name is Guest in one line.
func (m Machine) Name() string { return oneLine(m.Guest) }

// ShortName is a guest's type and ID, or a host's name.
func (m Machine) ShortName() string {
	name, _, _ := strings.Cut(m.Name(), " (")
	return name
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

// String is the machine's row.
func (m Machine) String() string {
	row := m.Name() + ": " + strings.Join(lists.Without([]string{string(m.Result), m.Details()}, ""), ", ")
	switch {
	case m.Accepted:
		row += " (" + strings.TrimSpace("accepted "+oneLine(m.Problem)) + ")"
	case m.Problem != "":
		row += " (" + oneLine(m.Problem) + ")"
	}
	return row
}

// PackageLines has a line for each installed package, with the given arrow between the versions.
func (m Machine) PackageLines(arrow string) []string {
	return lists.Map(m.Packages, func(p module.PatchedPackage) string {
		if p.From == "" {
			return oneLine(p.Name + " " + p.To + " (new)")
		}
		return oneLine(p.Name + " " + p.From + " " + arrow + " " + p.To)
	})
}

// ByOutcome divides the machines into their groups, the most urgent first.
func (all Machines) ByOutcome() (groups []Machines) {
	for _, m := range all {
		i := slices.IndexFunc(groups, func(g Machines) bool { return g[0].Outcome() == m.Outcome() })
		if i < 0 {
			i, groups = len(groups), append(groups, nil)
		}
		groups[i] = append(groups[i], m)
	}
	return groups
}

// Counts is such as "1 failed, 20 updated".
func (all Machines) Counts() string {
	return strings.Join(lists.Map(all.ByOutcome(), func(g Machines) string {
		if outcome := g[0].Outcome(); outcome != needsReboot || len(g) == 1 {
			return fmt.Sprintf("%d %s", len(g), outcome)
		}
		return fmt.Sprintf("%d need a reboot", len(g))
	}), ", ")
}

// Total is a sentence with the counts; "" for a single machine, whose row says it all.
func (all Machines) Total() string {
	if len(all) < 2 {
		return ""
	}
	return humanize.Count(len(all), "machine") + ": " + all.Counts() + "."
}

// Names is a short list of the machines.
func (all Machines) Names() string { return humanize.Few(lists.Map(all, Machine.ShortName), mostNames) }

// withoutPackages are the rows for the end of a run, which would otherwise repeat megabytes of its journal.
func (all Machines) withoutPackages() []module.PatchedGuest {
	return lists.Map(all, func(m Machine) module.PatchedGuest {
		m.Packages = nil
		return module.PatchedGuest(m)
	})
}

// patchLog has the latest row of each machine.
type patchLog struct{ rows []module.PatchedGuest }

// add keeps the packages that an earlier row names, such as those before a resume, unless a rollback has removed them.
func (l *patchLog) add(row module.PatchedGuest) {
	earlier := lists.First(l.rows, func(r module.PatchedGuest) bool { return r.Guest == row.Guest })
	if earlier.Result != module.PatchRolledBack {
		row.Packages = mergePackages(earlier.Packages, row.Packages)
	}
	l.rows = row.AddTo(l.rows)
}

// mergePackages gives each package its first old version and its last new version.
func mergePackages(earlier, later []module.PatchedPackage) []module.PatchedPackage {
	all := slices.Clone(earlier)
	for _, p := range later {
		if i := slices.IndexFunc(earlier, func(e module.PatchedPackage) bool { return e.Name == p.Name }); i >= 0 {
			all[i].To = p.To
		} else {
			all = append(all, p)
		}
	}
	return all
}

func (l *patchLog) machines() Machines {
	all := lists.Map(l.rows, func(r module.PatchedGuest) Machine { return Machine(r) })
	slices.SortStableFunc(all, func(a, b Machine) int { return a.rank() - b.rank() })
	return all
}
