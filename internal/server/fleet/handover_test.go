package fleet_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/server/fleet"
	"github.com/stretchr/testify/require"
)

var twoTasks = strings.Replace(labSite, `  task "file"`, `  task "command" "slow" { run = "sleep 30" }
  task "file"`, 1)

// handedOver starts a run through the server, and shuts the server's machine down in its first task.
func handedOver(t *testing.T) (w *onLab, run string) {
	w = serve(t, newLab(t, 1), twoTasks)
	must(w.Fleet.Apply("bob", w.plan(t).ID))
	pass(10 * time.Second)
	w.signals.Load().HandOver()
	pass(time.Minute)
	run = w.Fleet.Runs(fleet.RunQuery{}).Runs[0].ID
	w.Fleet.Close()
	require.Equal(t, "interrupted", must(w.Store.Info(run)).Status())
	return w, run
}

func TestTheServerGoesOnWithWhatItHandedOver(t *testing.T) {
	for name, tt := range map[string]struct {
		off    time.Duration
		site   string
		status string
	}{
		"after a restart":       {5 * time.Minute, "# a comment\n" + twoTasks, "changed"},
		"not hours later":       {2 * time.Hour, twoTasks, "interrupted"},
		"not with other things": {5 * time.Minute, strings.Replace(twoTasks, "/etc/greeting", "/etc/other", 1), "interrupted"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w, run := handedOver(t)
				writeSite(t, w.Dir, tt.site)
				pass(tt.off)
				defer must(fleet.Open(t.Context(), w.cfg)).Close()
				pass(2 * time.Minute)
				require.Equal(t, tt.status, must(w.Store.Info(run)).Status())
			})
		})
	}
}

func TestAResumeThroughTheServerNeedsTheApprovedFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, run := handedOver(t)
		writeSite(t, w.Dir, strings.Replace(twoTasks, "/etc/greeting", "/etc/other", 1))
		pass(2 * time.Hour)
		f := must(fleet.Open(t.Context(), w.cfg))
		defer f.Close()
		_, err := f.Resume(t.Context(), "ada", run)
		require.ErrorIs(t, err, fleet.ErrConflict)
		require.ErrorContains(t, err, "was approved: runbook.hello")
	})
}
