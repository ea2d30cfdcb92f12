package storage

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/stretchr/testify/require"
)

func TestWhomAnEditStrands(t *testing.T) {
	t.Parallel()
	site := &storage.Site{
		Storages: storage.ParseStorages([]byte("nfs: nas\n\tcontent images,rootdir,iso,snippets,backup,vztmpl\n\nzfspool: zfs\n\tpool tank\n\n" +
			"rbd: ceph\n\tpool vm\n\niscsi: san\n\tportal 192.0.2.9\n\nlvm: vg\n\tbase san:0.0.1\n\tshared 1\n\n")),
		Guests:  []pve.Guest{{ID: "100", Node: "pve1"}},
		Jobs:    []storage.Job{{Guest: 104, Target: "pve2"}},
		Backups: []config.Section{{ID: "nightly", Values: map[string]string{"storage": "nas", "vmid": "100"}}},
	}
	site.Drives, _ = storage.ParseReferences([]byte(`/etc/pve/nodes/pve1/qemu-server/100.conf:scsi0: nas:100/vm-100-disk-0.raw
/etc/pve/nodes/pve1/qemu-server/101.conf:ide2: nas:iso/debian.iso,media=cdrom
/etc/pve/nodes/pve1/qemu-server/102.conf:cicustom: user=nas:snippets/user.yml
/etc/pve/nodes/pve2/lxc/103.conf:rootfs: nas:103/vm-103-disk-0.raw
/etc/pve/nodes/pve1/lxc/104.conf:rootfs: zfs:subvol-104-disk-0
/etc/pve/nodes/pve1/qemu-server/105.conf:scsi0: ceph:vm-105-disk-0
/etc/pve/nodes/pve1/qemu-server/106.conf:scsi0: vg:vm-106-disk-0
`))
	w := &world{Site: site, View: &members.View{Nodes: []string{"pve1", "pve2", "pve3"}}}
	state := &ha.State{
		Resources: []ha.Resource{{SID: "ct:104"}, {SID: "vm:105"}, {SID: "vm:106"}},
		Rules:     ha.ParseRules([]byte("node-affinity: two\n\tresources vm:106\n\tnodes pve1,pve2\n\tstrict 1\n\n")),
	}
	for _, c := range []struct {
		id, option, value string
		users             []string
	}{
		{"nas", "disable", "1", []string{"guest 100", "guest 101", "guest 102", "guest 103", "backup job nightly"}},
		{"nas", "nodes", "pve1", []string{"guest 103"}},
		{"nas", "nodes", "pve1,pve2", nil},
		{"nas", "content", "images,rootdir,iso,snippets,backup", nil},
		{"nas", "content", "images,rootdir,backup", []string{"guest 101", "guest 102"}},
		{"nas", "content", "images,iso,snippets", []string{"guest 103", "backup job nightly"}},
		{"nas", "content", "", []string{"guest 101", "guest 102", "guest 103", "backup job nightly"}},
		{"nas", "bwlimit", "move=100", nil},
		{"zfs", "nodes", "pve1,pve3", []string{"guest 104"}},
		{"zfs", "nodes", "pve1,pve2", nil},
		{"ceph", "nodes", "pve1,pve2", []string{"guest 105"}},
		{"ceph", "pool", "other", []string{"guest 105"}},
		{"vg", "nodes", "pve1,pve2", nil},
		{"vg", "shared", "0", []string{"guest 106"}},
		{"san", "nodes", "pve1", []string{"storage vg"}},
	} {
		have, _ := site.Storage(c.id)
		require.Equal(t, c.users, w.strandedUsers(have, []storage.Difference{{Option: c.option, Want: c.value}}, state, forecast.Earlier{}), "%+v", c)
	}
}

func TestAnEditGetsTheCheckOfARemoval(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target, m := labTarget(t, 2), storageModule()
		target.Converge(m, nas+`content = ["images", "snippets"]`)
		target.Must("pve1", "printf 'hookscript: nas:snippets/hook.sh\\n' >/etc/pve/nodes/pve1/qemu-server/102.conf")
		refuses(t, target, m, nas+`content = ["images"]`, "guest 102")
		refuses(t, target, m, nas+`ensure = "absent"`, "guest 102")
		require.Len(t, target.Converge(m, nas+`nodes = ["pve1"]`), 1)

		target.Converge(m, nas+`remove = ["nodes"]`)
		target.Must("pve1", "ha-manager add vm:102 --state stopped")
		refuses(t, target, m, nas+`nodes = ["pve1"]`, "guest 102")

		target.Earlier = []module.Planned{traits.Planned("move_disk", forecast.Moves, module.Change{ID: "guest/102/scsi0"})}
		changes, err := target.Plan(m, nas+"disable = true")
		require.NoError(t, err)
		require.NotEmpty(t, changes[0].Predicted)
		target.Earlier = nil
		require.Len(t, target.Converge(m, nas+"disable = true\nallow_in_use = [\"guest 102\"]"), 1)
	})
}

