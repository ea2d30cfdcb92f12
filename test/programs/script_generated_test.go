package programs_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

var (
	scriptCount = flag.Uint64("scripts", 10, "how many Lua runbooks are run")
	everyEvent  = flag.Bool("every-event", false, "kill each Lua runbook at every event, and not at drawn ones")
)

// TestScenarioGeneratedScripts tests the promises for Lua runbooks: a complete plan makes exactly its changes, a step
// returns what its function has returned, a killed run resumes to the same state, and its undos restore the hosts.
// To repeat one script:
//
//	go test ./test/programs -run TestScenarioGeneratedScripts -seed N -scripts 1
func TestScenarioGeneratedScripts(t *testing.T) {
	began, counts := time.Now(), map[string]int{}
	for seed := *firstSeed; seed < *firstSeed+*scriptCount; seed++ {
		if *timeLimit > 0 && time.Since(began) > *timeLimit {
			break
		}
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { newScriptTrial(t, drawScript(seed), seed, counts).check() })
		})
	}
	t.Log(counts)
	require.LessOrEqual(t, counts["refused resumes"], 2+counts["resumes"]/8, "too few resumes have run")
	require.GreaterOrEqual(t, counts["complete plans"], counts["scripts"]/10, "too few plans are complete")
}

// TestScenarioScriptsThatCatchFailures has scripts that are killed after they have caught a failure. Few seeds draw them.
func TestScenarioScriptsThatCatchFailures(t *testing.T) {
	for _, seed := range []uint64{27, 102, 114, 224} {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { newScriptTrial(t, drawScript(seed), seed, map[string]int{}).check() })
		})
	}
}

// scriptTrial is a script on its lab.
type scriptTrial struct {
	*site
	script
	hosts  []lab.HostSpec
	draw   *rand.Rand
	counts map[string]int
}

func newScriptTrial(t *testing.T, s script, seed uint64, counts map[string]int) scriptTrial {
	t.Helper()
	var hosts []lab.HostSpec
	for i := range 3 {
		hosts = append(hosts, lab.HostSpec{Name: fmt.Sprint("h", i+1), Address: fmt.Sprint("192.0.2.", 11+i)})
	}
	if s.guests {
		hosts[0].PVE, hosts[0].Guests = "9.1.8", []guest.Spec{{ID: 101, Name: "a"}, {ID: 999999999, Name: "b"}}
	}
	tr := scriptTrial{newSite(t, hosts), s, hosts, rand.New(rand.NewPCG(seed, 2)), counts}
	tr.write("s.lua", scriptPrelude+s.body)
	return tr
}

func (tr scriptTrial) writeSite(defaultEnv string) {
	const runbook = `runbook "s" {
  script = "s.lua"
  hosts  = [%s, host.h2, host.h3]
  %s
  argument "env" {
    type    = string
    default = %q
  }
}
`
	first, cluster, blocks := "host.h1", "", hostBlocks("host", tr.hosts)
	if tr.guests {
		first, cluster = "cluster.c", "cluster = cluster.c"
		blocks = fmt.Sprintf("cluster \"c\" {\n%s}\n%s", hostBlocks("node", tr.hosts[:1]), hostBlocks("host", tr.hosts[1:]))
	}
	tr.write("site.hcl", blocks+fmt.Sprintf(runbook, first, cluster, defaultEnv))
}

// reset restores the site and the hosts, and shortens the log to the script.
func (tr scriptTrial) reset() {
	tr.stopLimit()
	tr.stopLimit = labkit.Limit(tr.t) // for each trial: -every-event makes hundreds

	tr.wait(3 * time.Minute) // the lease of an earlier kill expires
	tr.writeSite("staging")
	for _, h := range tr.hosts {
		tr.shell(h.Name, "rm -rf /srv/files /srv/held /var/lib/pxrun/runs; mkdir -p /srv/files /srv/held; : > /srv/log; echo old > /srv/given")
	}
	if tr.limited {
		tr.shell("h3", "touch /srv/held/unselected")
	}
	if tr.guests {
		tr.shell("h1", "qm set 101 --description old; qm set 999999999 --description old")
	}
	tr.log = testkit.Transcript{}
	_, _ = fmt.Fprintf(&tr.log, "after scriptPrelude:\n%s", tr.body)
}

func (tr scriptTrial) wait(d time.Duration) {
	require.NoError(tr.t, tr.lab.Clock().Sleep(tr.t.Context(), d))
}

// inspect gives a line for each file of the hosts, and for each line of their logs.
func (tr scriptTrial) inspect() []string {
	const list = `cd /srv; for f in $(find files held -type f | sort); do echo $f $(cat $f); done; cat log`
	var state []string
	for _, h := range tr.hosts {
		for line := range strings.Lines(tr.shell(h.Name, list)) {
			state = append(state, h.Name+" "+strings.TrimSpace(line))
		}
	}
	if tr.guests {
		state = append(state, tr.shell("h1", "qm config 101 | grep description; qm config 999999999 | grep description"))
	}
	return state
}

