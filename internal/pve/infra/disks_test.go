package infra

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
)

// sessionFiles describe two LUNs and an NVMe namespace from 192.0.2.11, and a local NVMe disk.
var sessionFiles = map[string]string{
	"sys/class/iscsi_connection/connection3:0/persistent_address":       "192.0.2.11",
	"sys/class/iscsi_session/session3/device/target6/6:0:0:0/block/sdb": "",
	"sys/class/iscsi_session/session3/device/target6/6:0:0:1/block/sdc": "",

	"sys/class/block/sdb/dev":           "8:16",
	"sys/class/block/sdb/holders/dm-1":  "",
	"sys/class/block/dm-1/dev":          "252:1",
	"sys/class/block/dm-1/dm/uuid":      "mpath-36001",
	"sys/class/block/dm-1/holders/dm-2": "",
	"sys/class/block/dm-2/dev":          "252:2",
	"sys/class/block/dm-2/dm/uuid":      "LVM-abc",
	"sys/class/block/dm-2/dm/name":      "san--a-vm--100--disk--0",
	"sys/class/block/sdc/dev":           "8:32",
	"sys/class/block/sdc/sdc1":          "",
	"sys/class/block/sdc1/dev":          "8:33",
	"sys/class/nvme/nvme0/address":      "0000:01:00.0",
	"sys/class/nvme/nvme0/nvme0n1":      "",
	"sys/class/block/nvme0n1/dev":       "259:0",
	"sys/class/nvme/nvme2/address":      "traddr=192.0.2.11,trsvcid=4420,src_addr=192.0.2.12",
	"sys/class/nvme/nvme2/nvme1c2n1":    "",
	"sys/class/block/nvme1n1/dev":       "259:1",
	"run/udev/data/b8:32":               "S:disk/by-id/scsi-36002",
	"run/udev/data/b259:1":              "E:ID_FS_LABEL=fast\nE:ID_FS_TYPE=zfs_member",
	"proc/mounts":                       "/dev/sdc1 /mnt/lun ext4 rw\n/dev/nvme0n1 /srv ext4 rw\nfast/media /media zfs rw",
}

// locateTargets runs the script without a PATH, so it cannot start a program.
func locateTargets(t *testing.T, files map[string]string) []Location {
	t.Helper()
	root := t.TempDir()
	for name, text := range files {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(root, name)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(root, name), []byte(text+"\n"), 0o600))
	}
	script := strings.NewReplacer("/sys/", "sys/", "/run/", "run/", "/proc/", "proc/", "/etc/", "etc/", "/var/", "var/").Replace(disksScript)
	shell := exec.CommandContext(t.Context(), "sh")
	shell.Dir = root
	shell.Stdin = strings.NewReader("PATH=\nlocate() { echo $1 $2 $2; }\n" + script)
	out, err := shell.Output()
	require.NoError(t, err)
	locations, err := Parse("pve2", transport.Result{Stdout: out})
	require.NoError(t, err)
	return locations
}

