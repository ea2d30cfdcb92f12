package rolling_test

import (
	"context"
	"sync"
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

func TestScenarioAnInitThatDiesAfterVaryingTimesStopsTheUpgrade(t *testing.T) {
	for name, c := range map[string]struct {
		lives []time.Duration
		code  int
	}{
		"two ends":                {[]time.Duration{20 * time.Second, 70 * time.Second}, done},
		"three ends":              {[]time.Duration{20 * time.Second, 70 * time.Second, 2 * time.Minute}, partly},
		"the second end is early": {[]time.Duration{50 * time.Second, 2 * time.Second, 80 * time.Second}, partly},
		"a later life is shorter": {[]time.Duration{20 * time.Second, 55 * time.Second, 35 * time.Second}, partly},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, three(noHA, shortUpdate, with("containers=shutdown", "soak=1m")), func(t *testing.T, w *world) {
				w.watch.addExcuse(102, "the update ends it")
				home := w.lab.Guests().Where(102)[0]
				ctx, stop := context.WithCancel(t.Context())
				var ending sync.WaitGroup
				ending.Go(func() { w.endLives(ctx, home, c.lives) })
				code, out := w.controller().upgrade()
				stop()
				ending.Wait()
				require.Equal(t, c.code, code, out)
				installed := lists.Filter([]string{"pve1", "pve2", "pve3"}, func(node string) bool { return w.has(node, "/var/log/dpkg.log")() })
				require.Len(t, installed, map[int]int{done: 3, partly: 1}[code], out)
				require.Equal(t, code == done, len(w.lab.Guests().Where(102)) == 1, out)
			})
		})
	}
}

// endLives powers container 102 off after each of its next starts, until it has had all lives.
func (w *world) endLives(ctx context.Context, node string, lives []time.Duration) {
	boots := func() int {
		return lists.First(w.lab.Guests().List(), func(s guest.State) bool { return s.ID == 102 }).Boots
	}
	for _, life := range lives {
		for before := boots(); boots() == before; {
			if w.lab.Clock().Sleep(ctx, time.Second) != nil {
				return
			}
		}
		if w.lab.Clock().Sleep(ctx, life) == nil {
			w.arm(lab.Fault{Kind: dyingInit.kind, Target: node, Value: "102"})
		}
	}
}
