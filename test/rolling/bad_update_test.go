package rolling_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/testkit/admin"
	"github.com/stretchr/testify/require"
)

// TestScenarioBadUpdates plays each symptom once without an exception. Then it draws nights: a cluster, a setting,
// an update that may be bad, ordinary life and a cut. Each must end with all nodes in service. To repeat a drawn night:
//
//	go test ./test/rolling -run TestScenarioBadUpdates -seed N
func TestScenarioBadUpdates(t *testing.T) {
	if *seedFlag == 0 && !raceDetector() {
		t.Run("symptoms", playEachSymptom)
	}
	counts := &tally{with: map[string]int{}}
	t.Cleanup(func() { counts.print(os.Stdout) })
	eachSeed(t, 8, func(t *testing.T, seed uint64) { counts.add(playDrawnNight(t, seed, keptNights[seed] == nil)) })
	if *seedFlag > 0 {
		return
	}
	for _, seed := range keptWithOwners {
		t.Run(fmt.Sprint("kept ", seed), func(t *testing.T) {
			t.Parallel()
			playDrawnNight(t, seed, true)
		})
	}
	for seed, wanted := range keptNights {
		t.Run(fmt.Sprint("kept ", seed), func(t *testing.T) {
			t.Parallel()
			require.Subset(t, playDrawnNight(t, seed, false), wanted, "the draws have changed: keep another seed that has these features")
		})
	}
}

// keptNights are seeds whose features have once kept a node out of service.
var keptNights = map[uint64][]string{
	35: {disabledJob, acceptedJob, haContainer},
	34: {slowNode, longAbsence},
	50: {automaticRollback},
	// Its rollback begins while Ceph is recovering.
	1035797495: {automaticRollback},
	// Corosync crashes while guests return.
	571820907: {automaticRollback},
	571820966: {advisedRollback},
	// An error pauses a VM on the canary, and the drain is reverted.
	571821051: {automaticRollback},
	// A second run fails to repair the installation.
	571821054: {adviceAfterRelease, advisedRollback},
	// Containers do not start on the second node, so its rollback must come first.
	700123: {haContainer, advisedRollback},
	// A killed run leaves the result of a migration that the rollback needs again.
	701078: {automaticRollback},
	// The rollback's drain fails on a node that was back in service.
	701085: {automaticRollback},
	// A VM under HA reboots as its migration begins.
	800042: {haVM},
	// A paused VM closes the gate of the rollback.
	800048: {advisedRollback},
	// A resume returns guests for balance.
	800101: {advisedRepair},
	// A node is fenced after the run has ended, and its guests do not start with it.
	800134: {adviceAfterRelease, advisedRollback},
	// A third machine rolls back, and needs the undo of a hook on a host outside the cluster.
	800469: {adviceAfterRelease, advisedRollback},
	// A container cannot return to the first node of a rollback, because the second still has the update.
	800366: {automaticRollback},
	// A resume meets a node that has only just ended a slow boot, and Ceph is recovering.
	810123: {slowNode, longAbsence},
	// A second node resets after the run has ended, and only the rollback can name its guests.
	810444: {advisedRollback},
	// A gate ends the rollback, because its guest has crashed before.
	801085: {advisedRollback},
	// A killed drain has left a container stopped on the node where containers do not start.
	345640745: {automaticRollback},
	// A backup has shut a container down while a resume plans.
	345640704: {upgradeSucceeds},
	// The next night meets an incident, and its node has left the cluster.
	801496: {adviceAfterRelease, advisedRollback},
	// Somebody begins to shut a container down just before its return is planned.
	830076: {failsLast},
	118:    {advisedRollback},
	192:    {disabledJob, haContainer, slowNode, longAbsence},
	193:    {disabledJob, slowNode},
	20578:  {failsLast, sameQEMU, haVM, automaticRollback},
}

