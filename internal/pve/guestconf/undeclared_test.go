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
		"nameserver: 192.0.2.1":        "nameserver (192.0.2.1)",
		"ipconfig0: ip=dhcp":           "ipconfig0 (ip=dhcp)",
		"sata1: local:vm-100-disk-1":   "sata1 (local:vm-100-disk-1)",
		"unused0: local:vm-100-disk-1": "",
	} {
		found := guestconf.Undeclared(parse(vm, have), wanted(t, vm, `nic "net0" {}|disk "scsi0" {}`))
		assert.Equal(t, want, strings.Join(found, "; "), have)
	}
}
