package lab_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/storage"
)

const (
	addServer  = "pvesm add pbs pbs --server 192.0.2.9 --datastore store1 --username root@pam --password s3cret"
	backedUpVM = "net0: virtio=BC:24:11:00:00:01,bridge=vmbr0\nscsi0: local-lvm:vm-300-disk-0,size=1G\n" +
		"scsi1: local-lvm:vm-300-disk-1,backup=0,size=1G\nide2: local-lvm:vm-300-cloudinit,media=cdrom\n" +
		"smbios1: uuid=11111111-1111-1111-1111-111111111111\nvmgenid: 22222222-2222-2222-2222-222222222222\n"
	backedUpCT = "rootfs: gone:vm-301-disk-0,size=1G\nmp0: gone:vm-301-disk-1,mp=/a,backup=1,size=1G\nmp1: /srv,mp=/b\n"
)

var backupTime = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

// shows runs a line on pve1, and requires each of the words in what it prints, or with a leading ! not.
func shows(t *testing.T, l *lab.Lab, line string, words ...string) {
	t.Helper()
	o := onNode(t, l, "pve1", line)
	for _, word := range words {
		absent, not := strings.CutPrefix(word, "!")
		require.Equal(t, !not, strings.Contains(o.out+o.err, absent), "%s: %q in\n%s%s", line, word, o.out, o.err)
	}
}

func TestRestoreOfAVM(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := storageLab(t, nil)
		const restore = "pvesh create /nodes/pve1/qemu --vmid 300 --archive pbs:backup/vm/300/2026-01-02T03:04:05Z"
		b := storage.Backup{Kind: "vm", ID: 300, Time: backupTime, Config: backedUpVM, Firewall: "[RULES]\nIN DROP\n"}
		require.NoError(t, l.Storage().PutBackup("nas", "store1", b))
		shows(t, l, addServer+"; pvesm add zfspool tank --pool tank/vm; "+restore+" --storage gone", "storage 'gone' does not exist")
		shows(t, l, "qm unlock 300; qm destroy 300; qm list", "!300")
		shows(t, l, restore+" --scsi0 tank:1", "conflicts with option 'archive'")
		shows(t, l, restore, "progress 50% (read 536870912 bytes")
		shows(t, l, "qm config 300; cat /etc/pve/firewall/300.fw", "BC:24:11:00:00:01", "uuid=11111111-1111", "vmgenid", "!22222222-2222",
			"!\nscsi1", "!lock", "IN DROP")
		shows(t, l, "for d in scsi0 ide2; do pvesh create /nodes/pve1/qemu/300/move_disk --disk $d --storage tank --delete 1; done >/dev/null; "+
			"qm config 300; pvesm list local-lvm", "scsi0: tank:vm-300-disk-0", "ide2: tank:vm-300-cloudinit", "!unused", "!local-lvm:vm-300-disk-0")
		shows(t, l, "qm template 300; vzdump 300 --storage local; qm destroy 300; qm create 300 --archive local:backup/$(ls /var/lib/vz/dump); "+
			"qm config 300; cat /etc/pve/firewall/300.fw", "template: 1", "scsi0: tank:base-300-disk-0", "IN DROP")
	})
}

func TestRestoreOfAContainer(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := storageLab(t, nil)
		const restore = "pvesh create /nodes/pve1/lxc --vmid 301 --restore 1 --ostemplate nas:backup/vzdump-lxc-301-2026_01_02-03_04_05.tar.zst"
		b := storage.Backup{Kind: "ct", ID: 301, Time: backupTime, Config: backedUpCT, Size: 100 << 30}
		require.NoError(t, l.Storage().PutBackup("nas", "/export/pve", b))
		b.ID, b.Unfinished = 302, true
		require.NoError(t, l.Storage().PutBackup("nas", "/export/pve", b))
		shows(t, l, "pvesm add nfs nas --server 192.0.2.9 --export /export/pve --content backup,rootdir; pvesm list nas", "lxc-301", "!lxc-302")
		shows(t, l, restore+" --storage gone; pct list", "storage 'gone' does not exist", "!301")
		shows(t, l, restore+" --storage local-lvm; pct config 301", "rootfs: local-lvm:", "mp0: local-lvm:", "mp1: /srv", "!progress")
		shows(t, l, "pct destroy 301; "+restore+" --rootfs local-lvm:2 --mp0 nas:1,mp=/a; pct config 301", "size=2G", "mp0: nas:301/", "!mp1")
		shows(t, l, "pvesh create /nodes/pve1/lxc/301/move_volume --volume mp0 --storage local-lvm --delete 1; pct config 301", "mp0: local-lvm:")
		shows(t, l, "pct destroy 301; pvesm set local --content rootdir; "+restore+" --storage local", "No space left on device")
		shows(t, l, "pct list; pvesm list local", "!301")
	})
}

func TestBackupServerAndItsKeys(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := storageLab(t, nil)
		const (
			list    = "proxmox-backup-client snapshot list --repository 'root@pam!pve@192.0.2.9:8007:store1' --output-format json"
			content = "pvesh get /nodes/pve1/storage/pbs/content --output-format json"
			extract = "pvesh get /nodes/pve1/vzdump/extractconfig --volume pbs:backup/vm/300/2026-01-02T03:04:05Z"
			setKey  = `echo '{"data":"eA==","fingerprint":"KEY"}' >/root/key; pvesm set pbs --encryption-key /root/key; `
		)
		b := storage.Backup{Kind: "vm", ID: 300, Time: backupTime, Config: backedUpVM, Verification: "ok", Fingerprint: "aa:bb"}
		require.NoError(t, l.Storage().PutBackup("nas", "store1", b))
		require.NoError(t, l.Storage().PutBackup("nas", "store1", storage.Backup{Kind: "ct", ID: 301, Time: backupTime, Unfinished: true}))
		require.NoError(t, l.Storage().PutBackup("nas", "store1", storage.Backup{Kind: "vm", ID: 777, Time: backupTime, Namespace: "other"}))
		shows(t, l, "PBS_PASSWORD=wrong "+list, "permission check failed")
		shows(t, l, "PBS_PASSWORD=s3cret "+list, `"backup-id":"300"`, `"crypt-mode":"encrypt"`, `"fingerprint":"aa:bb"`, `"state":"ok"`, `!"777"`)
		shows(t, l, "PBS_PASSWORD=s3cret "+list+" --ns other", `"777"`, `!"300"`)
		shows(t, l, addServer+"; "+content, `"encrypted":"aa:bb"`, `"state":"ok"`, `"size":1,`, `"subtype":"lxc"`)
		shows(t, l, extract, "missing key")
		shows(t, l, strings.Replace(setKey, "KEY", "cc:dd", 1)+extract+"; vzdump 100 --storage pbs; "+content, "wrong key", `"encrypted":"cc:dd"`)
		shows(t, l, strings.Replace(setKey, "KEY", "aa:bb", 1)+extract, "#qmdump#map:scsi0:drive-scsi0:local-lvm:raw:")

		addFault(t, l, lab.Fault{Kind: "new-machine", Target: "pve1"})
		shows(t, l, "qm list; pvesm status", "!guest100", "!pbs")
		shows(t, l, addServer+"; "+content, "backup/vm/100/")
	})
}
