package labsite

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/app/snapshot"
	"github.com/pxrun/pxrun/internal/app/snapshot/synthetic"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestOSDsOnUnknownDisksAreRehearsed(t *testing.T) {
	s := synthetic.Cluster(synthetic.Size{Nodes: 3})
	s.Ceph = &snapshot.Ceph{OSDs: []snapshot.OSD{{ID: 4, Node: "pve2", Weight: 2}, {ID: 5, Node: "elsewhere", Weight: 2}}}
	c, err := copyOf(s, &inventory.Site{}, 1, 1)
	require.NoError(t, err)
	osds, disks := c.formed.Ceph.OSDs, c.spec.Hosts[1].Disks
	require.Len(t, osds, 1)
	require.Len(t, disks, 1)
	require.Equal(t, "/dev/disk/by-id/"+disks[0].ID, osds[0].Device)
	require.Equal(t, int64(2<<40), disks[0].Size)
	require.Contains(t, c.notes, "osd.5 is not in the rehearsal: it does not run on a cluster node")
}

// copiedCephStatus is what ceph -s says on the copy of a cluster with these health checks.
func copiedCephStatus(t *testing.T, health ...string) (status string) {
	t.Helper()
	s := synthetic.Cluster(synthetic.Size{Nodes: 3})
	s.Files["ceph.conf"] = "[global]\nfsid = 1-2\npublic_network = 198.51.100.0/24\nmon_host = 198.51.100.11\n"
	first := []snapshot.Daemon{{ID: "pve1", Node: "pve1"}}
	s.Ceph = &snapshot.Ceph{Packages: map[string]string{}, Mons: first, Mgrs: first, Pools: []snapshot.Pool{{ID: 7, Name: "vm", Size: 3, MinSize: 2, PGs: 256}}, Health: health}
	for id := range 6 {
		node := s.Nodes[id%3].Name
		s.Ceph.Packages[node] = "19.2.6-pve1"
		s.Ceph.OSDs = append(s.Ceph.OSDs, snapshot.OSD{ID: id, Node: node, Weight: 1, Up: true, In: true})
	}
	synctest.Test(t, func(t *testing.T) {
		c, err := copyOf(s, nil, 1, 1)
		require.NoError(t, err)
		made, err := lab.New(c.spec)
		require.NoError(t, err)
		defer made.Close()
		require.NoError(t, made.Form(t.Context(), c.formed))
		status = string(runOnCopy(t.Context(), made.Machine("pve1"), "ceph -s"))
	})
	return status
}

func TestCopiedCephStartsClean(t *testing.T) {
	status := copiedCephStatus(t, "AUTH_INSECURE_GLOBAL_ID_RECLAIM_ALLOWED: mons are allowing insecure global_id reclaim")
	require.Contains(t, status, "256 active+clean")
	require.NotContains(t, status, "insecure key")
}

func TestCopiedCephKeepsItsOldKeys(t *testing.T) {
	const allowed = "AUTH_INSECURE_KEYS_ALLOWED: Monitors are configured to allow auth using insecure key types"
	require.Contains(t, copiedCephStatus(t, allowed, "AUTH_INSECURE_SERVICE_KEY_TYPE: 10 auth service entities with insecure key types"), "HEALTH_ERR")
	rotated := copiedCephStatus(t, allowed)
	require.Contains(t, rotated, "insecure key")
	require.NotContains(t, rotated, "HEALTH_ERR")
}

// An upgrade takes the HA master last, so another master would rehearse another order.
func TestCopyHasTheHAMasterOfTheOriginal(t *testing.T) {
	for _, master := range []string{"pve1", "pve2", "pve3"} {
		s := synthetic.Cluster(synthetic.Size{Nodes: 3, Guests: 1, HA: 1})
		s.Master = master
		synctest.Test(t, func(t *testing.T) {
			c, err := copyOf(s, nil, 1, 1)
			require.NoError(t, err)
			c.spec.Common = &copiedLabs
			made, err := lab.New(c.spec)
			require.NoError(t, err)
			defer made.Close()
			require.NoError(t, made.Form(t.Context(), c.formed))
			again, err := snapshot.Read(t.Context(), "pve1", console{m: made.Machine("pve1")}, func(_ context.Context, name, _ string) (transport.Conn, error) {
				require.Equal(t, "active\n", string(runOnCopy(t.Context(), made.Machine(name), "systemctl is-active pve-ha-crm")))
				return console{m: made.Machine(name)}, nil
			})
			require.NoError(t, err)
			require.Equal(t, master, again.Master)
		})
	}
}

