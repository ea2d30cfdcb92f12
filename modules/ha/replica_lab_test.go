package ha_test

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/modules/ha"
	"github.com/stretchr/testify/require"
)

func TestLabAnHATaskSyncsAContainerBeforeItMoves(t *testing.T) {
	t.Parallel()
	const prefersPve1 = "name = \"home\"\nresources = [\"ct:200\"]\nnodes = { pve1 = 2, pve3 = 1 }\n"
	for name, args := range map[string]string{"ha_group": prefersPve1, "ha_rule": prefersPve1 + `type = "node-affinity"`} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				target := replicated(t)
				m := labkit.Only(t, ha.All(), name)
				disks := []guest.Disk{{Storage: "tank", SizeGiB: 4}}
				require.NoError(t, target.Lab.AddGuest(t.Context(), "pve3", guest.Spec{ID: 200, Type: "lxc", Running: true, Disks: disks}))
				target.Must("pve3", "pvesr create-local-job 200-0 pve1 --disable 1 && ha-manager add ct:200 && sleep 60")
				before := target.Lab.Guests().List()
				staysUp := func() {
					t.Helper()
					changes, err := target.Plan(m, args)
					require.NoError(t, err)
					var untouched *module.UntouchedError
					require.ErrorAs(t, target.Apply(changes), &untouched)
					target.Must("pve3", "sleep 60")
					require.Equal(t, before, target.Lab.Guests().List(), "the same place, and no further start")
				}
				staysUp()

				id, err := target.Lab.AddFault(lab.Fault{Kind: "fail", Target: "pve3", Phase: "replication:sync", Every: true, Value: "exit code 255"})
				require.NoError(t, err)
				target.Must("pve3", "pvesr enable 200-0")
				staysUp()

				require.NoError(t, target.Lab.ClearFault(id))
				target.Converge(m, args)
				require.Equal(t, []string{"pve1"}, target.Lab.Guests().Where(200))
			})
		})
	}
}
