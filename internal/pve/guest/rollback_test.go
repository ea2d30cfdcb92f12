package guest_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/stretchr/testify/require"
)

// withSnapshots has the snapshots old, new and ram, in that order. The first two are of the same second.
func withSnapshots(options string) guest.Detail {
	text := options + `
memory: 1024
unused0: tank:vm-100-disk-1
[broken]
snapstate: prepare
[new]
parent: old
scsi0: tank:vm-100-disk-0
snaptime: 10
[old]
memory: 256
scsi0: tank:vm-100-disk-0
snaptime: 10
[ram]
parent: new
snaptime: 20
vmstate: tank:vm-100-state-ram
`
	return guest.ParseDetail(guest.Parse(guest.VM, 100, "pve1", text), text)
}

func TestRestartsAreDecided(t *testing.T) {
	reboot, old := guest.Reboot{Timeout: time.Minute}, guest.Rollback{Name: "old"}
	for _, tt := range []struct {
		op                                 guest.Cycle
		options, status, ha, args, refusal string
	}{
		{op: reboot, status: "running", ha: "started", args: "60 0 started restart"},
		{op: reboot, refusal: "not running"},
		{op: reboot, status: "running", ha: "stopped", refusal: "about to stop"},
		{op: reboot, status: "running", options: "lock: backup", refusal: "locked"},
		{op: old, status: "running", ha: "started", args: "0 0 started started old"},
		{op: old, ha: "disabled", args: "0 0  stopped old"},
		{op: old, options: "lock: suspended", refusal: "locked"},
		{op: old, options: "template: 1", refusal: "template"},
		{op: guest.Rollback{Name: "olf"}, refusal: "no snapshot"},
		{op: guest.Rollback{Name: "broken"}, refusal: "incomplete"},
		{op: guest.Rollback{Name: "ram"}, ha: "stopped", args: "0 0 stopped started ram"},
		{op: guest.Rollback{Name: "ram"}, ha: "disabled", refusal: "disabled in HA"},
		{op: guest.Rollback{Name: "ram", Start: new(bool)}, refusal: "includes memory"},
	} {
		d := withSnapshots(tt.options)
		d.Status, d.Managed.State = tt.status, tt.ha
		step, err := tt.op.Decide(d)
		if tt.refusal != "" {
			require.ErrorContains(t, err, tt.refusal)
			continue
		}
		require.NoError(t, err)
		require.Equal(t, "qm vm:100 "+tt.args, strings.Join(step.Argv, " "))
	}
}

func TestAPausedVMRestartsOnlyByForce(t *testing.T) {
	d := withSnapshots("")
	require.ErrorContains(t, guest.Reboot{}.RefusePaused(d, "paused"), "qm resume 100")
	require.NoError(t, guest.Reboot{}.RefusePaused(d, "running"))
	require.NoError(t, guest.Reboot{Force: true}.RefusePaused(d, "paused"))
}

func TestARollbackIsPredicted(t *testing.T) {
	d := guest.TakeSnapshot{Name: "planned"}.Predict(withSnapshots(""))
	d = guest.Rollback{Name: "old"}.Predict(d)
	want := map[string]string{"memory": "256", "parent": "old", "scsi0": "tank:vm-100-disk-0", "unused0": "tank:vm-100-disk-1"}
	require.Equal(t, want, d.Options)
	require.EqualValues(t, 1<<30, guest.Rollback{Name: "planned"}.Predict(d).Memory)
}

func TestSomeStoragesReturnOnlyToTheNewestSnapshot(t *testing.T) {
	d, old, newest := withSnapshots(""), guest.Rollback{Name: "old"}, guest.Rollback{Name: "new"}
	disk := d.DisksOf("old")[0]
	for _, at := range []config.Section{
		{ID: "tank", Type: "zfspool"},
		{ID: "tank", Type: "lvm", Values: map[string]string{"snapshot-as-volume-chain": "1"}},
	} {
		require.ErrorContains(t, old.RefuseDisk(d, disk, at), "first delete new")
		require.NoError(t, newest.RefuseDisk(d, disk, at))
		require.NoError(t, old.RefuseDisk(guest.DeleteSnapshot{Name: "new"}.Predict(d), disk, at))
	}
	require.NoError(t, old.RefuseDisk(d, disk, config.Section{ID: "tank", Type: "rbd"}))
	require.NoError(t, newest.RefuseForeign(d, disk, []string{"d@daily", "d@new", "d@__replicate_100-0_1__"}))
	require.ErrorContains(t, newest.RefuseForeign(d, disk, []string{"d@new", "d@daily"}), "first delete d@daily")
}
