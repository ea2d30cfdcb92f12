package rolling_test

import (
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

// endContainersAfter arms an update that ends each container some time after its start.
func (w *world) endContainersAfter(life time.Duration) {
	w.watch.addExcuse(102, "the update ends it")
	w.arm(lab.Fault{Kind: dyingInit.kind, Phase: dyingInit.phase, Package: "qemu-server", Every: true, After: life})
}

func TestScenarioARollbackStartsAContainerThatHasDiedAfterTheUpgrade(t *testing.T) {
	s := three(noHA)
	s.guests[2].OnBoot = true
	inWorld(t, s, func(t *testing.T, w *world) {
		w.endContainersAfter(30 * time.Minute)
		admin := w.controller()
		code, out := admin.upgrade()
		require.Equal(t, done, code, out)
		w.pass(time.Hour)
		require.Empty(t, w.lab.Guests().Where(102))
		out = admin.expect(done, "apply", "rollback", "--auto-approve", "--arg", "containers=restart_container", "-i", w.path("site.hcl"))
		require.Len(t, w.lab.Guests().Where(102), 1, out)
	})
}

func TestScenarioReleaseNodesFailsWhileAGuestIsDown(t *testing.T) {
	inWorld(t, three(noHA, with("containers=shutdown", "soak=5m")), func(t *testing.T, w *world) {
		w.endContainersAfter(30 * time.Second)
		admin := w.controller()
		code, out := admin.upgrade()
		require.Equal(t, partly, code, out)
		outages := lists.Filter(w.lab.Guests().Outages(), func(o guest.Outage) bool { return o.Guest == 102 })
		require.Less(t, outages[1].Duration, time.Minute, "the first end is answered during the soak\n%s", out)
		out = admin.expect(partly, "apply", "release_nodes", "--auto-approve", "-i", w.path("site.hcl"))
		require.Empty(t, w.lab.Guests().Where(102), out)
	})
}
