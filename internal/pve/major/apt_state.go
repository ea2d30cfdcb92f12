package major

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// AptState is what a node says about its packages during the upgrade.
type AptState struct {
	Stage Stage
	// Live has the upgrade that the sources in /etc/apt give. Staged has that of StagingDir, if Fetched is set.
	Live, Staged packages.State
	// Staging says that StagingDir exists.
	Staging bool
	// Fetched is the Digest of the sources whose lists are staged, and FetchedAge the age of these lists.
	Fetched    string
	FetchedAge time.Duration
	// LostFilters are rules of LVM's global_filter that were there before the switch and are gone.
	LostFilters []string
}

const lvmConfFile = "/etc/lvm/lvm.conf"

// FixBroken lets apt go on from the unmet dependencies that an interrupted upgrade leaves. Simulation and job both have it.
const FixBroken = "-f"

var stagingReads = []frame.Read{
	kernelBuildRead,
	{Name: "staging", Seconds: 5, Command: `sh -c '[ -d ` + StagingDir + ` ] || exit 0; echo yes; f=` + FetchedFile + `; [ -s $f ] || exit 0; cat $f; echo " $(($(date +%s) - $(stat -c %Y $f)))s"'`},
	{Name: "lvm_before", Seconds: 5, Command: uncommented(SourcesBackup + "/lvm.conf")},
	{Name: "lvm", Seconds: 5, Command: uncommented(lvmConfFile)},
}

func uncommented(path string) string {
	return `sh -c '[ ! -e ` + path + ` ] || sed "/^[[:space:]]*#/d" ` + path + `'`
}

// solverReads are the reads of package packages that ask apt what it would do.
var solverReads = []string{"simulation", "uris"}

// AptProbe is the command whose output ParseAptState takes.
func AptProbe() transport.Command {
	reads := slices.Clone(stagingReads)
	for _, r := range packages.Reads() {
		if slices.Contains(solverReads, r.Name) {
			r.Command += " " + FixBroken
			staged := `sh -c '[ -s ` + FetchedFile + ` ] && ` + r.Command + " " + strings.Join(StagedOptions, " ") + `'`
			reads = append(reads, frame.Read{Name: "staged_" + r.Name, Seconds: r.Seconds, Command: staged})
		}
		reads = append(reads, r)
	}
	return frame.Command(15*time.Minute, reads...)
}

// ParseAptState reads the output of AptProbe.
func ParseAptState(result transport.Result) (AptState, error) {
	var s AptState
	answers, err := frame.Split(result, AptProbe())
	if err != nil {
		return s, fmt.Errorf("cannot inspect the packages: %w", err)
	}
	if err := requireAnswers(answers, stagingReads); err != nil {
		return s, err
	}
	if s.Stage, err = StageOf(answers); err != nil {
		return s, err
	}
	if s.Live, err = packages.Parse(answers); err != nil {
		return s, err
	}
	s.LostFilters = lostFilters(string(answers.Get("lvm_before").Text), string(answers.Get("lvm").Text))
	words := strings.Fields(string(answers.Get("staging").Text))
	s.Staging = len(words) > 0
	if len(words) != 3 {
		return s, nil
	}
	s.Fetched = words[1]
	if s.FetchedAge, err = time.ParseDuration(words[2]); err != nil {
		return s, fmt.Errorf("cannot inspect the packages: age of the staged lists: %w", err)
	}
	staged := maps.Collect(answers.All())
	for _, name := range solverReads {
		staged[name] = answers.Get("staged_" + name)
	}
	s.Staged, err = packages.Parse(frame.Of(staged))
	return s, err
}

var (
	globalFilter = lazy.Compile(`(?m)^[^#\n]*\bglobal_filter\s*=\s*(?:"[^"]*"|\[(?:\s|,|#.*|"[^"]*")*)`)
	filterRule   = lazy.Compile(`"[^"]*"`)
)

// lostFilters compares two versions of lvm.conf. Added rules are expected: pve-manager extends its own.
func lostFilters(before, after string) []string {
	rules := func(conf string) []string {
		all := globalFilter.FindAllString(conf, -1)
		return filterRule.FindAllString(strings.Join(all, "\n"), -1)
	}
	present := rules(after)
	return lists.Without(rules(before), present...)
}