// keptWithOwners are seeds that have found faults among the acts of owners, or on the way to 9.3.
var keptWithOwners = []uint64{
	13290, // An HA container gets a uid while the rollback drains its node.
	13331, // A VM starts during the drain, and the update silences its agent.
	13413, // HA returns containers whose init has died, and the last soak is short.
	13431, // A node resets, and has the only trace of an owner's stop.
	13462, // An owner's stop meets the migration of a container.
	13466, // A short-lived container ends right after its migration.
	13475, // Containers end a second time while pxrun is dead.
	13537, // The node of a rollback boots slowly.
	20029, // An owner reboots a container that is being watched.
	21060, // A VM starts on a drained node, which then leaves the cluster.
	21078, // A container ends on a node without the update, and then on one with it.
	22003, // Corosync crashes on the canary while containers arrive.
	23198, // An owner stops a VM twice, once during its backup, and migrates it.
	24083, // A rollback begins just after a fenced node has booted.
	24122, // An owner migrates a VM to a node whose OSDs have stopped for the reboot.
	24155, // An owner migrates a container to the only node that has 9.3, which is still drained.
	24335, // Containers end while backups in the mode "snapshot" read them.
	24370, // A rollback begins while the HA master, which was reset, waits for its lock.
	25105, // A container that the update has ended twice closes the gate of the rollback.
	25253, // A VM powers off right after an owner's needless start.
	25289, // A crash of corosync leaves an HA guest locked on the node that is rolled back.
	26199, // A backup starts the QEMU of a VM in the second in which pxrun has shut the VM down.
	26029, // An owner powers a container off, and again after its restart.
	26120, // An owner migrates a container to a node where the update lets none start.
	26246, // An incident of Ceph refuses the resume of a drain.
	26255, // HA begins to restart a dead container before the journal has its end.
	26257, // A short-lived VM ends in the second in which its migration begins.
	27029, // An interrupt takes a watched container back to a node without the update.
	14175, // A run and its resume are both interrupted, and each must run the hook after_release as an undo.
}

// playDrawnNight returns the features of the night. The seeds of keptNights were drawn without the acts of owners, and before 9.2.
func playDrawnNight(t *testing.T, seed uint64, withOwners bool) (had []string) {
	r := rand.New(rand.NewPCG(seed, 3))
	forSetting := rand.New(rand.NewPCG(seed, 4))
	s := drawBusy(r)
	if withOwners && s.pve == nine {
		s.pve = oneOf(rand.New(rand.NewPCG(seed, 6)), nine, nine, lastNineTwo, lastNineTwo, firstNine)
	}
	e := drawSetting(forSetting, &s)
	playNight(t, s, seed, func(n *night) {
		n.setting = e
		if withOwners {
			n.owners = rand.New(rand.NewPCG(seed, 5))
		}
		n.oldSoftware = n.software("pve1")
		n.oldBoots = map[int]int{}
		for _, g := range n.w.lab.Guests().List() {
			n.oldBoots[g.ID] = g.Boots
		}
		n.prepare(forSetting)
		n.play(r)
		had = lists.Filter(features, n.hasFeature)
		n.log("features: %s", strings.Join(had, "; "))
	})
	return had
}

// night is one upgrade of a cluster that people go on using.
type night struct {
	mix
	oracle *oracle
	events []string // guarded by mu
	used   sync.Map // exceptions
	strict bool     // no exception may be used

	setting     setting
	owners      *rand.Rand // draws a dying init and what resembles it; may be nil
	features    sync.Map
	oldSoftware map[string]string
	oldBoots    map[int]int
	rollback    rollbackStart
	wantsOld    bool // a rollback has been started
}

func playNight(t *testing.T, s shape, seed uint64, play func(*night)) {
	synctest.Test(t, func(t *testing.T) {
		n := &night{mix: mix{t: t, w: newWorld(t, s, seed), shape: s}}
		n.rollback.hits = func() int { return n.badFault().Hits }
		n.w.tap = &n.rollback
		play(n)
		n.oracle.requireOff()
		n.oracle.close()
		n.w.watch.end()
		for _, id := range n.w.watch.doubled {
			n.use(unfencedCopy, id)
		}
		story := n.describe() + "\n    " + strings.Join(n.events, "\n    ")
		if broken := n.w.watch.broken; len(broken) > 0 {
			t.Errorf("seed %d:\n  %s\n%s\n%s", seed, strings.Join(broken, "\n  "), story, strings.Join(n.outputs, "\n"))
		} else {
			t.Log(story)
		}
	})
}

func (n *night) now() time.Duration { return n.w.lab.Clock().Elapsed() }

func (n *night) log(format string, args ...any) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.events = append(n.events, fmt.Sprintf("%s: %s", n.now().Round(time.Second), fmt.Sprintf(format, args...)))
}

func (n *night) play(r *rand.Rand) {
	ctx, morning := context.WithCancel(n.t.Context())
	defer morning()
	n.ctx, n.oracle = ctx, newOracle(n)
	n.drawPast(r)
	n.oracle.watch(n.drawUpdate(r))
	n.drawLife(r)
	if n.owners != nil {
		n.drawOwners(n.owners)
	}

	code, out := n.upgradeWithCut(r)
	shown, down := n.oracle.shownBy(n.now()), n.oracle.down()
	n.log("the run ends with %d", code)
	morning()
	n.acts.Wait()
	n.countSetting()
	if code == done {
		n.count(upgradeSucceeds)
		n.afterSuccess(shown)
		return
	}
	bad := n.oracle.hasShown()
	if !bad && !n.oracle.excusesStop(out) && !n.except(0, func(e *exception) bool { return e.refuses != nil && e.refuses(n, out) }) {
		n.fail("the run ends with %d, although no symptom has shown", code)
	}
	last := failureReport{by: n.next, out: out}
	switch {
	case n.setting.ending == adviceAfterRelease:
		n.count(adviceAfterRelease)
		n.afterTheStop(out, down)
		if bad {
			last = n.tryAgain(r, last)
		}
	case n.setting.ending == automaticRollback && n.rollsBack(out):
		n.count(automaticRollback)
		n.wantsOld = true
	default:
		n.count(adviceAtOnce)
		n.w.pass(takesBack)
		n.requireRecorded(n.next)
		n.oracle.requireRunningOrNamed(down, out)
	}
	n.finish(last)
}