// command is a command line that starts the script.
func (tr scriptTrial) command(words ...string) []string {
	words = append(words, "s", "-i", tr.path("site.hcl"))
	if tr.limited {
		words = append(words, "--limit", "h1,h2")
	}
	return words
}

func (tr scriptTrial) apply() []string { return append(tr.command("apply"), "--auto-approve") }

func (tr scriptTrial) check() {
	tr.counts["scripts"]++
	whole, want := tr.checkSavedPlan()
	tr.checkStepResults(whole, want)
	events := afterPlanning(whole.events)
	fixable := !strings.Contains(tr.body, "pcall")
	if fixable {
		tr.checkFixedRun(want)
	}
	if *everyEvent {
		for n := range len(events) - 1 {
			tr.checkResume(nthEvent(n+1), whole, want)
			tr.checkRelease(nthEvent(n+1), false)
			tr.checkRelease(nthEvent(n+1), true)
		}
		return
	}
	points := len(lists.Filter(events, isKillPoint))
	for i := range *killCount {
		if i > 0 || !fixable { // checkFixedRun has had the time of this one
			tr.checkResume(nthKillPoint(1+tr.draw.IntN(points)), whole, want)
		}
		tr.checkResume(nthKillPoint(1+tr.draw.IntN(points)), whole, want)
		tr.checkRelease(nthKillPoint(1+tr.draw.IntN(points)), false)
		tr.checkRelease(nthKillPoint(1+tr.draw.IntN(points)), true)
	}
}

// nthEvent fits the n-th event after a process has planned.
func nthEvent(n int) func(event.Event) bool {
	running := false
	return func(e event.Event) bool {
		running = running || beginsTask(e)
		if running {
			n--
		}
		return n == 0
	}
}

// checkSavedPlan applies a saved plan an hour later, and returns that run and the state after it.
func (tr scriptTrial) checkSavedPlan() (*process, []string) {
	plan, state := tr.savePlan()
	run := tr.pxrun(state, "apply", tr.path("plan.json"))
	after := tr.inspect()
	require.Empty(tr.t, inconsistentTokens(after))
	for _, gap := range plan.Incomplete {
		require.NotContains(tr.t, strings.Split(scriptPrelude+tr.body, "\n")[gap.Line-1], `token("T"`, "the clock makes a plan incomplete")
	}
	if len(plan.Incomplete) > 0 {
		return run, after
	}
	tr.counts["complete plans"]++
	require.ElementsMatch(tr.t, plannedChanges(plan), startedChanges(run), "a complete plan makes its changes")
	if strings.Contains(tr.body, "/srv/given") {
		tr.checkStalePlan()
	}
	return run, after
}

// checkStalePlan alters what a script has read for its plan. Each such read goes into a change.
func (tr scriptTrial) checkStalePlan() {
	tr.counts["stale plans"]++
	plan, state := tr.savePlan()
	for _, h := range tr.hosts {
		tr.shell(h.Name, "echo new > /srv/given")
	}
	run := tr.pxrun(state, "apply", tr.path("plan.json"))
	require.Subset(tr.t, plannedChanges(plan), startedChanges(run), "a stale plan makes no other changes")
	require.NotContains(tr.t, strings.Join(tr.inspect(), "\n"), "-new_")
	require.NotZero(tr.t, run.exit)
	require.Contains(tr.t, tr.log.String(), "stale")
}

// savePlan plans on fresh hosts, and waits for an hour. It also returns the state folder.
func (tr scriptTrial) savePlan() (*engine.Plan, string) {
	tr.reset()
	before, state := tr.inspect(), tr.t.TempDir()
	tr.pxrun(state, append(tr.command("plan"), "--out", tr.path("plan.json"))...)
	require.Equal(tr.t, before, tr.inspect(), "planning changes nothing")
	plan := trial{site: tr.site}.savedPlan()
	require.NotNil(tr.t, plan, "the plan is refused")
	tr.wait(time.Hour)
	return plan, state
}

func changeText(c module.Change) string { return fmt.Sprintf("%s: %s: %v", c.Host, c.Summary, c.After) }

func plannedChanges(plan *engine.Plan) []string {
	var all []string
	for _, task := range plan.Tasks {
		for _, h := range task.Hosts {
			all = append(all, lists.Map(h.Changes, changeText)...)
		}
	}
	return all
}

func startedChanges(run *process) []string {
	var all []string
	for _, e := range run.events {
		if started, is := e.Body.(event.ChangeStarted); is {
			all = append(all, changeText(started.Change))
		}
	}
	return all
}

