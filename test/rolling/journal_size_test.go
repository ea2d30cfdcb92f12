package rolling_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

func TestScenarioTheJournalTakesSixKilobytesForEachMigration(t *testing.T) {
	site := shape{nodes: 3, pve: nine, out: 1, args: []string{"soak=0s", "on_stall=shutdown"}}
	for i := range 48 {
		spec := guest.Spec{ID: 100 + i, Running: true, MemoryMiB: 256, Disks: []guest.Disk{{Storage: "san", SizeGiB: 4}}}
		site.guests = append(site.guests, placed{node: nodeName(1 + i%3), Spec: spec})
	}
	onSmallSite(t, site, func(w *world, c *controller) {
		code, out := c.upgrade()
		require.Zero(w.t, code, out)
		files, err := filepath.Glob(filepath.Join(c.state, "runs", "*", "journal.jsonl"))
		require.NoError(w.t, err)
		require.Len(w.t, files, 1)
		text, err := os.ReadFile(files[0])
		require.NoError(w.t, err)
		require.LessOrEqual(w.t, len(text)/strings.Count(string(text), `"type":"moved"`), 6000)
	})
}

func TestScenarioAColleagueRunsUndosWhoseScriptIsStoredOnce(t *testing.T) {
	site := three(failingAfterReboot, with("move_within=3m", "on_stall=shutdown"), mayStop(100), func(s *shape) {
		s.current = 0
		for id := 200; id < 203; id++ {
			spec := guest.Spec{ID: id, Running: true, MemoryMiB: 256, Disks: []guest.Disk{{Storage: "san", SizeGiB: 4}}}
			s.guests = append(s.guests, placed{node: "pve1", Spec: spec})
		}
		s.args = append(s.args, `canary_nodes=["pve1"]`)
	})
	inWorld(t, site, func(t *testing.T, w *world) {
		_, err := w.lab.AddFault(lab.Fault{Kind: "guest-dirty", Value: "100"})
		require.NoError(t, err)
		run, _ := w.controller().failInterrupted(upgradeWords(w)...)
		require.Empty(t, w.lab.Guests().Where(100))
		w.must("pve2", "grep -rq 'has lost script' /var/lib/pxrun/runs")
		w.controller().expect(done, "release", run, "-i", w.elsewhere())
		w.requireInService()
		for id := 200; id < 203; id++ {
			require.Equal(t, []string{"pve1"}, w.lab.Guests().Where(id), id)
		}
	})
}
