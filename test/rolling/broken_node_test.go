package rolling_test

import (
	"regexp"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestScenarioReleaseStartsGuestsFromTheDrainRecord(t *testing.T) {
	stopping := func(s *shape) {
		s.guests[0].mayStop, s.guests[0].left = true, true
		s.guests[3].node, s.guests[3].mayStop = "pve1", true
		s.args = append(s.args, `guests={"100"="leave","103"="shutdown"}`)
	}
	for name, lost := range map[string]bool{"with the journal": false, "without the journal": true} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, three(stopping, failingAfterReboot), func(t *testing.T, w *world) {
				_, err := w.lab.AddFault(brokenPct)
				require.NoError(t, err)
				c := w.controller()
				c.failInterrupted(upgradeWords(w)...)
				require.Empty(t, w.lab.Guests().Where(100))
				if lost {
					w.loseRunRecords()
					c = w.controller()
				}
				c.expect(partly, "release", "pve1", "-i", w.path("site.hcl"))
				require.Equal(t, []string{"pve1"}, w.lab.Guests().Where(100))
				require.Equal(t, []string{"pve1"}, w.lab.Guests().Where(103))
				require.NotContains(t, w.lab.Guests().Where(102), "pve1")

				w.must("pve1", "qm stop 100")
				c.expect(refused, "release", "pve1", "-i", w.path("site.hcl"))
				require.Empty(t, w.lab.Guests().Where(100), "a person has stopped the guest")

				require.NoError(t, w.lab.ClearFault(0))
				w.must("pve1", "qm start 100")
				c.expect(done, "release", "pve1", "-i", w.path("site.hcl"))
				w.requireInService()
			})
		})
	}
}

func TestScenarioTheRollbackIsTheFirstAdviceForABrokenNode(t *testing.T) {
	inWorld(t, three(), func(t *testing.T, w *world) {
		_, err := w.lab.AddFault(brokenPct)
		require.NoError(t, err)
		c := w.controller()
		_, out := c.fail(upgradeWords(w)...)
		for _, text := range []string{out, c.expect(done, "report", "last")} {
			require.Equal(t, "pxrun apply rollback --arg", regexp.MustCompile(`pxrun (apply rollback --arg|resume)|--accept`).FindString(text))
			require.NotContains(t, text, "pxrun release")
		}
		require.NoError(t, w.lab.ClearFault(0))
		c.expect(done, "release", "pve1")
	})
}

func TestScenarioStatusDropsAResolvedIncident(t *testing.T) {
	const backup = "vzdump 110 --storage extra"
	failingBackup := func(s *shape) {
		s.more = stoppingHook("rolling_upgrade", "after_release", "pvesm set extra --is_mountpoint 1; sleep 40; ! "+backup)
	}
	inWorld(t, three(failingBackup), func(t *testing.T, w *world) {
		w.must("pve1", "qm create 110 && pvesm add dir extra --path /srv/extra --content backup --nodes pve1")
		w.pass(time.Minute) // until its first report, the storage would count as an older fault
		c := w.controller()
		c.fail(upgradeWords(w)...)
		w.must("pve1", "pvesm set extra --is_mountpoint 0")
		w.pass(time.Minute)
		_, out := c.run("status", "-i", w.path("site.hcl"))
		require.Contains(t, out, "backup:pve1")
		w.must("pve1", backup)
		_, out = c.run("status", "-i", w.path("site.hcl"))
		require.NotContains(t, out, "backup:pve1")
	})
}

func TestScenarioADeletedSharedISOIsEjectedFirst(t *testing.T) {
	inWorld(t, three(), func(t *testing.T, w *world) {
		const image, eject = "/srv/isos/template/iso/a.iso", "qm set 100 --ide2 none,media=cdrom"
		onAllNodes := func(script string) {
			for _, node := range w.shape.names() {
				w.must(node, script)
			}
		}
		onAllNodes("mkdir -p /srv/isos/template/iso && echo data >" + image)
		w.must("pve1", "pvesm add dir isos --path /srv/isos --content iso --shared 1 && qm set 100 --ide2 isos:iso/a.iso,media=cdrom")
		w.must("pve1", "qm stop 100 && qm start 100") // a new drive is pending until then
		w.pass(time.Minute)
		c := w.controller()
		plan := []string{"plan", "rolling_upgrade", "-i", w.path("site.hcl"), "--arg", "containers=restart_container"}
		c.expect(done, plan...)
		onAllNodes("rm -f " + image)
		require.Contains(t, c.expect(refused, plan...), eject)
		w.must("pve1", eject)
		c.expect(done, plan...)
	})
}
