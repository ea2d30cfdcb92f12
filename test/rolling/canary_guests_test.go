package rolling_test

import (
	"slices"
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

const trialSoak = 8 * time.Minute

// emptyFirst leaves pve1 without guests. pve3 has a VM, a container, and a VM that is shut down; pve2 has a VM.
func emptyFirst(s *shape) {
	noHA(s)
	mayStop(101)(s)
	s.prefer = ""
	s.current, s.args = 0, []string{"soak=8m", "containers=restart_container", `guests={"101"="shutdown"}`}
	for i := range 3 {
		s.guests[i].node = "pve3"
	}
}

func (w *world) runs(node string, ids ...int) func() bool {
	return func() bool {
		return !slices.ContainsFunc(ids, func(id int) bool { return !slices.Contains(w.lab.Guests().Where(id), node) })
	}
}

func TestScenarioTheFirstNodeIsProvedWithGuests(t *testing.T) {
	for _, story := range []string{"one run", "an HA container", "a takeover", "the next run", "by --limit"} {
		t.Run(story, func(t *testing.T) {
			s := three(emptyFirst)
			s.guests[2].ha = story == "an HA container"
			inWorld(t, s, func(t *testing.T, w *world) {
				ann, words := w.controller(), upgradeWords(w)
				if story == "the next run" || story == "by --limit" {
					code, out := w.controller().upgrade("--limit", "pve1")
					require.Equal(t, done, code, out)
				}
				if story == "by --limit" {
					words = append(words, "--limit", "pve3")
				}
				began, ended := time.Now(), ann.start(words...)
				w.until(w.runs("pve1", 100, 102))
				arrived := time.Now()
				require.Less(t, arrived.Sub(began), trialSoak, "the empty node has no soak of its own")
				if story == "a takeover" {
					w.pass(time.Minute)
					ann.kill()
					w.pass(3 * time.Minute)
					ended = w.controller().start("resume")
				}
				w.until(func() bool { return !w.runs("pve3", 101)() })
				require.WithinRange(t, time.Now(), arrived.Add(trialSoak), arrived.Add(trialSoak+time.Minute))
				require.Contains(t, w.must("pve3", "dpkg-query -W pve-manager"), nine)
				code, out := ended()
				require.Equal(t, done, code)
				when := "before the drained pve3 is upgraded"
				if story == "a takeover" { // the guests have already migrated
					when = "before pve3 is upgraded"
				}
				require.Contains(t, out, "vm 100 (guest100) and ct 102 (guest102) must run on the upgraded pve1 for 8m "+when)
			})
		})
	}
}

func TestScenarioAColleagueRevertsGuestsThatCrashedOnTheFirstNode(t *testing.T) {
	inWorld(t, three(emptyFirst, mayStop(100)), func(t *testing.T, w *world) {
		ann := w.controller()
		ann.start(upgradeWords(w)...)
		w.until(w.runs("pve1", 100, 102))
		w.pass(time.Minute)
		ann.kill()
		for _, id := range []string{"100", "102"} {
			_, err := w.lab.AddFault(lab.Fault{Kind: "guest-crash", Target: "pve1", Value: id})
			require.NoError(t, err)
		}
		w.pass(3 * time.Minute)
		w.controller().expect(done, "release", "--all", "-i", w.elsewhere())
		require.True(t, w.runs("pve3", 100, 101, 102)())
	})
}

func TestScenarioACrashOnTheFirstNodeRevertsTheSecond(t *testing.T) {
	inWorld(t, three(emptyFirst, mayStop(100)), func(t *testing.T, w *world) {
		ended := w.controller().start(upgradeWords(w)...)
		w.until(w.runs("pve1", 100, 102))
		w.pass(trialSoak - time.Minute)
		_, err := w.lab.AddFault(lab.Fault{Kind: "guest-crash", Target: "pve1", Value: "100"})
		require.NoError(t, err)
		code, out := ended()
		require.NotEqual(t, done, code)
		require.NotContains(t, out, "shut down vm 101")
		require.Contains(t, w.must("pve3", "dpkg-query -W pve-manager"), nine)
		require.True(t, w.runs("pve3", 100, 101, 102)())
	})
}
