package rolling_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

var (
	seedFlag  = flag.Uint64("seed", 0, "run only the mix of this seed")
	mixesFlag = flag.Int("mixes", 0, "how many mixes of faults are run, each of which takes several seconds of one processor; 0 is a few with -short and 500 without")
	firstFlag = flag.Uint64("first", 1, "the seed of the first mix")
	forFlag   = flag.Duration("for", 0, "run mixes for this long, instead of a number of them")
)

// atOnce are the mixes between two looks at the clock.
const atOnce = 16

// TestScenarioMixes upgrades clusters in which several things go wrong, drawn from a seed. One of them again:
//
//	go test ./test/rolling -run TestScenarioMixes -seed N
func TestScenarioMixes(t *testing.T) { eachSeed(t, 8, playMix) }

func playMix(t *testing.T, seed uint64) { mixOf(t, seed) }

// eachSeed plays the seeds that the flags ask for; with -short alone, the first few.
func eachSeed(t *testing.T, few int, play func(*testing.T, uint64)) {
	name := t.Name()
	mixes := func(t *testing.T, first uint64, n int) { playSeeds(t, name, first, n, play) }
	if raceDetector() && *seedFlag == 0 {
		t.Skip(tooSlowWithRace)
	}
	if *seedFlag > 0 {
		mixes(t, *seedFlag, 1)
		return
	}
	if *forFlag > 0 {
		next := *firstFlag
		for began := time.Now(); time.Since(began) < *forFlag; next += atOnce {
			t.Run(fmt.Sprintf("from %d", next), func(t *testing.T) { mixes(t, next, atOnce) })
		}
		t.Logf("%d mixes, from seed %d", next-*firstFlag, *firstFlag)
		return
	}
	n := *mixesFlag
	switch {
	case n > 0:
	case testing.Short():
		n = few
	default:
		n = 500
	}
	mixes(t, *firstFlag, n)
}

// TestScenarioMixesThatOnceFailed keeps the seeds that found faults.
func TestScenarioMixesThatOnceFailed(t *testing.T) {
	if raceDetector() {
		t.Skip(tooSlowWithRace)
	}
	mixes(t, 20247897, 1)  // without HA, a resume must still begin with the node that has noout
	mixes(t, 705978311, 1) // one clock jumps twice, and both faults are cleared
	mixes(t, 690202831, 1) // a guest's lock is cleared while pmxcfs hangs
	mixes(t, 20247963, 1)  // the HA agent of a half upgraded node is down
	mixes(t, 451043188, 1) // the power fails during the one boot of a new kernel
	for seed, advice := range map[uint64]string{
		20248247:  "qm unlock 103; qm resume 103",   // pmxcfs hangs at the switch-over, and the VM stays locked and paused
		571820964: "qm unlock 101 && qm resume 101", // the same, on the way back
	} {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			// A seed fixes the faults, but not the order of what happens in one instant. Each play must end well, and
			// one of them must take the course that needs the advice.
			var needed []string
			for play := 0; play < 20 && needed == nil; play++ {
				needed = mixOf(t, seed).advice
			}
			require.Equal(t, []string{advice}, needed)
		})
	}
}

// mixes runs those of n seeds, several at once.
func mixes(t *testing.T, first uint64, n int) {
	t.Helper()
	playSeeds(t, "TestScenarioMixes", first, n, playMix)
}

func playSeeds(t *testing.T, test string, first uint64, n int, play func(*testing.T, uint64)) {
	t.Helper()
	for i := range uint64(n) {
		seed := first + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			t.Cleanup(func() {
				if t.Failed() {
					t.Logf("again: go test ./test/rolling -run %s -seed %d", test, seed)
				}
			})
			play(t, seed)
		})
	}
}

// mixOf runs the mix of a seed.
func mixOf(t *testing.T, seed uint64) ended {
	t.Helper()
	r := rand.New(rand.NewPCG(seed, 1))
	s := draw(r)
	return upgradeWith(t, s, seed, drawTroubles(r, s)...)
}

func TestScenarioAVMOnAHalfUpgradedNodeHasAWayOn(t *testing.T) {
	if raceDetector() {
		t.Skip(tooSlowWithRace)
	}
	t.Parallel()
	broken := strikes(lab.Fault{Kind: "unit-fails", Target: "pve1", Value: "pve-ha-lrm.service"})
	e := upgradeWith(t, three(two, noHA), 1, mended(broken, func(m *mix) {
		m.w.must("pve1", "systemctl reset-failed pve-ha-lrm; systemctl start pve-ha-lrm")
		m.w.must("pve2", "qm migrate 100 pve1 --online")
		m.w.watch.allowStop(100)
		m.w.must("pve1", "qm stop 100 && qm start 100") // it gets the newer machine type
	}))
	require.Equal(t, []string{`guests={"100"="shutdown"}`}, e.advice)
}
