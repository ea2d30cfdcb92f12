package packages

import (
	"context"
	_ "embed"
	"maps"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
)

// With Debian's full package index, apt's solver takes a second, and a simulation takes two. This file finds the
// cheapest way to answer the two reads of Probe that need the solver.

func needsSolver(r frame.Read) bool { return r.Name == "simulation" || r.Name == "uris" }

// solvingRead replaces the reads simulation and uris with one run of the solver. It lists all archives of the upgrade,
// also those that are downloaded already. apt-get download would leave out those in the current directory.
var solvingRead = frame.Read{Name: "solving", Seconds: 360, Command: "sh -c " + shellescape.Quote(
	`out=$(apt-get `+strings.Join(Simulate(), " ")+` dist-upgrade 2>&1); rc=$?
printf '%s\n' "$out"
[ "$rc" = 0 ] || exit "$rc"
set -- $(printf '%s\n' "$out" | sed -n 's/^Inst \([^ ]*\) [^(]*(\([^ ]*\) .*/\1=\2/p')
[ $# = 0 ] || { cd /proc && apt-get -qq -o Debug::NoLocking=1 --print-uris download "$@"; } ||
	apt-get -y -qq -o Debug::NoLocking=1 -o Dir::Cache::archives=/nonexistent --print-uris dist-upgrade || true`)}

//go:embed up_to_date.sh
var upToDateScript string

// upToDateRead is a quick simulation that succeeds only on a host without updates.
var upToDateRead = frame.Read{
	Name: "up_to_date", Seconds: querySeconds,
	Command: shellescape.QuoteCommand(append([]string{"sh", "-c", upToDateScript, "sh", "apt-get"}, Simulate("dist-upgrade")...)),
}

// emptyUpgrade is the simulation of an upgrade that has nothing to do.
const emptyUpgrade = "0 upgraded, 0 newly installed, 0 to remove and 0 not upgraded.\n"

// addUpgrade adds the answers of the reads that need the solver.
func (p *stepwiseProbe) addUpgrade(ctx context.Context) error {
	if known := p.knownUpgrade(); known != nil {
		p.setUpgrade(known)
		return nil
	}
	if p.last.upgrade != nil { // the run has probably fetched new lists, so updates are likely
		return p.listUpgrade(ctx)
	}
	answers, err := p.askHost(ctx, upToDateRead)
	if err != nil {
		return err
	}
	text := string(answers.Text(upToDateRead.Name))
	if !strings.Contains(text, "\n"+emptyUpgrade) {
		return p.listUpgrade(ctx)
	}
	p.setUpgrade(newSolution(text))
	return nil
}

// listUpgrade runs the solver alone, and simulates the upgrade only if that answer is not enough.
func (p *stepwiseProbe) listUpgrade(ctx context.Context) error {
	answers, err := p.askHost(ctx, listing)
	if err != nil {
		return err
	}
	listed := answers.Get(listing.Name)
	if listed.Hung() {
		p.answers["simulation"] = listed
		return nil
	}
	text := asSimulation(string(listed.Text), pve.ParseIndexes(p.answers["origins"].Text))
	if listed.RC != 0 || !hasAllOrigins(text) {
		return p.simulateUpgrade(ctx)
	}
	p.setUpgrade(newSolution(text))
	return nil
}

// simulateUpgrade also works where the listing does not, as for a downgrade or a repository of unclear origin.
func (p *stepwiseProbe) simulateUpgrade(ctx context.Context) error {
	answers, err := p.askHost(ctx, solvingRead)
	if err != nil {
		return err
	}
	if simulated := answers.Get(solvingRead.Name); simulated.RC == 0 {
		p.setUpgrade(newSolution(string(simulated.Text)))
	} else {
		p.answers["simulation"] = simulated
	}
	return nil
}

func (p *stepwiseProbe) setUpgrade(s *solution) {
	p.upgrade = s
	maps.Copy(p.answers, s.answers(p.files.downloaded()))
}

// newSolution takes a simulation that also lists the archives.
func newSolution(text string) *solution {
	return &solution{Texts: map[string]string{"simulation": text}, Archives: ParseURIs(text)}
}

func hasAllOrigins(simulation string) bool {
	sim, err := ParseSimulation(simulation)
	return err == nil && !slices.ContainsFunc(sim.Installs, func(c Change) bool { return c.Origin == "" })
}

// knownUpgrade returns the upgrade that follows from the solver's last answer, or nil if the solver must run.
func (p *stepwiseProbe) knownUpgrade() *solution {
	// The boot counts, because apt never removes the running kernel.
	switch {
	case p.last.upgrade == nil || !p.files.matches(p.last.files, bootID, aptSettings, aptLists):
		return nil
	case p.files.matches(p.last.files, dpkgDatabase):
		return p.last.upgrade
	case p.hasInstalledLastUpgrade():
		return newSolution(emptyUpgrade)
	}
	return nil
}

// hasInstalledLastUpgrade reports whether the last upgrade was to bring every package to its newest version, and dpkg
// has completed exactly that upgrade.
func (p *stepwiseProbe) hasInstalledLastUpgrade() bool {
	text := p.last.upgrade.Texts["simulation"]
	sim, err := ParseSimulation(text)
	upgradesAll := strings.Contains(text, " 0 to remove and 0 not upgraded.")
	if err != nil || sim.Nothing() || !upgradesAll {
		return false
	}
	if slices.ContainsFunc(sim.Installs, mayLeaveWork) {
		return false
	}
	expected := sortedLines(p.last.answers["installed"].Text)
	for _, c := range sim.Installs {
		// A package has one line for each of its architectures.
		if at := slices.Index(expected, c.Name+" "+c.From+" installed"); at >= 0 {
			expected = slices.Delete(expected, at, at+1)
		}
		expected = append(expected, c.Name+" "+c.To+" installed")
	}
	slices.Sort(expected)
	return slices.Equal(expected, sortedLines(p.answers["installed"].Text))
}

// mayLeaveWork reports whether only apt can tell what remains after a change. A new apt may decide differently, a new
// kernel can make an old one removable, and dpkg's list does not show whether a reinstallation has happened.
func mayLeaveWork(c Change) bool {
	replacesApt := c.Name == "apt" || strings.HasPrefix(c.Name, "libapt-pkg")
	return replacesApt || c.From == "" || c.From == c.To
}

func sortedLines(text []byte) []string {
	return slices.Sorted(strings.SplitSeq(strings.TrimSpace(string(text)), "\n"))
}
