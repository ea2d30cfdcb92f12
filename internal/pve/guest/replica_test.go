package guest_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/stretchr/testify/require"
)

func TestAReplicaIsJudgedByItsScheduleAndItsSnapshots(t *testing.T) {
	now := time.Date(2027, 10, 31, 21, 45, 0, 0, time.UTC) // a Sunday, at 22:45 in Berlin, after the clock change
	storages := storage.ParseStorages([]byte("zfspool: tank\n\tpool tank/guests\n"))
	const (
		day    = 24 * time.Hour
		absent = -1
	)
	for name, c := range map[string]struct {
		schedule      string
		first, second time.Duration // the ages of the disks' snapshots
		failedAgo     time.Duration
		uptime        time.Duration
		says          string
		want          guest.ReplicaState
		passing       bool
	}{
		"just synced":              {schedule: "*/15", want: guest.Current},
		"one sync is queued":       {schedule: "*/15", first: 30 * time.Minute, want: guest.Current},
		"one disk is old":          {schedule: "*/15", second: 2 * time.Hour, want: guest.Overdue},
		"a weekend":                {schedule: "mon..fri 9..17:0/15", first: 2*day + 6*time.Hour, want: guest.Current},
		"a missed Friday":          {schedule: "mon..fri 9..17:0/15", first: 3 * day, want: guest.Overdue},
		"daily, in the local zone": {schedule: "22:00", first: day + 105*time.Minute, want: guest.Overdue},
		"daily, a day of 25 hours": {schedule: "23:00", first: day + 45*time.Minute, want: guest.Current},
		"a new disk":               {schedule: "*/15", second: absent, want: guest.Incomplete},
		"a failure":                {schedule: "*/15", failedAgo: time.Minute, uptime: day, want: guest.Failing},
		"a failure in a reboot":    {schedule: "*/15", failedAgo: time.Minute, want: guest.Failing, passing: true},
		"sshd was not up yet":      {schedule: "*/15", failedAgo: 1, uptime: time.Minute, says: "exit code 255", want: guest.Failing, passing: true},
		"a refused stream":         {schedule: "*/15", failedAgo: 1, uptime: time.Minute, says: "pvesm export: exit code 255", want: guest.Failing},
		"failing before a reboot":  {schedule: "*/15", first: day, failedAgo: time.Minute, want: guest.Failing},
	} {
		read := func(uptime time.Duration, state, snapshots string) storage.Replicas {
			const form = "%d +0100\n/usr/share/zoneinfo/Europe/Berlin\n%.2f 1.00\n%s\n%s"
			return storage.ParseReplicas(fmt.Sprintf(form, now.Unix(), uptime.Seconds(), state, snapshots))
		}
		var snapshots string
		for i, age := range []time.Duration{c.first, c.second} {
			if age != absent {
				snapshots += fmt.Sprintf("tank/guests/vm-100-disk-%d@__replicate_100-0_%d__\n", i, now.Add(-age).Unix())
			}
		}
		const form = `{"100":{"local/pve2":{"last_sync":1,"last_try":%d,"fail_count":%d,"error":%q}}}`
		state := fmt.Sprintf(form, now.Add(-c.failedAgo).Unix(), min(c.failedAgo, 1), c.says)
		nodes := map[string]storage.Replicas{"pve1": read(day, state, ""), "pve2": read(c.uptime, "", snapshots)}
		g := guest.Parse(guest.VM, 100, "pve1",
			"scsi0: tank:vm-100-disk-0\nscsi1: tank:vm-100-disk-1\nscsi2: tank:vm-100-disk-2,replicate=0\nide2: tank:vm-100-cloudinit,media=cdrom\n")
		g.Jobs = []guest.Job{{ID: "100-0", Guest: 100, Target: "pve2", Schedule: c.schedule}}
		r := guest.JudgeReplica(g, "pve2", storages, nodes)
		require.Equal(t, []any{c.want, c.passing, max(c.first, c.second)}, []any{r.State, r.Passing, r.Age}, name)

		delete(nodes, "pve2")
		require.Equal(t, guest.Unseen, guest.JudgeReplica(g, "pve2", storages, nodes).State, name)
	}
}
