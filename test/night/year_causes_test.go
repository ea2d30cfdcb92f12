package night_test

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/assert"
)

var (
	// nameField matches the places of a notification that hold the name of a problem.
	nameField    = regexp.MustCompile(`(?m)(?:^ *- |^ *Problem:? |--accept |the acceptance of )(\S+?):?(?: |$)`)
	failedStep   = regexp.MustCompile(`^rolling(_upgrade/| ")`)
	lostArbiter  = regexp.MustCompile(`^Problem votes:.*the QDevice goes down with vm (\d+)`)
	namesBackup  = regexp.MustCompile(`\bbusy:\w+:vzdump\b|in progress: vzdump|is locked \(backup\)`)
	unknownGuest = regexp.MustCompile(`^Problem guest:\D+(\d+): .*cannot determine whether the guest is running`)
)

// symptoms are patterns for what pxrun reports of each injected fault.
var symptoms = map[string]string{
	"apt-401":       `NODE: .*401 Unauthorized`,
	"apt-away":      `NODE: .*Temporary failure resolving`,
	"sshd-refuse":   `NODE: connect: .*connection refused|reachable:NODE\b`,
	"pveproxy-down": `NODE: .*pveproxy is not running|services:NODE:pveproxy\b`,
}

func showsFault(text string, f *lab.Fault) bool {
	return f != nil && regexp.MustCompile(strings.ReplaceAll(symptoms[f.Kind], "NODE", f.Target)).MatchString(text)
}

// problemsIn lists the problems of the catalogue that a notification asks to fix.
func problemsIn(text string) (names []string) {
	for _, match := range nameField.FindAllStringSubmatch(text, -1) {
		if _, err := checks.Lookup(checks.CheckOf(match[1])); err == nil {
			names = append(names, match[1])
		}
	}
	return names
}

// excuses are what may explain a failed night.
type excuses struct {
	fault  *lab.Fault
	warned []string
	nodes  int
	nodeOf func(guest int) string
	// longBackup says that the night has used its window, and that a backup has outlasted the window.
	longBackup bool
}

func (e excuses) followsFromBackup(text string) bool {
	return e.longBackup && namesBackup.MatchString(text)
}

func (e excuses) wasWarned(name string) bool { return slices.Contains(e.warned, name) }

// unexplained lists the causes in a run's notification that have no excuse.
func (e excuses) unexplained(report string) (causes []string) {
	foreseen := slices.ContainsFunc(problemsIn(report), e.wasWarned)
	if !foreseen && !showsFault(report, e.fault) && !e.followsFromBackup(report) {
		causes = append(causes, "no known cause is notified")
	}
	for line := range strings.Lines(report) {
		line = strings.TrimSpace(line)
		names := problemsIn(line)
		switch {
		case e.followsFromFault(line), e.followsFromBackup(line):
		case len(names) > 0:
			causes = append(causes, slices.DeleteFunc(names, e.wasWarned)...)
		case failedStep.MatchString(line) && foreseen && strings.Contains(line, "refused: "): // its problems have lines of their own
		case failedStep.MatchString(line), strings.HasPrefix(line, "Problem"):
			causes = append(causes, line)
		}
	}
	return causes
}

func (e excuses) followsFromFault(line string) bool {
	if e.fault == nil {
		return false
	}
	if match := unknownGuest.FindStringSubmatch(line); match != nil {
		id, _ := strconv.Atoi(match[1])
		return e.fault.Kind == "sshd-refuse" && e.nodeOf(id) == e.fault.Target
	}
	if match := lostArbiter.FindStringSubmatch(line); match != nil { // it can migrate neither from nor to a silent node
		id, _ := strconv.Atoi(match[1])
		return e.fault.Kind == "sshd-refuse" && (e.nodes == 2 || e.nodeOf(id) == e.fault.Target)
	}
	if saw, ok := strings.CutPrefix(line, "Problem: "); ok { // only the line of the step names the node
		line = e.fault.Target + ": " + saw
	}
	return showsFault(line, e.fault)
}

func TestAFaultExplainsOnlyItsOwnSymptoms(t *testing.T) {
	const refused = "rolling_upgrade/cluster on pve2: connect: connection refused\nProblem: reachable:pve2\n"
	known := excuses{
		fault:  &lab.Fault{Kind: "sshd-refuse", Target: "pve2"},
		warned: problemsIn("- guest:vm103: its drive holds local:iso/setup.iso\n- local:iso is local"),
		nodeOf: func(id int) string { return "pve" + strconv.Itoa(id-100) },
	}
	assert.Equal(t, []string{"guest:vm103"}, known.warned)
	for report, explained := range map[string]bool{
		"":      false,
		refused: true,
		strings.ReplaceAll(refused, "pve2", "pve1"):                                    false,
		refused + "Problem: guest:vm103":                                               true,
		refused + "Problem: guest:vm104":                                               false,
		refused + "Problem: it has no name":                                            false,
		refused + "rolling_upgrade/fetch on pve2: exit 100":                            false,
		refused + "Problem guest:vm102: cannot determine whether the guest is running": true,
		refused + "Problem guest:vm101: cannot determine whether the guest is running": false,
	} {
		assert.Equal(t, explained, len(known.unexplained(report)) == 0, report)
	}
}