func TestAShorterRetentionIsFinal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target, m := labTarget(t, 2), storageModule()
		isFinal := func(m module.Module, src string) bool {
			changes, err := target.Plan(m, src)
			require.NoError(t, err)
			require.Equal(t, changes[0].Final != "", changes[0].Risk == module.RiskDestructive)
			return changes[0].Final != ""
		}
		const job = "id = \"nightly\"\nschedule = \"02:30\"\nstorage = \"nas\"\nall = true\n"
		const short, long = `prune_backups = "keep-last=3"`, `prune_backups = "keep-last=60"`
		target.Converge(m, nas+"content = [\"backup\"]\nprune_backups = \"keep-last=30\"")
		require.False(t, isFinal(m, nas+short), "there is no backup yet")

		target.Must("pve1", "vzdump 101 --storage nas")
		require.True(t, isFinal(m, nas+short))
		require.False(t, isFinal(m, nas+long))
		require.False(t, isFinal(m, nas+`remove = ["prune-backups"]`))
		target.Must("pve2", "echo 'prune-backups: keep-last=1' >>/etc/vzdump.conf")
		require.True(t, isFinal(m, nas+`remove = ["prune-backups"]`))

		require.True(t, isFinal(backupJob(), job+short))
		require.False(t, isFinal(backupJob(), job+"exclude = [101]\n"+short))
		target.Converge(backupJob(), job+long)
		require.False(t, isFinal(m, nas+short), "the job has its own retention")
		require.True(t, isFinal(backupJob(), job+`remove = ["prune-backups"]`))
	})
}

func TestARetentionOnANewStorageIsAPossibleLoss(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target, m := labTarget(t, 2), storageModule()
		namesLoss := func(m module.Module, src string) bool {
			changes, err := target.Plan(m, src)
			require.NoError(t, err)
			return changes[0].Loss() != ""
		}
		const backups = nas + "content = [\"backup\"]\n"
		const job = "id = \"nightly\"\nschedule = \"02:30\"\nstorage = \"nas\"\n"
		const short, all = `prune_backups = "keep-last=3"`, `prune_backups = "keep-all=1"`
		require.True(t, namesLoss(m, backups+short))
		require.False(t, namesLoss(m, backups))
		require.False(t, namesLoss(m, nas+"content = [\"iso\"]\n"+short))

		added, err := target.Plan(m, backups)
		require.NoError(t, err)
		target.Earlier = []module.Planned{traits.Planned("storage", forecast.Storages, added[0])}
		require.True(t, namesLoss(backupJob(), job+"guests = [101]\n"+short))
		require.True(t, namesLoss(backupJob(), job+"all = true\nexclude = [100, 101]\n"+short), "guests may be restored later")
		require.False(t, namesLoss(backupJob(), job+"all = true\n"))
		require.False(t, namesLoss(backupJob(), job+"all = true\n"+all))
		target.Earlier = nil

		target.Converge(m, backups)
		target.Converge(backupJob(), job+"guests = [101]\n"+short)
		target.Must("pve1", "pvesm remove nas")
		require.True(t, namesLoss(m, backups), "a job is waiting for the storage")

		target.Must("pve1", "pvesh delete /cluster/backup/nightly")
		target.Must("pve2", "echo 'prune-backups: keep-last=1' >>/etc/vzdump.conf")
		require.True(t, namesLoss(m, backups))
		require.False(t, namesLoss(m, backups+all))
	})
}

func TestANewLoginNeedsTheBackupGroups(t *testing.T) {
	t.Parallel()
	login := func(user string) config.Section {
		return config.Section{Type: "pbs", Values: map[string]string{"username": user}}
	}
	for _, c := range []struct {
		old, user string
		warns     bool
	}{
		{"a@pbs", "a@pbs!pve", true},
		{"a@pbs", "b@pbs", true},
		{"a@pbs!one", "a@pbs!two", true},
		{"a@pbs!pve2", "a@pbs!pve", true},
		{"a@pbs!pve", "a@pbs", false},
		{"", "root@pam", false},
	} {
		require.Equal(t, c.warns, ownerNotice(login(c.old), login(c.user)) != "", "%+v", c)
	}
}
