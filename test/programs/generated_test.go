package programs_test

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/test/internal/generator"
	"github.com/stretchr/testify/require"
)

var (
	firstSeed    = flag.Uint64("seed", 1, "the seed of the first program")
	programCount = flag.Uint64("programs", 120, "how many programs are run")
	killCount    = flag.Int("kills", 1, "at how many events each program is killed and resumed")
	timeLimit    = flag.Duration("for", 0, "begin no further program after this time")
)

// How the test of a program can end.
const (
	resumed        = "resumed to the same state"
	idle           = "nothing to do"
	knownFailure   = "refused for a task that may fail"
	contradiction  = "refused for contradictory tasks"
	resumeRefused  = "the resume foresees the failure of the run"
	retrySucceeded = "a failed task passed in the resume"
	blockRetried   = "the resume tried a failed block again"
	deletionMoved  = "refused to delete on a host that stands in for another"
	verdictLost    = "a killed command with changed_when counts as changed"
)

// TestScenarioGeneratedPrograms tests three promises: a plan that passes applies, what it calls certain happens, and a
// run that is killed and resumed ends in the same state. To repeat one program:
//
//	go test ./test/programs -run TestScenarioGeneratedPrograms -seed N -programs 1
func TestScenarioGeneratedPrograms(t *testing.T) {
	began, counts, tried := time.Now(), map[string]int{}, 0
	played := generator.Played{}
	for seed := *firstSeed; seed < *firstSeed+*programCount; seed++ {
		if *timeLimit > 0 && time.Since(began) > *timeLimit {
			break
		}
		tried++
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { counts[testProgram(t, generator.Draw(seed), seed, played)]++ })
		})
	}
	t.Log(counts)
	exceptions := counts[knownFailure] + counts[contradiction] + counts[resumeRefused] + counts[retrySucceeded]
	exceptions += counts[verdictLost] + counts[deletionMoved]
	require.LessOrEqual(t, exceptions, 2+tried/8, "too few programs have run")
	require.LessOrEqual(t, counts[blockRetried], 2+tried/8, "too few resumes were compared")
	if tried >= 100 {
		require.Empty(t, played.Missing())
	}
}

// TestRareResumes has programs whose resume meets a retried failure or a contradiction. Few seeds draw them.
func TestRareResumes(t *testing.T) {
	for _, seed := range []uint64{402, 521, 1164, 1407, 1458, 1491, 1620, 1698, 1711, 1952, 1979, 3011, 3049, 3804, 5387, 6285} {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				require.Equal(t, resumed, testProgram(t, generator.DrawBasic(seed), seed, generator.Played{}))
			})
		})
	}
}

func TestKeptPrograms(t *testing.T) {
	for name, seed := range map[string]uint64{
		"an interrupted loop continues after an ignored failure": 9200088,
		"an interrupt before a change leaves no follow-up":       9222146,
		"an output of a conditional task in a rolling block":     9227155,
		"a finished rescue task affects no later task":           9243027,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				require.Equal(t, resumed, testProgram(t, generator.Draw(seed), seed, generator.Played{}))
			})
		})
	}
}

func TestARunOnceTaskDeletesOnlyOnItsPlannedHost(t *testing.T) {
	const seed = 9250199
	synctest.Test(t, func(t *testing.T) {
		require.Equal(t, deletionMoved, testProgram(t, generator.Draw(seed), seed, generator.Played{}))
	})
}

// TestRareFailuresInThePlan has programs with a failure that the plan must foresee, and that few seeds draw.
func TestRareFailuresInThePlan(t *testing.T) {
	for _, seed := range []uint64{1159, 1351, 1417, 3721} {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { testProgram(t, generator.DrawBasic(seed), seed, generator.Played{}) })
		})
	}
}

// TestContradictoryTasksAreRefused has the programs that few seeds draw.
func TestContradictoryTasksAreRefused(t *testing.T) {
	path := generator.Expr{HCL: "/srv/program/a"}
	content := generator.Task{Name: "t1", Kind: generator.Content, Path: path, Text: generator.Expr{HCL: "${self.name}\n"}}
	line := generator.Task{Name: "t2", Kind: generator.Line, Path: path, Text: generator.Expr{HCL: "more"}}
	delegated := content
	delegated.Delegate = "h2"
	for name, tasks := range map[string][]*generator.Task{"a file and a line": {&content, &line}, "one delegate": {&delegated}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := &generator.Program{Tasks: tasks, Setup: generator.DrawBasic(1).Setup}
				require.Equal(t, contradiction, testProgram(t, p, 1, generator.Played{}))
			})
		})
	}
}

// trial is a program on its lab.
type trial struct {
	*site
	*generator.Program
	initial map[string]generator.State // by host
}

func newTrial(t *testing.T, p *generator.Program) trial {
	t.Helper()
	var hosts []lab.HostSpec
	for i, name := range generator.Hosts {
		hosts = append(hosts, lab.HostSpec{Name: name, Address: fmt.Sprint("192.0.2.", 11+i)})
	}
	tr := trial{site: newSite(t, hosts), Program: p}
	tr.write("site.hcl", hostBlocks("host", hosts)+p.Runbook())
	for path, content := range generator.Sources {
		tr.write(path, content)
	}
	for _, host := range generator.Hosts { // the lab's form of a package file
		tr.shell(host, fmt.Sprintf(`mkdir -p /srv/apt; printf '!<arch>\n%s 1.0\n' >%s`, generator.PackageName, generator.PackageFile))
	}
	tr.reset()
	tr.initial = tr.inspect()
	_, _ = fmt.Fprintf(&tr.log, "%s%v\n", p.Runbook(), tr.initial)
	return tr
}

