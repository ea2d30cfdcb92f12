package system

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestRepositoryFollowsTheInstalledCeph(t *testing.T) {
	require.NoError(t, repositoryArgs{Ceph: "test"}.Validate())
	for want, installed := range map[string]map[string]string{"reef": {"ceph-osd": "18.2.7-pve1"}, "tentacle": {"ceph-common": "20.2.0-pve1"}, "squid": {"ceph-common": "17.2.8-pve2"}} {
		require.Equal(t, want, repositoryState{packages: installed}.cephRelease(nil, ""))
	}
}

func TestTheRepositoryOfAnUnknownCephIsNotChanged(t *testing.T) {
	for _, name := range []string{"ceph-osd", "ceph-common"} {
		s := repositoryState{codename: "trixie", packages: map[string]string{"pve-manager": "9.2.11", name: "99.2.0-pve1"}}
		require.ErrorContains(t, repositoryArgs{Ceph: "test", CephRelease: "tentacle"}.refuse("pve1", s), "99.2.0")
	}
}

func TestRepositoryKeepsTheReleaseOfItsCluster(t *testing.T) {
	fresh := map[string]string{"pve-manager": "9.2.11", "ceph-common": "19.2.3-pve1"}
	with := func(line string) cephNode {
		return cephNode{packages: fresh, sources: pve.SourceFiles{"/etc/apt/sources.list": line + "\n"}.Sources()}
	}
	const free = "deb http://download.proxmox.com/debian/ceph-squid trixie no-subscription"
	for name, tt := range map[string]struct {
		peer        cephNode
		named, want string
	}{
		"as installed":      {with("deb https://enterprise.proxmox.com/debian/ceph-squid trixie enterprise"), "", "tentacle"},
		"enabled":           {with(free), "", "squid"},
		"disabled":          {with("# " + free), "", "tentacle"},
		"named by a task":   {with(""), "squid", "squid"},
		"daemons elsewhere": {cephNode{packages: map[string]string{"ceph-mon": "20.2.1-pve1"}}, "squid", "tentacle"},
		"an older node":     {cephNode{packages: map[string]string{"pve-manager": "9.1.8"}}, "", "squid"},
		"a silent node":     {cephNode{}, "", "squid"},
		"a Ceph storage":    {cephNode{packages: fresh, usesCeph: true}, "", "squid"},
	} {
		s := repositoryState{packages: fresh, subscription: "notfound"}
		require.Equal(t, tt.want, s.cephRelease([]cephNode{tt.peer}, tt.named), name)
	}
}

func TestANewNodeGetsTheCurrentCephRepository(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		target := labkit.New(t, 1, func(s *lab.Spec) { s.Hosts[0].PVE = "9.2.11" })
		target.Converge(newRepository(), "pve = \"test\"\nceph = \"test\"")
		target.Must("pve1", "grep -r download.proxmox.com/debian/ceph-tentacle /etc/apt")
		require.False(t, readCephNode(t.Context(), target, "pve1").usesCeph)
		target.Must("pve1", "echo 'rbd: external' >/etc/pve/storage.cfg")
		require.True(t, readCephNode(t.Context(), target, "pve1").usesCeph)
	})
}

func TestTheRepositoriesOfANewerProxmoxNeedANewerPxrun(t *testing.T) {
	s := repositoryState{codename: "forky", packages: map[string]string{"pve-manager": "99.0.1"}}
	require.ErrorContains(t, repositoryArgs{PVE: "test"}.refuse("pve1", s), "update pxrun")
}