// checkStepResults compares a run with one in which step only calls its function.
func (tr scriptTrial) checkStepResults(whole *process, want []string) {
	tr.reset()
	tr.write("s.lua", "local function step(_, fn) return fn() end "+scriptPrelude+tr.body)
	plain := tr.pxrun(tr.t.TempDir(), tr.apply()...)
	tr.write("s.lua", scriptPrelude+tr.body)
	require.Equal(tr.t, newLeeway().normalize(tr.inspect()), newLeeway().normalize(want), "a step returns what its function returns")
	require.Equal(tr.t, strings.Contains(tr.body, `"false"`), plain.exit != 0, "only a failing command fails the script")
	require.True(tr.t, whole.exit == 0 || strings.Contains(tr.body, "pcall"), "the run fails without a reason")
}

// kill starts the script on fresh hosts, and kills it.
func (tr scriptTrial) kill(fits func(event.Event) bool) *process {
	p := tr.killAt(fits, tr.t.TempDir(), tr.apply()...)
	require.NotNil(tr.t, p.killed, "the same run has fewer events the second time")
	return p
}

var namedLine = regexp.MustCompile(`s\.lua:\d+`)

// checkResume kills a run, resumes it, and compares its end with that of the whole run. One resume in four may be killed too.
func (tr scriptTrial) checkResume(fits func(event.Event) bool, whole *process, want []string) {
	tr.counts["resumes"]++
	tr.reset()
	p, allowed := tr.kill(fits), newLeeway()
	resume := []string{"resume", p.killed[0].Run, "--auto-approve"}
	if tr.draw.IntN(4) == 0 {
		allowed.add(p.killed)
		tr.wait(time.Minute)
		p = tr.killAt(nthKillPoint(1+tr.draw.IntN(20)), p.state, resume...)
	}
	if p.killed != nil {
		allowed.add(p.killed)
		tr.wait(time.Minute)
		p = tr.pxrun(p.state, resume...)
	}
	p = p.repeatIfOutputIsLost(resume)
	if p.exit == 6 && slices.ContainsFunc(p.events, func(e event.Event) bool { return namedLine.MatchString(describe(e)) }) {
		tr.counts["refused resumes"]++
		return
	}
	got := tr.inspect()
	require.Equal(tr.t, allowed.normalize(want), allowed.normalize(got), "a resume may repeat only %+v", allowed)
	require.Empty(tr.t, inconsistentTokens(got), "%+v", allowed)
	require.Equal(tr.t, whole.exit == 0, p.exit == 0, "the resume exits with %d", p.exit)
}

// checkFixedRun lets a check fail, fixes the host or the script, and resumes. Commands may be repeated, with the same values.
func (tr scriptTrial) checkFixedRun(want []string) {
	const check = `if all[1]:run("grep -q yes /srv/ready", {check = false}).exit ~= 0 then fail("not ready") end`
	tr.counts["fixed runs"]++
	tr.reset()
	tr.shell("h1", "echo no > /srv/ready")
	tr.write("s.lua", scriptPrelude+strings.Replace(tr.body, failureMark, check, 1))
	state := tr.t.TempDir()
	failed := tr.pxrun(state, tr.apply()...)
	require.NotZero(tr.t, failed.exit)
	if tr.draw.IntN(2) == 0 {
		tr.shell("h1", "echo yes > /srv/ready")
	} else {
		tr.write("s.lua", scriptPrelude+tr.body)
	}
	require.Zero(tr.t, tr.pxrun(state, "resume", failed.events[0].Run, "--auto-approve").exit)
	tr.write("s.lua", scriptPrelude+tr.body)
	distinct := func(state []string) []string {
		return slices.Compact(slices.Sorted(slices.Values(newLeeway().normalize(state))))
	}
	got := tr.inspect()
	require.Equal(tr.t, distinct(want), distinct(got))
	require.Empty(tr.t, inconsistentTokens(got))
}

// checkRelease kills a run, edits the default of its argument, and releases the run. Only the folder held has undos.
func (tr scriptTrial) checkRelease(fits func(event.Event) bool, elsewhere bool) {
	tr.counts["releases"]++
	tr.reset()
	isHeld := func(line string) bool { return strings.Contains(line, " held/") }
	before := tr.inspect()
	p := tr.kill(fits)
	atKill := tr.inspect()
	want := slices.Concat(lists.Filter(before, isHeld), slices.DeleteFunc(tr.inspect(), isHeld))
	tr.writeSite("production")
	tr.wait(3 * time.Minute)
	state := p.state
	if elsewhere {
		state = tr.t.TempDir()
	}
	release := tr.pxrun(state, "release", "--all", "-i", tr.path("site.hcl"))
	// A success ends all undos at once. Another machine knows of the success only if that has reached the nodes.
	if hasEndedWell(p.killed) && (!elsewhere || slices.Equal(atKill, tr.inspect())) {
		want = atKill
	}
	require.ElementsMatch(tr.t, want, tr.inspect(), "from another machine: %v", elsewhere)
	require.Zero(tr.t, release.exit)
}
