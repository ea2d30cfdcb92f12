package upgrade

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/stretchr/testify/require"
)

func TestALockTakenAfterTheConfigsWereReadIsWaitedFor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		addGuest(t, tgt, "pve2", onSAN(100))
		w, err := look(t.Context(), tgt, "pve2", nil)
		require.NoError(t, err)
		tgt.Must("pve2", "qm set 100 --lock backup")

		s := rolling.Situation{Site: w.Site, Ballot: w.ballot(), Nodes: []rolling.Node{{Name: "pve2"}}, Preconditions: w.consult(t.Context(), tgt, []string{"pve2"})}
		plan := rolling.Targets(s, "pve2", nil)[0]
		require.Empty(t, plan.Blocks)
		require.Equal(t, "backup", plan.Locked)

		args := drainArgs{Wait: time.Minute, Lock: new(time.Hour)}
		require.Equal(t, time.Hour, emptying{node: "pve2", w: w, args: args}.gateWait(tgt, true), "the backup's task closes a gate")
		require.Equal(t, time.Minute, emptying{node: "pve2", w: w, args: args}.gateWait(tgt, false))
		require.Equal(t, time.Minute, emptying{node: "pve1", w: w, args: args}.gateWait(tgt, true))
	})
}

func TestDrainMovesAVMWithALiveMappingAndSharedDevices(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := drainLab(t, nil)
		tgt.Must("pve1", `mkdir -p /etc/pve/mapping
printf 'nic\n\tmap node=pve1\n\nvgpu\n\tlive-migration-capable 1\n\tmap node=pve2\n\tmap node=pve3\n' >/etc/pve/mapping/pci.cfg`)
		vm := onSAN(100)
		vm.Options = map[string]string{"hostpci0": "mapping=vgpu", "scsi5": "/dev/mapper/lun1,shared=1"}
		addGuest(t, tgt, "pve2", vm)
		tgt.Converge(drainModule(), "")
		require.Equal(t, []string{"pve3"}, tgt.Lab.Guests().Where(100))
	})
}
