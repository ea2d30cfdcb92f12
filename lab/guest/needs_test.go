package guest_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/pxrun/pxrun/lab/guest"
)

func TestAGuestDoesNotRunWithoutWhatItsOptionsNeed(t *testing.T) {
	inCluster(t, nines(2), func(s *site) {
		for i, tt := range []struct{ kind, config, failure string }{
			{"qemu", "cores: 4\naffinity: 3-9\nhugepages: 2\nnuma0: hostnodes=0", ""},
			{"qemu", "cores: 3\nsockets: 2", "MAX 4 vcpus allowed per VM on this node"},
			{"qemu", "affinity: 4-9", "taskset"},
			{"qemu", "hugepages: 1024", "hugepages of 1024 MB"},
			{"qemu", "numa0: hostnodes=0-1", "host NUMA node1 doesn't exist"},
			{"qemu", "net0: virtio=BC:24:11:00:00:01,bridge=vmbr0,mtu=9000", "bigger than the bridge MTU"},
			{"qemu", "hookscript: local:snippets/a.sh", "does not exist"},
			{"qemu", "rng0: /dev/hwrng", "RNG device"},
			{"qemu", "vga: virtio-gl", "virgl is not yet migratable"},
			{"lxc", "dev0: /dev/net/tun\nlxc.idmap: u 0 100000 65536\nlxc.mount.entry: /dev/x x none bind,optional", ""},
			{"lxc", "dev0: /dev/ttyUSB0", "/dev/ttyUSB0 does not exist"},
			{"lxc", "rootfs: /,shared=1\n[pve:pending]\ndev0: /dev/ttyUSB0", "/dev/ttyUSB0 does not exist"},
			{"lxc", "lxc.mount.entry = /srv/a a none bind\nlxc.mount.entry: proc proc proc rw", "Failed to mount"},
			{"lxc", "lxc.idmap: u 1000 1000 1", "newuidmap"},
		} {
			id := 100 + i
			require.NoError(t, s.hosts["pve2"].Provide(map[string]string{"/dev/dri/renderD128": ""}))
			s.put(1, guest.Spec{ID: id, Type: tt.kind, Running: true, Config: "memory: 64\n" + tt.config})
			r := s.sh(1, fmt.Sprintf(map[string]string{"qemu": "qm migrate %d pve2 --online", "lxc": "pct migrate %d pve2 --restart"}[tt.kind], id))
			require.Equal(t, tt.failure == "", r.code == 0, "%s: %+v", tt.config, r)
			require.Contains(t, r.out+r.err, tt.failure)
		}
	})
}
