package guestconf_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/stretchr/testify/assert"
)

func TestUndeclaredDevices(t *testing.T) {
	const card, disk = "net0: virtio=BC:24:11:00:00:01,bridge=vmbr0", "scsi0: local:vm-100-disk-0,size=1G"
	for have, want := range map[string]string{
		card + ",firewall=0":           "",
		card + ",tag=5,link_down=1":    "link_down=1 on net0; tag=5 on net0",
		disk + ",discard=on":           "",
		disk + ",backup=0":             "backup=0 on scsi0",
		"hostpci0: 0000:01:00.0":       "hostpci0 (0000:01:00.0)",
		"args: -netdev user":           "args",
		"nameserver: 192.0.2.1":        "nameserver (192.0.2.1)",
		"ipconfig0: ip=dhcp":           "ipconfig0 (ip=dhcp)",
		"sata1: local:vm-100-disk-1":   "sata1 (local:vm-100-disk-1)",
		"unused0: local:vm-100-disk-1": "",
	} {
		found := guestconf.Undeclared(parse(vm, have), wanted(t, vm, `nic "net0" {}|disk "scsi0" {}`))
		assert.Equal(t, want, strings.Join(found, "; "), have)
	}
}

func TestUnknownVolumes(t *testing.T) {
	known := map[string]string{"scsi0": "vm-1-disk-0.raw", "unused0": "vm-1-disk-9"}
	for have, want := range map[string]string{
		"scsi0: a:1/vm-1-disk-0.raw,size=1G": "",
		"scsi0: a:1/vm-1-disk-0.qcow2":       "scsi0 (a:1/vm-1-disk-0.qcow2), where known_volumes has vm-1-disk-0.raw",
		"unused0: a:vm-1-disk-9":             "",
		"unused1: a:vm-1-disk-8":             "unused1 (a:vm-1-disk-8)",
		"efidisk0: a:vm-1-disk-2,size=4M":    "efidisk0 (a:vm-1-disk-2)",
		"ide2: a:iso/b.iso,media=cdrom":      "",
	} {
		assert.Equal(t, want, strings.Join(guestconf.UnknownVolumes(parse(vm, have), known), "; "), have)
	}
}

func TestUndeclaredRawKeys(t *testing.T) {
	have := parse(ct, "lxc.mount.entry: /a a none bind\nlxc.cap.drop: mknod\nlxc.environment: KEY=secret")
	found := guestconf.Undeclared(have, wanted(t, ct, `lxc = { "cap.drop" = "mknod" }`))
	assert.Equal(t, []string{"lxc.mount.entry (/a a none bind)"}, found)
}
