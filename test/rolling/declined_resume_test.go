package rolling_test

import (
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/stretchr/testify/require"
)

func TestScenarioADeclinedResumeKeepsTheResultOfItsRun(t *testing.T) {
	onSmallSite(t, smallSite(1, mayShutDown...), func(w *world, c *controller) {
		w.write("own.hcl", "runbook \"own\" {\n  task \"command\" \"ready\" {\n    hosts = [\"pve1\"]\n    run   = \"test -e /root/ready\"\n  }\n}\n")
		site := []string{"-i", w.path("site.hcl"), "-i", w.path("own.hcl")}
		status := func() event.Status {
			store := &journal.Store{Dir: c.state}
			id, err := store.Find("last")
			require.NoError(w.t, err)
			record, err := store.Load(id)
			require.NoError(w.t, err)
			return record.Ended.Status
		}
		c.run(append([]string{"apply", "own", "--auto-approve"}, site...)...)
		require.Equal(w.t, event.Failed, status())
		w.must("pve1", "touch /root/ready")

		code, out := c.asked("no\n", "resume")
		require.NotEqual(w.t, done, code, out)
		require.Equal(w.t, event.Failed, status())

		code, out = c.asked("yes\n", "resume")
		require.Equal(w.t, done, code, out)
		require.Equal(w.t, event.Changed, status())
	})
}
