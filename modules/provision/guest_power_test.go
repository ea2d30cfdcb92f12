package provision

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	labguest "github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

func TestAStartOutlastsABackupThatBeganAfterThePlan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := labkit.New(t, 1, func(s *lab.Spec) {
			s.Hosts[0].Guests = []labguest.Spec{{ID: 200, Name: "task", Type: "lxc", Disks: []labguest.Disk{{Storage: "local-lvm", SizeGiB: 1}}}}
		})
		changes, err := target.Plan(containerModule(), "id = 200\nstate = \"running\"")
		require.NoError(t, err)
		target.BeginBackup("pve1", 200, "20m")
		require.NoError(t, target.Apply(changes))
		require.Equal(t, []string{"pve1"}, target.Lab.Guests().Where(200))
		require.Equal(t, []string{"down", "running"}, target.StartReports(200))
	})
}
