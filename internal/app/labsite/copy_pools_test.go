package labsite

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/snapshot"
	"github.com/pxrun/pxrun/internal/app/snapshot/synthetic"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/modules/storage"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

const siteWithPools = `
cluster "lab" {
  node "pve1" { address = "192.0.2.11" }
}
runbook "site" {
  cluster = cluster.lab
  task "local_disk" "tank" {
    hosts = cluster.lab.nodes
    type  = "zfspool"
    raid  = "single"
    disks = ["/dev/disk/by-id/wwn-0x1"]
  }
  task "local_disk" "wide" {
    hosts = cluster.lab.nodes
    type  = "zfspool"
    raid  = "raidz"
    disks = ["/dev/sdc", "/dev/disk/by-id/ata-gone1", "/dev/disk/by-id/ata-gone2"]
  }
  task "local_disk" "thin" {
    hosts = cluster.lab.nodes
    type  = "lvmthin"
    disks = ["/dev/sdd"]
  }
  task "local_disk" "fresh" {
    hosts = cluster.lab.nodes
    type  = "zfspool"
    raid  = "single"
    disks = ["/dev/sde"]
  }
}
`

func TestCopiedPoolsHaveTheLayoutOfTheirTasks(t *testing.T) {
	file := filepath.Join(t.TempDir(), "site.hcl")
	require.NoError(t, os.WriteFile(file, []byte(siteWithPools), 0o600))
	doc, problems := runbooks.Load(t.Context(), []string{file}, runbooks.Options{Modules: module.NewRegistry(storage.All()...)})
	require.False(t, problems.HasErrors(), problems)
	s := synthetic.Cluster(synthetic.Size{Nodes: 3})
	s.Files["storage.cfg"] += "\nzfspool: a\n\tpool tank\n\nzfspool: b\n\tpool wide/guests\n\nlvmthin: c\n\tvgname thin\n\tthinpool thin\n"
	s.Nodes[0].Disks = []snapshot.Disk{
		{Device: "sdb", Names: []string{"/dev/disk/by-id/ata-A", "/dev/disk/by-id/wwn-0x1"}}, {Device: "sdc"}, {Device: "sdd"}, {Device: "sde"},
	}
	synctest.Test(t, func(t *testing.T) {
		c, err := copyOf(s, nil, 1, 1)
		require.NoError(t, err)
		c.assumeUnseen(doc)
		made, err := lab.New(c.spec)
		require.NoError(t, err)
		defer made.Close()
		require.NoError(t, made.Form(t.Context(), c.formed))
		run := func(command string) string { return string(runOnCopy(t.Context(), made.Machine("pve1"), command)) }
		require.Regexp(t, `\n\ttank .*\n\t  /dev/sdb1 .*\n\n`, run("zpool status -PL tank"))
		require.Regexp(t, `\n\t  raidz1-0 .*\n\t    /dev/sdc1 .*(\n\t    /dev/.*){2}\n\n`, run("zpool status -PL wide"))
		require.Regexp(t, `/dev/sdd\s+thin`, run("pvs --noheadings -o pv_name,vg_name"))
		require.NotContains(t, run("zpool list"), "fresh")
	})
}