func TestClientsOfRemoteDisksNeedTheirTarget(t *testing.T) {
	const onDisks = "lvm: san\n\tvgname san-a\n\tshared 1\n\nlvmthin: own\n\tvgname san\n\n" +
		"zfspool: zfs\n\tpool fast/data\n\ndir: files\n\tpath /mnt/lun/files\n"
	require.Empty(t, locateTargets(t, nil))
	locations := locateTargets(t, sessionFiles)
	for client, depends := range map[string]bool{
		"scsi0: san:a":                      true,
		"scsi0: zfs:a":                      true,
		"scsi0: files:a":                    true,
		"scsi0: /dev/disk/by-id/scsi-36002": true,
		"hostname: a\nmp0: /media/a,mp=/a":  true,
		"hostname: a\nmp0: /srv/a,mp=/a":    false,
		"scsi0: own:a":                      false,
		"scsi0: /dev/nvme0n1":               false,
	} {
		site := siteOf(client, "hostname: nas\nnet0: bridge=vmbr0,ip=192.0.2.11/24")
		site.Storages = storage.ParseStorages([]byte(onDisks))
		site.Guests[0].Node = "pve2"
		require.Equal(t, depends, New(site, Find(site, locations, false)).NeedsToRun(site.Guests[0], 101), "a guest serves %s", client)

		nodes := []pve.Member{{Name: "pve1", IP: "192.0.2.11"}, {Name: "pve2"}, {Name: "pve3"}}
		site.Members = &pve.Members{Cluster: &pve.MemberCluster{}, Nodes: nodes}
		s := New(site, nil)
		s.Exports = FindExports(site, locations)
		for at, harmed := range map[string]bool{"pve2": depends, "pve3": client == "scsi0: san:a"} {
			o := s.WithNodeDown(Outage{}, "pve1", func(guest.Guest) string { return at })
			require.Equal(t, harmed, len(o.Harms) > 0, "a node serves %s on %s", client, at)
		}
	}
}

func TestARebootMustNotLoseTheLoginToAGuestsDisk(t *testing.T) {
	const lun, namespace, record = "/dev/disk/by-id/scsi-36002", "/dev/nvme1n1", "iscsi/nodes/iqn.a/192.0.2.11,3260,1/default"
	for _, c := range []struct {
		disk, file, text string
		refused          bool
	}{
		{lun, "etc/" + record, "node.startup = manual", true},
		{lun, "etc/" + record, "node.startup = automatic", false},
		{lun, "var/lib/" + record, "node.conn[0].startup = automatic", false},
		{lun, "etc/pve/storage.cfg", "iscsi: san\n\ttarget iqn.a", false},
		{lun, "etc/pve/storage.cfg", "iscsi: san\n\ttarget iqn.ab", true},
		{namespace, "etc/nvme/discovery.conf", "# --traddr=ADDRESS", true},
		{namespace, "etc/nvme/discovery.conf", "-t tcp -a 192.0.2.11", false},
		{namespace, "etc/nvme/discovery.conf", "-t tcp -a 192.0.2.110", true},
		{namespace, "etc/nvme/discovery.conf", "--traddr=198.51.100.11", false}, // a second path
		{namespace, "etc/nvme/discovery.conf", "--traddr=198.51.100.99", true},  // another subsystem
		{namespace, "etc/nvme/config.json", `{"traddr":"192.0.2.11"}`, false},
		{namespace, "etc/pve/storage.cfg", "nvmeof: san\n\tsubsysnqn nqn.a", false},
		{namespace, "etc/pve/storage.cfg", "nvmeof: san\n\tsubsysnqn nqn.ab", true},
		{"/dev/nvme0n1", "etc/nvme/discovery.conf", "", false},
	} {
		files := maps.Clone(sessionFiles)
		files["sys/class/iscsi_session/session3/targetname"] = "iqn.a"
		maps.Copy(files, map[string]string{
			"sys/class/nvme/nvme2/subsysnqn": "nqn.a",
			"sys/class/nvme/nvme3/subsysnqn": "nqn.a",
			"sys/class/nvme/nvme3/address":   "traddr=198.51.100.11,trsvcid=4420",
			"sys/class/nvme/nvme4/subsysnqn": "nqn.b",
			"sys/class/nvme/nvme4/address":   "traddr=198.51.100.99,trsvcid=4420",
		})
		files["etc/systemd/system/default.target.wants/nvmf-autoconnect.service"] = ""
		files[c.file] = c.text
		site := siteOf("scsi0: " + c.disk)
		s := New(site, nil)
		s.ManualLogins = FindManualLogins(site, locateTargets(t, files))
		for at, refused := range map[string]bool{"pve2": c.refused, "pve3": false, "": false} {
			o := s.WithLostLogins(Outage{}, "pve2", func(guest.Guest) string { return at })
			require.Equal(t, refused, len(o.Harms) > 0, "%+v on %q", c, at)
		}
	}
}
