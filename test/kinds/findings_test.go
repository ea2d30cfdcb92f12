package kinds_test

import (
	"encoding/json"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine"
	declared "github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

// onlyFindings is the verdict of a comparison without differences, in which nothing is unknown.
var onlyFindings = regexp.MustCompile(`(?m)(No drift|Drift: \d+ findings?|settings match\. Also found: \d+ undeclared rights?)\.$`)

// drift is the output of a comparison in which nothing is unknown.
func (s *site) drift(args ...string) string {
	s.t.Helper()
	code, out := s.run(append([]string{"drift"}, args...)...)
	require.Contains(s.t, []int{0, engine.ExitChanges}, code, out)
	return out
}

// found checks a step's expectations of findings, if it has any.
func (s *story) found(step string) {
	s.t.Helper()
	var patterns []string
	for _, m := range regexp.MustCompile(`(?m)^\s*# finding: (.+)$`).FindAllStringSubmatch(step, -1) {
		patterns = append(patterns, m[1])
	}
	if len(patterns) > 0 || strings.Contains(step, "# no finding") {
		s.finds(patterns...)
	}
}

// findingsOf runs a command, and returns the list in the last line of its JSON that has one.
func (s *site) findingsOf(command ...string) (list []declared.Finding) {
	_, out := s.run(append(command, "--json", "-i", s.dir)...)
	type holder struct{ Findings []declared.Finding }
	for line := range strings.Lines(out) {
		var o struct {
			holder
			Type              string
			Summary, Declared json.RawMessage
		}
		require.NoError(s.t, json.Unmarshal([]byte(line), &o), line)
		if within, nested := map[string]json.RawMessage{"run_done": o.Summary, "status": o.Declared}[o.Type]; nested {
			if o.holder = (holder{}); within != nil {
				require.NoError(s.t, json.Unmarshal(within, &o.holder), line)
			}
		}
		if len(o.Findings) > 0 {
			list = o.Findings
		}
	}
	return list
}

// finds requires that drift, status and plan have one list, with a finding for each pattern.
func (s *site) finds(patterns ...string) {
	s.t.Helper()
	list := s.findingsOf("drift")
	require.Len(s.t, list, len(patterns))
	var lines []string
	for _, f := range list {
		lines = append(lines, string(f.State)+" "+f.Line())
	}
	for _, pattern := range patterns {
		require.Regexp(s.t, "(?m)"+pattern, strings.Join(lines, "\n"))
	}
	require.Equal(s.t, list, s.findingsOf("status"))
	require.Equal(s.t, list, s.findingsOf("plan", "site"))
	code, out := s.run("drift", "-i", s.dir)
	matches := strings.Contains(out, "No drift.") || strings.Contains(out, "All declared settings match. Also found")
	require.Equal(s.t, len(list) == 0, matches, out)
	require.Equal(s.t, len(list) > 0, code == engine.ExitChanges, out)
}

func (s *site) applied(tasks string) string {
	s.t.Helper()
	s.declare(tasks)
	return s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir)
}

func TestWhatAFaultTakesOutOfEffectIsAFindingWhileItLasts(t *testing.T) {
	t.Parallel()
	const guests = `
task "vm" "db" {
  id   = 210
  node = "pve3"
}
task "vm" "spare" {
  id    = 211
  node  = "pve3"
  state = "stopped"
}`
	for name, test := range map[string]struct {
		tasks, found string
		fault        lab.Fault
	}{
		"a dead node": {guests, `^unreachable pve3: vm 210 \(db\) cannot be`, lab.Fault{Kind: "power-off", Target: "pve3"}},
		"a dead link": {
			`task "cluster_create" "form" {}`, `^unreachable corosync's link 0 from pve3 to pve1, pve2 is down`,
			lab.Fault{Kind: "partition", Value: "pve1,pve2|pve3"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			onThreeNodes(t, func(s *site) {
				s.applied(test.tasks)
				s.finds()
				s.withFault(test.fault)
				<-time.After(time.Minute)
				s.finds(test.found)
			})
		})
	}
}

func TestTheTerminalListsAFindingUntilARunHasFixedIt(t *testing.T) {
	onThreeNodes(t, func(s *site) {
		const user, line = "task \"user\" \"ann\" { id = \"ann@pve\" }\n", "user ann@pve is disabled; enabled = true enables it"
		s.applied(user)
		s.shell("pveum user modify ann@pve --enable 0")
		require.Equal(t, 1, strings.Count(s.applied(user), line))
		require.Contains(t, s.expect(0, "plan", "site", "-i", s.dir), line+"\n\nNo changes. 1 finding")
		require.Contains(t, s.expect(engine.ExitChanges, "drift", "-i", s.dir), line)
		require.Contains(t, s.expect(0, "status", "-i", s.dir), line)

		s.applied(user + `task "command" "fix" { run = "pveum user modify ann@pve --enable 1" }`)
		require.Empty(t, s.findingsOf("status"), "a later task has fixed it")
	})
}

func TestAFollowUpThatIsDueIsAFinding(t *testing.T) {
	onThreeNodes(t, func(site *site) {
		s := followUps{site}
		s.declareWith(`"1"`, "task \"command\" \"reload\" {\n"+reload+"\nwhen = task.conf.changed\n}")
		s.shellOn("pve2", "touch /run/refuse")
		s.apply(engine.ExitPartly)
		require.NoError(t, os.RemoveAll(s.state()))
		s.finds("^pending pve2: still pending: site/conf made a change")
		s.expect(engine.ExitPartly, "apply", "site", "--auto-approve", "-i", s.dir)
		require.Len(t, s.findingsOf("status"), 1, "it has failed again")

		s.shellOn("pve2", "rm /run/refuse")
		s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir)
		require.Empty(t, s.findingsOf("status"))
		s.finds()
	})
}

func TestOldPackageListsAreNoDrift(t *testing.T) {
	onThreeNodes(t, func(s *site) {
		s.applied(`
task "repository" "sources" {
  pve  = "no-subscription"
  ceph = "no-subscription"
}
task "package" "chrony" {
  names = ["chrony"]
  state = "latest"
}`)
		s.shell("touch -d '3 days ago' /var/lib/apt/lists /var/lib/apt/lists/*")
		require.Contains(t, s.expect(0, "plan", "site", "-i", s.dir), "refresh the package lists")
		s.finds()
	})
}
