package kinds_test

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/modules/provision"
	"github.com/stretchr/testify/require"
)

// enforcingSite is a cluster of Proxmox VE 9.3 with the backups of withBackupServer.
func enforcingSite(t *testing.T, test func(s *site)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSiteWith(t, 0, 2, func(spec *lab.Spec, _ *lab.Formed) { spec.Hosts[0].PVE, spec.Hosts[1].PVE = "9.3", "9.3" }, backupServer)
		defer s.close()
		test(s.withBackupServer())
	})
}

func TestRestoreDrillTakesAnIDThatTheDatacenterAllows(t *testing.T) {
	enforcingSite(t, func(s *site) {
		s.shell(`qm create 200 --memory 512 --scsi0 local-lvm:1; vzdump 200 --storage local; qm create 299
			pvesh set /cluster/options --next-id lower=200,upper=300,enforce=1; sleep 60`)
		s.drill("guest = 200")
		require.Contains(t, s.do(0, "apply site"), "as vm 298")

		s.shell("pvesh set /cluster/options --next-id lower=200,upper=300,enforce=1,unique=1")
		s.drill("guest = 200\nid = 298")
		require.Contains(t, oneLine(s.do(engine.ExitRefused, "plan site")), "298 was used before")
		s.modules = provision.All() // drills wait for each other on a channel, which must belong to the simulated time
		s.declare(`parallel {
			task "restore_drill" "a" { guest = 200 }
			task "restore_drill" "b" { guest = 200 }
		}`)
		s.do(0, "apply site")
		s.shell("grep -x 296 /etc/pve/virtual-guest/used-guest-ids; ! grep '\"29[678]\"' /etc/pve/.vmlist")
	})
}

func TestARecoveryEnforcesIDsOnlyAtItsEnd(t *testing.T) {
	enforcingSite(t, func(s *site) {
		s.lost(`task "datacenter" "options" { next_id = { lower = 1000, enforce = true, unique = true } }` + "\n" + lostSite)
		require.Contains(t, oneLine(s.do(0, "apply recover", "old_is_off=true")), "enforce of the datacenter's next_id is skipped")
		require.Contains(t, s.guestFile(210), "uid=")
		require.NotEmpty(t, s.guestFile(300))
		s.do(0, "apply site")
		require.NotContains(t, s.shell("cat /etc/pve/datacenter.cfg"), "enforce")
		s.do(0, "apply recover_complete")
		require.Contains(t, s.shell("cat /etc/pve/datacenter.cfg"), "enforce")
	})
}

func TestARecoveryNamesTheIDsThatAClusterRejects(t *testing.T) {
	enforcingSite(t, func(s *site) {
		s.shell("pvesh set /cluster/options --next-id upper=300,enforce=1")
		code, out := s.run(s.recoveryLine("apply recover", "old_is_off=true")...)
		require.NotZero(t, code, out)
		require.Contains(t, oneLine(out), "allows only the IDs 100 to 299, not 300")

		s.lost(`task "datacenter" "options" { next_id = { enforce = false } }` + "\n" + lostSite)
		s.do(0, "apply recover", "old_is_off=true")
		require.NotEmpty(t, s.guestFile(300))
	})
}
