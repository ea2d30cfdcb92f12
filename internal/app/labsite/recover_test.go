package labsite

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/snapshot"
	"github.com/pxrun/pxrun/modules/provision"
	"github.com/pxrun/pxrun/modules/storage"
	"github.com/pxrun/pxrun/runbooks"
)

const incompleteSite = `
cluster "lab" {
  node "pve1" {
    address = "192.0.2.11"
    links   = ["10.0.1.1"]
  }
  node "pve2" {
    address = "192.0.2.12"
    links   = ["10.0.1.2"]
    lab     = { has = ["vmbr7", "tank"] }
  }
}
runbook "site" {
  cluster = cluster.lab
  task "storage" "tank" {
    type = "zfspool"
    pool = "tank"
  }
  task "vm" "web" {
    id = 200
    disk "scsi0" {
      storage = "byhand"
      size    = "1G"
    }
    nic "net0" { bridge = "vmbr7" }
  }
}
`

func TestNewMachinesHaveOnlyWhatTheSiteProvides(t *testing.T) {
	file := filepath.Join(t.TempDir(), "site.hcl")
	require.NoError(t, os.WriteFile(file, []byte(incompleteSite), 0o600))
	modules := module.NewRegistry(append(storage.All(), provision.All()...)...)
	doc, problems := runbooks.Load(t.Context(), []string{file}, runbooks.Options{Modules: modules})
	require.False(t, problems.HasErrors(), problems)
	backup := snapshot.Backup{
		Guest: 200, Kind: "vm", Time: time.Now(), Size: 9 << 20, Config: "ide2: nas:iso/a.iso,media=cdrom\nscsi0: byhand:vm-200-disk-0,size=2T\n",
	}
	s := &snapshot.Snapshot{
		Nodes: []snapshot.Node{{
			Name: "pve1", Version: "9.1.8", Memory: 64 << 30, CPUs: 12, Interfaces: []snapshot.Interface{{Name: "eno2", Addresses: []string{"10.0.1.1/24"}}},
		}},
		Files: map[string]string{"storage.cfg": "zfspool: local-zfs\n\tpool rpool/data\n\n" +
			"nfs: nas\n\tserver 192.0.2.21\n\texport /pve\n\tcontent backup,iso\n\tcontent-dirs backup=old\n\n" +
			"nfs: own\n\tserver 192.0.2.12\n\texport /own\n\tcontent backup\n"},
		Guests:  []snapshot.Guest{{ID: 300, Kind: "vm", Config: "scsi0: nas:300/vm-300-disk-0.raw,size=1G\n"}},
		Backups: map[string]snapshot.Backups{"nas": {List: []snapshot.Backup{backup}}, "own": {List: []snapshot.Backup{backup}}},
	}
	made, notes, err := Lost(t.Context(), s, doc, Options{Speed: 1000})
	require.NoError(t, err)
	defer made.Close()
	ask := func(node, script string) string { return string(runOnCopy(t.Context(), made.Machine(node), script)) }

	const look = "ip -o link; zpool list; pvesm status; nproc"
	for _, word := range []string{"eno2", "local-zfs", "\n12\n"} {
		require.Contains(t, ask("pve1", look), word)
	}
	require.NotRegexp(t, "vmbr[17]|tank|byhand|local-lvm", ask("pve1", look))
	require.Regexp(t, `(?s)vmbr7.*tank`, ask("pve2", look))
	require.Regexp(t, `(?s)vzdump-qemu-200-\S+ +vma.zst +backup +9437184.*a\.iso`, ask("pve1",
		"pvesm add nfs nas --server 192.0.2.21 --export /pve --content backup,iso --content-dirs backup=old; pvesm list nas"))
	require.Regexp(t, `vm-300-disk-0.raw .* 1073741824`, ask("pve1", "pvesm set nas --content images; pvesm list nas"))
	require.Contains(t, notes, "the backups on own: they are lost with pve2")
	require.Contains(t, notes, "realistic copy times: simulated disks write 3495 MiB per second, to keep the rehearsal short")
}
