package labsite

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/app/snapshot"
	"github.com/pxrun/pxrun/internal/app/snapshot/synthetic"
	"github.com/pxrun/pxrun/internal/pve/ceph"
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
