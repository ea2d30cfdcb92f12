package lab_test

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestMigrationMeetsReplication(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := labkit.New(t, 3, func(s *lab.Spec) {
			for i := range s.Hosts {
				s.Hosts[i].Pools = []string{"tank"}
			}
		})
		c.Form()
		c.Must("pve1", "pvesm add zfspool tank --pool tank && qm create 100 --scsi0 tank:1 && qm start 100")
		hang, err := c.Lab.AddFault(lab.Fault{Kind: "hang", Target: "pve1", Phase: "replication:sync"})
		require.NoError(t, err)
		const live = " --online --with-local-disks"
		c.Must("pve1", "pvesr create-local-job 100-0 pve2; sleep 65")
		c.Must("pve1", "qm migrate 100 pve2"+live+" 2>&1 | grep pve-migrate-100")
		require.NoError(t, c.Lab.ClearFault(hang))
		for _, step := range [][2]string{
			{"pve1", "qm migrate 100 pve2" + live},
			{"pve1", "zfs list -H -t snapshot -o name | grep @__replicate_100-0_"},
			{"pve1", "sleep 65; grep -x '{}' /var/lib/pve-manager/pve-replication-state.json"},
			{"pve2", "pvesr disable 100-0 && qm migrate 100 pve3 --force" + live},
			{"pve3", "qm migrate 100 pve1" + live + " 2>&1 | grep 'No common base'"},
			{"pve3", "pvesr delete 100-0 && pvesr run && pvesr create-local-job 100-0 pve1"},
			{"pve3", "qm migrate 100 pve1" + live},
		} {
			c.Must(step[0], step[1])
		}
	})
}
