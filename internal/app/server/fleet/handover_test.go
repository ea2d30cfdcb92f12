package fleet_test

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/base/secret"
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

// A shutdown waits only while the run is running, and then takes the network down.
func TestScenarioARunThatHandsOverRunsUntilItsMessageIsSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := serve(t, newLab(t, 1), twoTasks+`
secret "pager" { file = "pager" }
notify "pager" { url = secret.pager }
`)
		require.NoError(t, os.WriteFile(filepath.Join(w.Dir, "pager"), []byte("generic://mail.invalid/pager"), 0o600))
		sent := make(chan string, 10)
		w.cfg.Controller.InTest = false // it would send nothing
		w.cfg.Controller.Send = func(_ context.Context, _ secret.String, subject, _ string) error {
			<-time.After(2 * time.Second)
			sent <- must(w.Store.List())[0].Status() + ": " + subject
			return nil
		}
		must(w.Fleet.Apply("bob", w.plan(t).ID))
		pass(10 * time.Second)
		w.signals.Load().HandOver()
		pass(time.Minute)
		require.Len(t, sent, 1)
		require.Regexp(t, "^running: .*was interrupted by a controller shutdown", <-sent)
	})
}

func TestScenarioTheServerGoesOnWithWhatItHandedOver(t *testing.T) {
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

func TestScenarioAResumeThroughTheServerNeedsTheApprovedFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, run := handedOver(t)
		writeSite(t, w.Dir, strings.Replace(twoTasks, "/etc/greeting", "/etc/other", 1))
		pass(2 * time.Hour)
		f := must(fleet.Open(t.Context(), w.cfg))
		defer f.Close()
		_, err := f.Resume(t.Context(), "ada", run, fleet.ResumeRequest{})
		require.ErrorIs(t, err, fleet.ErrConflict)
		require.ErrorContains(t, err, "was approved: runbook.hello")
	})
}