func TestCopyHasTheISOImagesOfItsGuests(t *testing.T) {
	for _, storage := range []string{"nfs: isos\n\tserver 192.0.2.60\n\texport /isos", "dir: isos\n\tshared 1"} {
		s := synthetic.Cluster(synthetic.Size{Nodes: 3})
		s.Files["storage.cfg"] += "\n" + storage + "\n\tpath /mnt/pve/isos\n\tcontent iso\n"
		s.Guests = []snapshot.Guest{
			{ID: 100, Kind: "vm", Node: "pve1", Config: "ide2: isos:iso/one.iso,media=cdrom\n"},
			{ID: 101, Kind: "vm", Node: "pve2", Config: "sata0: file=isos:iso/two words.iso,media=cdrom\n"},
		}
		synctest.Test(t, func(t *testing.T) {
			c, err := copyOf(s, nil, 1, 1)
			require.NoError(t, err)
			made, err := lab.New(c.spec)
			require.NoError(t, err)
			defer made.Close()
			require.NoError(t, made.Form(t.Context(), c.formed))
			listed := string(runOnCopy(t.Context(), made.Machine("pve3"), "pvesm list isos"))
			require.Contains(t, listed, "isos:iso/one.iso")
			require.Contains(t, listed, "isos:iso/two words.iso")
		})
	}
}

func TestACopyKeepsStretchMode(t *testing.T) {
	s := synthetic.Cluster(synthetic.Size{Nodes: 3})
	stretch := ceph.Stretch{Kind: "room", Tiebreaker: "pve3", Locations: map[string]string{"pve3": "third"}}
	s.Ceph = &snapshot.Ceph{Stretch: &stretch}
	c, err := copyOf(s, &inventory.Site{}, 1, 1)
	require.NoError(t, err)
	require.EqualValues(t, stretch, c.formed.Ceph.Stretch)
}

func TestAStorageThatTheLabLacksHasAStandIn(t *testing.T) {
	for _, c := range []struct {
		kind, options, volume string
		isShared              bool
	}{
		{"btrfs", "path /mnt/far\n\tshared 1\n\tis_mountpoint 1\n\tcontent images,iso", "100/vm-100-disk-0.raw", true},
		{"btrfs", "path /mnt/far", "100/vm-100-disk-0.raw", false},
		{"zfs", "portal 192.0.2.60\n\tpool tank", "vm-100-disk-0", true},
		{"iscsidirect", "portal 192.0.2.60", "lun0", true},
		{"glusterfs", "server 192.0.2.60\n\tvolume v", "100/vm-100-disk-0.qcow2", true},
		{"drbd", "disable 0", "pm-1a2b3c4d_100", true},
		{"vendor", "shared 1\n\tcontent images,iso", "vm-100-disk-0", true},
		{"vendor", "shared 0\n\tcontent images", "vm-100-disk-0", false},
		{"vendor", "content images", "vm-100-disk-0", true}, // as in the snapshot of an earlier release
		{"rbd", "monhost 192.0.2.60\n\tpool vm", "vm-100-disk-0", true},
	} {
		s := synthetic.Cluster(synthetic.Size{Nodes: 3})
		entry, conf := c.kind+": far\n\t"+c.options+"\n", "memory: 512\nscsi0: far:"+c.volume+",size=1G\n"
		hasISO := strings.Contains(c.options, "iso")
		if hasISO {
			conf += "ide2: far:iso/one.iso,media=cdrom\n"
		}
		s.Files["storage.cfg"] += "\n" + entry
		s.Guests = []snapshot.Guest{{ID: 100, Kind: "vm", Node: "pve1", Running: true, Config: conf}}
		synctest.Test(t, func(t *testing.T) {
			copied, err := copyOf(s, nil, 1, 1)
			require.NoError(t, err)
			copied.spec.Common = &copiedLabs
			made, err := lab.New(copied.spec)
			require.NoError(t, err)
			defer made.Close()
			require.NoError(t, made.Form(t.Context(), copied.formed))
			run := func(node, command string) string { return string(runOnCopy(t.Context(), made.Machine(node), command)) }
			require.Regexp(t, `far +`+c.kind+` +active`, run("pve2", "pvesm status"), entry)
			require.Contains(t, run("pve1", "pvesm list far"), "far:"+c.volume, entry)
			require.Equal(t, hasISO, strings.Contains(run("pve2", "pvesm list far"), "one.iso"), entry)
			require.Equal(t, c.isShared, strings.Contains(run("pve1", "qm migrate 100 pve2 --online && echo moved"), "moved"), entry)

			again, err := snapshot.Read(t.Context(), "pve1", console{m: made.Machine("pve1")}, func(_ context.Context, name, _ string) (transport.Conn, error) {
				return console{m: made.Machine(name)}, nil
			})
			require.NoError(t, err)
			sections := storage.ParseStorages([]byte(again.Files["storage.cfg"]))
			require.False(t, slices.ContainsFunc(sections, storage.Incomplete), "a snapshot has what only the plugin knows: %s", entry)
			far, _ := lists.Find(sections, func(s config.Section) bool { return s.ID == "far" })
			require.Equal(t, c.isShared, storage.Shared(far), entry)
		})
	}
}
