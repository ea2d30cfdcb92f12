package pkgarchive

import (
	"cmp"
	_ "embed"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

//go:embed restore.sh
var restoreScript string

// Runs are those whose upgrades are taken back, the oldest first.
func (p Plan) Runs() (runs []string) {
	for _, r := range p.records {
		runs = lists.AppendNew(runs, r.lastStart().Run)
	}
	return runs
}

// Rejected are the changes from the bad versions to the old ones. They include what a failed upgrade did not
// reach: the next one would otherwise install that half alone.
func (p Plan) Rejected() []packages.Change {
	all := slices.Clone(p.RemoveAfterReboot)
	for _, s := range slices.Concat(p.steps, p.unreached) {
		bad := p.host.installed[s.Name].Version
		if bad == s.Old.Version {
			bad = s.To
		}
		if bad != "" {
			all = append(all, packages.Change{Name: bare(s.Name), From: bad, To: s.Old.Version})
		}
	}
	return all
}

// ListDamagedCommand is the command that prints the paths of the damaged archives among those that the plan needs.
func (p Plan) ListDamagedCommand() transport.Command {
	return transport.Command{
		Script: `for f in "$@"; do sha256sum --status -c "$f.sum" 2>/dev/null || echo "$f"; done`,
		Argv:   p.archives(), Timeout: 10 * time.Minute,
	}
}

func (p Plan) archives() (paths []string) {
	for _, s := range p.steps {
		if s.archive != "" {
			paths = append(paths, s.archive)
		}
	}
	return paths
}

// install returns the arguments of an apt-get that knows the kept archives and no repository.
func (p Plan) install() []string {
	args := []string{"-y", "--allow-downgrades", "--no-install-recommends"}
	for _, option := range []string{
		"Dir::Etc::SourceList=/dev/null", "Dir::Etc::SourceParts=/dev/null", "Dir::Cache::pkgcache=",
		"Dir::Cache::srcpkgcache=", "APT::Get::AutomaticRemove=false", "APT::Get::Purge=false", "APT::Sandbox::User=root",
		"Dpkg::Options::=--force-confdef", "Dpkg::Options::=--force-confold", "DPkg::Lock::Timeout=300",
	} {
		args = append(args, "-o", option)
	}
	return slices.Concat(args, []string{"install"}, p.archives())
}

// SimulationArgs returns the arguments of an apt-get that shows what RestoreCommand would do. apt cannot tell while a package is torn.
func (p Plan) SimulationArgs() (args []string, possible bool) {
	removals := lists.Map(p.Packages.Removes, func(c packages.Change) string { return c.Name + "-" })
	torn := slices.ContainsFunc(p.steps, func(s step) bool { return p.host.installed[s.Name].torn })
	return packages.Simulate(append(p.install(), removals...)...), !torn && !p.Packages.Nothing()
}

// Unplanned are the packages that apt would remove beyond the plan.
func (p Plan) Unplanned(sim packages.Simulation) (names []string) {
	for _, c := range sim.Removes {
		name := p.host.key(c.Name, c.Arch)
		if !slices.ContainsFunc(p.Packages.Removes, func(r packages.Change) bool { return r.Name == name }) {
			names = append(names, name)
		}
	}
	return names
}

// RestoreCommand is the command of the rollback. Until it has ended, its packages stay in every later plan.
func (p Plan) RestoreCommand() transport.Command {
	words := map[string]string{"RECORD": p.records[len(p.records)-1].Path()}
	add := func(list, word string) { words[list] = strings.TrimSpace(words[list] + " " + word) }
	for _, r := range p.records {
		add("RECORDS", r.Path())
	}
	for _, s := range p.steps {
		exact := p.host.exact(s.Name)
		add("ALL", s.Name)
		if now := p.host.installed[s.Name].Version; now != s.Old.Version {
			add("BAD", exact+"="+cmp.Or(now, s.To))
		}
		if s.archive != "" {
			add("INSTALL", exact+"="+s.archive)
		}
		switch {
		case s.Old.Version == "":
			add("REMOVE", exact)
			if kernelName.MatchString(s.Name) {
				add("PURGE", exact)
			}
		case s.Old.Auto:
			add("AUTO", s.Name)
		default:
			add("MANUAL", s.Name)
		}
	}
	var assignments strings.Builder // not in the environment, which the scripts of packages inherit
	for _, name := range []string{"RECORD", "RECORDS", "ALL", "INSTALL", "REMOVE", "PURGE", "BAD", "AUTO", "MANUAL"} {
		assignments.WriteString(name + "=" + shellescape.Quote(words[name]) + "\n")
	}
	script := assignments.String() + restoreScript
	return transport.Command{Script: script, Argv: append([]string{"-q"}, p.install()...), Mutates: true}
}

// ParseSkippedScripts takes the output of RestoreCommand, and returns the scripts of new versions that failed and were passed over.
func ParseSkippedScripts(output string) (scripts []string) {
	for line := range strings.Lines(output) {
		if script, ok := strings.CutPrefix(strings.TrimSpace(line), "pxrun: set aside "); ok {
			scripts = append(scripts, script)
		}
	}
	return scripts
}

// HasCompleted reports whether a package is completely in the version that a change leads to.
func (h Host) HasCompleted(c packages.Change) bool {
	return !h.differs(Entry{Name: c.Name, Old: Package{Version: c.To}})
}
