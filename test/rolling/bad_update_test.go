package rolling_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// TestScenarioBadUpdates plays each symptom once without an exception. Then it draws nights: a cluster, an update that
// may be bad, ordinary life and a cut. To repeat a drawn night:
//
//	go test ./test/rolling -run TestScenarioBadUpdates -seed N
func TestScenarioBadUpdates(t *testing.T) {
	if *seedFlag == 0 && !raceDetector() {
		t.Run("symptoms", playEachSymptom)
	}
	var nights atomic.Int64
	t.Cleanup(func() { printExceptions(os.Stdout, nights.Load()) })
	eachSeed(t, 8, func(t *testing.T, seed uint64) {
		nights.Add(1)
		r := rand.New(rand.NewPCG(seed, 3))
		playNight(t, drawBusy(r), seed, func(n *night) { n.play(r) })
	})
}

// night is one upgrade of a cluster that people go on using.
type night struct {
	mix
	oracle *oracle
	events []string // guarded by mu
	used   sync.Map // exceptions
	strict bool     // no exception may be used
}

func playNight(t *testing.T, s shape, seed uint64, play func(*night)) {
	synctest.Test(t, func(t *testing.T) {
		n := &night{mix: mix{t: t, w: newWorld(t, s, seed), shape: s}}
		play(n)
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

	code, out := n.upgradeWithCut(r)
	shown, down := n.oracle.shownBy(n.now()), n.oracle.down()
	n.log("the run ends with %d", code)
	morning()
	n.acts.Wait()
	if code == done {
		n.afterSuccess(shown)
		return
	}
	bad := n.oracle.hasShown()
	if !bad && !n.oracle.excusesStop(out) {
		n.fail("the run ends with %d, although no symptom has shown", code)
	}
	n.afterTheStop(out, down)
	if bad {
		n.tryAgain(r)
	}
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

// tryAgain must not carry the update further, which the oracle would see.
func (n *night) tryAgain(r *rand.Rand) {
	other := n.w.controller()
	switch r.IntN(3) {
	case 0:
		n.goOn(n.next)
	case 1:
		n.goOn(other)
	default:
		n.said("the next night", other)
	}
	if n.state() != "" {
		n.w.pass(settles)
		n.requireRecorded(n.next, other)
	}
}
