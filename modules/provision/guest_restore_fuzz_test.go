package provision

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/stretchr/testify/require"
)

// inBackup is a drive of a VM whose data the backup holds.
func inBackup(drive string) string {
	slot, _, _ := strings.Cut(drive, ":")
	return drive + "\n#qmdump#map:" + slot + ":drive-" + slot + "::raw:\n"
}

var san = moreStorage("\niscsi: san\n\tcontent images")

// oddConfigs are forms that qemu-server 9.2.6 and pve-container 6.1.10 accept.
var oddConfigs = []string{
	"",
	inBackup("scsi1: /dev/disk/by-id/ata-ACME_1,size=4G"),
	inBackup("scsi1: /dev/disk/by-path/pci-0000:00:1f.2-ata-1"),
	inBackup("virtio0: file=/srv/a.qcow2,format=qcow2") + inBackup("sata5: volume=thin:vm-9-disk-0,size=1.5G"),
	inBackup("scsi30: san:0.0.1.scsi-36001,size=512"),
	inBackup("scsi0: thin:base-100-disk-0/vm-200-disk-0,size=8589935K") + "ide2: ceph:vm-200-cloudinit,media=cdrom",
	inBackup("efidisk0: /dev/zvol/tank/efi,efitype=4m") + inBackup("tpmstate0: thin:vm-200-disk-2") + "bios: ovmf",
	inBackup("ide0: thin:base-200-disk-0,size=0T") + "template: 1",
	"scsi1: /dev/sdb,backup=no\nscsi2: gone:vm-200-disk-1,backup=off\nscsi3: none\nunused0: gone:vm-200-disk-9",
	"ide0: cdrom,media=cdrom\nide1: /dev/sr0,media=cdrom\nide3: none,media=cdrom\ncdrom: local:iso/a.iso,media=cdrom",
	"ide2: gone:iso/a b.iso,media=cdrom,size=600M",
	"vmstate: thin:vm-200-state-suspend\nrunningmachine: pc-q35-9.0+pve0\nrunningcpu: kvm64,enforce\nlock: suspended",
	"usb0: spice\nusb1: 1-2.3\nusb2: host=0x10c4:0xEA60\nusb13: mapping=stick\nserial0: /dev/ttyS0\nparallel0: /dev/parport0",
	"hostpci0: 01:00;0000:02:00.1,pcie=1,romfile=a.rom\nhostpci1: mapping=gpu,mdev=nvidia-1\nvirtiofs0: dirid=x",
	"net0: e1000\nnet31: model=virtio,macaddr=BC:24:11:00:00:01,trunks=1;2-9\nvlan0: rtl8139=BC:24:11:00:00:02",
	"memory: current=512\nballoon: 0\nnuma0: cpus=0-1;3,hostnodes=0\nhugepages: any\naffinity: 0,2-3\nvcpus: 1",
	"cpu: cputype=custom-x,flags=+aes;-pcid\nmachine: type=q35,viommu=intel\narch: aarch64\nargs: -fw_cfg 'a b'",
	"boot: cdn\nbootdisk: scsi9\nstartup: 3\nstartdate: now\nhookscript: gone:snippets/a\ncicustom: user=gone:snippets/u",
	"#100%25 %C3%A4%\ndescription: a%0Ab\ntags: a,b c;d\nipconfig0: ip=dhcp,ip6=auto\nsshkeys: a%20b\n[special:cloudinit]",
	"rootfs: volume=thin:vm-200-disk-0,size=1G\nmp0: /srv,mp=/srv\nmp1: /dev/sdb1,mp=/b,backup=1\nmp255: ceph:vm-200-disk-1,mp=/c,size=1G",
	"rootfs: /srv/root",
	"rootfs: thin:subvol-200-disk-0,size=0T\ndev0: /dev/net/tun,mode=0666\nfeatures: mount=nfs;cifs\nenv: A=b\x00C=d",
	"rootfs: thin:vm-200-disk-0,size=1G\nlxc.idmap = u 0 100000 1\nlxc.idmap: g 0 1 1\nlxc.mount.entry: /dev/dri dev/dri none bind",
	"rootfs: thin:vm-200-disk-0,size=1G\nnet0: name=eth0,ip=manual\n[pve:pending]\ndelete: net0\n[vzdump]\nsnaptime: 1",
}

// planConfig plans the recovery of a guest with a config.
func planConfig(t *testing.T, text string, more ...canned.Fact) error {
	t.Helper()
	subtype := `"subtype":"qemu"`
	if strings.Contains(text, "rootfs:") {
		subtype = `"subtype":"lxc"`
	}
	answer, err := json.Marshal(text + "\n")
	require.NoError(t, err)
	c := canned.New(t, canned.Says(``, ""), idle, san, stored("pbs", backupEntry(200, 1, subtype)),
		canned.Says(`extractconfig`, string(answer)), canned.All(more...))
	m := recoveryModule()
	_, err = m.Plan(t.Context(), c.Target, testkit.Args(t, m, `step = "restore"`))
	return err
}

func TestOddConfigsAreRestored(t *testing.T) {
	for _, text := range oddConfigs {
		t.Run("", func(t *testing.T) { require.NoError(t, planConfig(t, text), text) })
	}
}

func FuzzConfigInABackup(f *testing.F) {
	for i, text := range oddConfigs {
		f.Add(text, oddConfigs[(i+1)%len(oddConfigs)], i%2 == 0)
	}
	f.Fuzz(func(t *testing.T, some, more string, declared bool) {
		var task canned.Fact
		if declared {
			task = declaredWeb("memory = 768")
		}
		_ = planConfig(t, "name: web\nonboot: 1\n"+some+"\n"+more, task) // it may refuse, but not crash
	})
}

func TestHowAPassedDiskComesBack(t *testing.T) {
	const byID = "/dev/disk/by-id/ata-ACME_1"
	passed := func(device string, more ...string) canned.Fact {
		return archived(200, append(more, "name: web", inBackup("scsi1: "+device+",size=4G"))...)
	}
	declared := func(device string) canned.Fact {
		return canned.All(passed(device), declaredWeb(`disk "scsi1" { volume = "`+device+`" }`))
	}
	canned.Table{
		"beside its other disks": {
			Given: passed(byID, archivedDisk("ceph", "1G")), Plans: "5 GiB on ceph", Warns: "scsi1 is restored from the backup to a volume on ceph",
		},
		"alone":        {Given: passed(byID), Plans: "4 GiB on thin"},
		"redirected":   {Args: `storages = { "*" = "thick" }`, Given: passed(byID), Plans: "4 GiB on thick"},
		"a LUN":        {Given: passed("san:0.0.1.scsi-36001"), Plans: "4 GiB on thin"},
		"as declared":  {Given: declared(byID), Plans: byID, Warns: "is restored as an unused volume"},
		"it is gone":   {Given: canned.All(declared(byID), canned.Fails(`test -e`, "")), Warns: "pve1 does not have the device"},
		"a vague name": {Given: declared("/dev/sdb"), Warns: "may now refer to a different disk"},
		"after an attack": {
			Args: `restore_before = "2026-03-01"`, Given: declared(byID), Warns: "is newer than the restore point",
		},
	}.Run(t, recoveryModule(), `step = "restore"`, canned.Says(``, ""), idle, backedUp, san)
}
