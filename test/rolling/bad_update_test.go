package rolling_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestScenarioBadUpdates draws a cluster, an update that may be bad, ordinary life and a cut. One of them again:
//
//	go test ./test/rolling -run TestScenarioBadUpdates -seed N
func TestScenarioBadUpdates(t *testing.T) { eachSeed(t, 16, nightOf) }

// night is one upgrade of a cluster that people go on using.
type night struct {
	mix
	oracle *oracle
	events []string // guarded by mu
}

func nightOf(t *testing.T, seed uint64) {
	r := rand.New(rand.NewPCG(seed, 3))
	s := drawBusy(r)
	synctest.Test(t, func(t *testing.T) {
		n := &night{mix: mix{t: t, w: newWorld(t, s, seed), shape: s}}
		n.play(r)
		n.oracle.close()
		story := n.describe() + "\n    " + strings.Join(n.events, "\n    ")
		if broken := n.w.watch.end(); len(broken) > 0 {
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
	switch {
	case code == done && shown:
		n.fail("the run ends as done after a symptom")
	case code == done:
		n.w.pass(10 * time.Second) // qm reboot returns before its VM runs again
		if left := n.clean(); left != "" && !n.oracle.hasShown() {
			n.fail("the run ends as done, but: %s", left)
		}
	case !n.oracle.hasShown() && n.mustStop(out):
		n.log("ordinary life has left no safe way on")
	case !n.oracle.hasShown():
		n.fail("the run ends with %d, although no symptom has shown", code)
	default:
		n.afterTheStop(r, out, down)
	}
}

// mustStop knows the deeds that stop a good update (docs/incidents.md). A VM that has come to run on the only
// upgraded node cannot leave it live, and a container that powers off as it starts looks like one that died.
// A person's migration that fails on a drained node leaves a lock, which only they can judge. A VM that
// was stopped when its node's turn began may find the only node that can take it in a turn too. A guest that powers
// off during its migration looks like one that has not survived it.
func (n *night) mustStop(out string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	done := strings.Join(n.events, "\n")
	cannotLeave := strings.Contains(out, "running on it") || strings.Contains(out, "cannot leave its node")
	stranded := strings.Contains(done, "start ") && cannotLeave && onNewerOut.MatchString(out)
	shortLived := strings.Contains(done, "guest-poweroff") && strings.Contains(out, "ended right after its start")
	saysUnlock := strings.Contains(out, "qm unlock") || strings.Contains(out, "pct unlock")
	leftLocked := strings.Contains(done, "migration finished with problems") && saysUnlock
	targetOut := n.shape.out > 1 && strings.Contains(done, "qm start") && strings.Contains(out, "it is replicated to")
	lostInMove := strings.Contains(done, "guest-poweroff") && strings.Contains(out, "and does not run there")
	return stranded || shortLived || leftLocked || targetOut || lostInMove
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

// afterTheStop checks the guests after the run's revert, and that trying again does not carry the update further.
func (n *night) afterTheStop(r *rand.Rand, out string, down []int) {
	n.w.pass(settles)
	if len(n.next.pending()) > 0 {
		code, more := n.next.run("release", "--all", "-i", n.w.path("site.hcl"))
		n.keep("released", code, more)
		if code != done {
			out += more
		}
		n.w.pass(settles)
	}
	n.oracle.requireRunningOrNamed(down, out)
	switch r.IntN(3) {
	case 0:
		n.goOn(n.next)
	case 1:
		n.goOn(n.w.controller())
	default:
		n.said("the next night", n.w.controller())
	}
}