func (tr trial) reset() {
	for _, host := range generator.Hosts {
		tr.shell(host, tr.Setup[host])
	}
}

func (tr trial) inspect() map[string]generator.State {
	states := map[string]generator.State{}
	for _, host := range generator.Hosts {
		state := generator.ParseState(tr.shell(host, generator.Inspect))
		seen := map[string]bool{}
		state.Actions = slices.DeleteFunc(state.Actions, func(line string) bool { // a resume runs the hooks of an unfinished host again
			isRepeat := seen[line]
			seen[line] = true
			return isRepeat && tr.Task(strings.Fields(line)[0]).InHook()
		})
		states[host] = state
	}
	return states
}

func testProgram(t *testing.T, p *generator.Program, seed uint64, played generator.Played) string {
	t.Helper()
	tr, state := newTrial(t, p), t.TempDir()
	planning := tr.pxrun(state, append([]string{"plan", tr.path("site.hcl"), "--out", tr.path("plan.json")}, p.Flags()...)...)
	require.Equal(t, tr.initial, tr.inspect(), "planning changes nothing")
	plan := tr.savedPlan()
	if plan == nil {
		return tr.judgeRefusal(failuresOf(planning.events))
	}

	run := tr.pxrun(state, "apply", tr.path("plan.json"), "--auto-approve")
	for _, e := range afterPlanning(run.events) {
		if done, is := e.Body.(event.HostDone); is && p.Task(e.Step) != nil {
			played.Add(p, p.Task(e.Step), string(done.Status))
		}
	}
	if slices.ContainsFunc(failuresOf(run.events), tr.deletesLaterWork) {
		return contradiction
	}
	if tr.movesDeletion(failuresOf(run.events)) {
		return deletionMoved
	}
	tr.checkThatItApplies(run)
	tr.checkCertainties(plan, run.events)
	want, draw := tr.inspect(), rand.New(rand.NewPCG(seed, 1))
	for range *killCount - 1 {
		tr.checkResume(run, want, draw)
	}
	ending := tr.checkResume(run, want, draw)
	if ending == resumed && run.exit == 0 && draw.IntN(3) == 0 {
		tr.checkInterrupt(run, want, draw)
	}
	return ending
}

// savedPlan is nil if the plan was refused.
func (tr trial) savedPlan() *engine.Plan {
	data, err := os.ReadFile(tr.path("plan.json"))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	require.NoError(tr.t, err)
	var saved struct{ Plan *engine.Plan }
	require.NoError(tr.t, json.Unmarshal(data, &saved))
	return saved.Plan
}

// failure is a task that has failed or was refused on a host.
type failure struct{ step, host, text string }

func failuresOf(events []event.Event) []failure {
	var all []failure
	for _, e := range events {
		if done, is := e.Body.(event.HostDone); is && (done.Status == event.Failed || done.Status == event.Refused) {
			all = append(all, failure{e.Step, e.Host, done.Error})
		}
	}
	return all
}

func (tr trial) failsRun(f failure) bool { return !tr.Handles(tr.Task(f.step)) }

func (tr trial) judgeRefusal(failures []failure) string {
	if slices.ContainsFunc(failures, func(f failure) bool { return tr.Contradicts(f.text) }) {
		return contradiction
	}
	require.True(tr.t, slices.ContainsFunc(failures, tr.failsRun), "the plan is refused without a failure that counts")
	require.True(tr.t, tr.Task(failures[0].step).MayFail, "a task that cannot fail is refused: %v", failures[0])
	return knownFailure
}

// deletesLaterWork reports whether the run has refused to delete, on a delegate, what a later task of the same rolling block
// has created there. No plan lists such a deletion.
func (tr trial) deletesLaterWork(f failure) bool {
	task := tr.Task(f.step)
	creates := func(later *generator.Task) bool { return later.Block == task.Block && later.Path.HCL == task.Path.HCL }
	later := tr.Tasks[slices.Index(tr.Tasks, task)+1:]
	return strings.Contains(f.text, "is a deletion") && task.Block != "" && task.Delegate != "" && slices.ContainsFunc(later, creates)
}

// movesDeletion reports whether the run has refused the deletion of a run_once task, after its planned host had failed.
func (tr trial) movesDeletion(failures []failure) bool {
	isRefused := func(f failure) bool { return tr.Task(f.step).Once && strings.Contains(f.text, "is a deletion") }
	return slices.IndexFunc(failures, isRefused) > 0
}

// checkThatItApplies allows only the failures that the program intends.
func (tr trial) checkThatItApplies(run *process) {
	failures := failuresOf(run.events)
	for _, f := range failures {
		require.NotContains(tr.t, f.text, "stale")
		require.True(tr.t, tr.Task(f.step).MayFail, "a task that cannot fail has failed: %v", f)
	}
	require.Equal(tr.t, slices.ContainsFunc(failures, tr.failsRun), run.exit != 0, "the exit status %d says whether a task has failed", run.exit)
}
