package kinds_test

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/stretchr/testify/assert"
)

func TestOnlyATaskThatCanBringWhatIsMissingLetsThePlanPass(t *testing.T) {
	t.Parallel()
	const (
		vm     = `vm id = 250; node = "pve1"; `
		bridge = vm + `nic "net0" { bridge = "vmbr9" }`
		pool   = `api_object path = "/pools/lost"; key = "poolid"`
		folder = `file path = "/srv/lost"; state = "directory"`
	)
	file := func(path string) string { return `file content = "# a"; parents = true; path = "` + path + `"` }
	unrelated := []string{
		file("/root/storage.txt"),
		`file path = "/srv/other"; state = "directory"`,
		`line path = "/etc/motd"; line = "a"; create = true`,
		`api_object path = "/pools/other"; key = "poolid"`,
	}
	cases := []struct{ task, refusal, bringer string }{
		{bridge, "there is no bridge vmbr9", file("/etc/network/interfaces.d/lost")},
		{vm + `pool = "lost"`, "there is no pool lost", pool},
		{vm + `clone = 999`, "there is no guest 999", ""},
		{vm + `disk "scsi0" {; storage = "lost"; size = "1G"; }`, "there is no storage lost", ""},
		{vm + `options = { usb0 = "mapping=lost" }`, "the mapping usb/lost", file("/etc/pve/mapping/usb.cfg")},
		{vm + `options = { serial0 = "/dev/ttyS9" }`, "/dev/ttyS9", ""},
		{vm + `options = { hostpci0 = "0000:99:00.0" }`, "0000:99:00.0", ""},
		{`move_disk guest = 999; disk = "scsi0"; storage = "local"`, "999", ""},
		{`file path = "/srv/lost/a"; content = "a"`, "the directory /srv/lost does not exist", folder},
		{
			`container id = 250; node = "pve1"; image = "local:vztmpl/lost.tar.zst"; ` +
				`rootfs {; storage = "local-lvm"; size = "1G"; }`,
			"there is no local:vztmpl/lost", file("/var/lib/vz/template/cache/lost.tar.zst"),
		},
		{`mapping_dir map {; node = "pve1"; path = "/srv/lost"; }`, "there is no directory /srv/lost", folder},
		{`user id = "ann@pve"; groups = ["lost"]`, "there is no group lost", ""},
		{`backup_job schedule = "1:00"; storage = "lost"; all = true`, "lost", ""},
		{`ha_resource resources = ["vm:999"]`, "999", ""},
		{`zfs_dataset name = "lost/data"`, "pool lost", ""},
	}
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, 0)
		defer s.close()
		s.shell("mkdir -p /sys/bus/pci/devices") // without it, nothing is known of PCI devices
		for _, c := range cases {
			code, out := s.planOf(terse(append(slices.Clone(unrelated), c.task)...))
			assert.Equal(t, engine.ExitRefused, code, out)
			assert.Contains(t, out, c.refusal)
			if c.bringer != "" {
				code, out = s.planOf(terse(c.bringer, c.task))
				assert.Zero(t, code, out)
			}
		}
	})
}