func (n *night) afterSuccess(shown bool) {
	if shown {
		n.fail("the run ends as done after a symptom")
	}
	n.w.pass(10 * time.Second) // qm reboot returns before its VM runs again
	if n.oracle.hasShown() && n.clean() != "" {
		n.w.pass(settles) // a node that has just been reset cannot be asked
	}
	if left := n.clean(); left != "" {
		n.fail("the run ends as done, but: %s", left)
	}
	if left := slices.Concat(n.missingUpdates(), n.leftOnWitness()); len(left) > 0 {
		n.fail("the run ends as done, but: %s", strings.Join(left, "; "))
	}
}

// upgradeWithCut runs the upgrade to its end: if it is cut off, it is resumed or taken over once.
func (n *night) upgradeWithCut(r *rand.Rand) (int, string) {
	n.first = n.w.controller()
	n.next = n.first
	how := oneOf(r, "", "", "interrupted", "killed", "killed and taken over", "killed and taken over")
	gap := settles + time.Duration(r.IntN(600))*time.Second
	cutDone := make(chan struct{})
	prevent := n.w.lab.Clock().AfterFunc(sometime(r, n.shape), func() {
		defer close(cutDone)
		switch how {
		case "":
			return
		case "interrupted":
			n.first.interrupt()
		case "killed":
			n.next = n.first.kill()
		default:
			n.first.kill()
			n.next = n.w.controller()
		}
		n.log("pxrun is %s", how)
	})
	code, out := n.first.upgrade()
	n.keep("the first run", code, out)
	if prevent() || how == "" {
		return code, out
	}
	<-cutDone
	if code == done && n.next == n.first {
		return code, out
	}
	n.w.pass(gap)
	n.awaitSlowNode()
	return n.goOn(n.next)
}

// goOn resumes the run, or begins anew where nothing was begun. It accepts no incident.
func (n *night) goOn(c *controller) (int, string) {
	code, out := c.run("resume", "--auto-approve", "-i", n.w.path("site.hcl"))
	n.keep("resumed", code, out)
	if code == nothingToGo {
		code, out = c.upgrade()
		n.keep("started again", code, out)
	}
	return code, out
}

// afterTheStop releases the nodes of a failed run, and checks the guests. Only a failed release may leave undos pending.
func (n *night) afterTheStop(out string, down []int) {
	n.w.pass(settles)
	if len(n.next.pending()) > 0 {
		n.requireRecorded(n.next)
		code, more := n.next.run("release", "--all", "-i", n.w.path("site.hcl"))
		n.keep("released", code, more)
		if code != done {
			out += more
		} else if left := n.next.pending(); len(left) > 0 {
			n.fail("the release ends as done, but the undo %s is pending", left[0].ID)
		}
		n.w.pass(settles)
	}
	n.requireRecorded(n.next)
	n.oracle.requireRunningOrNamed(down, out)
}

// requireRecorded wants a pending undo for each node that is in maintenance mode or has noout.
func (n *night) requireRecorded(by ...*controller) {
	pending := map[string]bool{}
	for _, c := range by {
		for _, p := range c.pending() {
			pending[p.ID] = true
		}
	}
	state := n.state()
	for _, node := range n.shape.names() {
		if n.requested(node) && !pending[node+"/maintenance"] {
			n.fail("%s is in maintenance mode without a pending undo", node)
		}
		if strings.Contains(state, "noout "+node+"\n") && !pending[node+"/noout"] {
			n.fail("%s has noout without a pending undo", node)
		}
	}
}

// tryAgain must not carry the update further, which the oracle would see. It returns the newest report that advises a command.
func (n *night) tryAgain(r *rand.Rand, last failureReport) failureReport {
	other := n.w.controller()
	again := failureReport{by: other}
	var code int
	switch r.IntN(3) {
	case 0:
		again.by = n.next
		code, again.out = n.goOn(n.next)
	case 1:
		code, again.out = n.goOn(other)
	default:
		code, again.out = other.upgrade()
		n.keep("the next night", code, again.out)
	}
	if n.state() != "" {
		n.w.pass(settles)
		n.requireRecorded(n.next, other)
	}
	if code == done || admin.FirstAdvice(n.t, again.out).Choices == nil {
		return last
	}
	return again
}
