package forecast

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/stretchr/testify/assert"
)

func changeOf(p Path) module.Change {
	return module.Change{Host: "pve1", Action: module.Create, Intent: p}
}

func TestWhatAPathBrings(t *testing.T) {
	file := func(name string) Path { return Path{File: name} }
	api := func(name string) Path { return Path{API: name} }
	for need, paths := range map[Need]map[Path]bool{
		{Thing: traits.Bridge, Name: "lan"}: {
			file("/etc/network/interfaces"):        true,
			file("/etc//network/interfaces.d/lan"): true,
			file("/etc/networks"):                  false,
			api("/cluster/sdn/vnets/lan"):          true,
			api("/cluster/sdn/vnets/wan"):          false,
			api("/pools/lan"):                      false,
		},
		{Thing: traits.Bridge, Name: "lan", Host: "pve2"}: {
			file("/etc/network/interfaces"): false,
			file("/etc/pve/sdn/vnets.cfg"):  true,
			api("/cluster/sdn/vnets/lan"):   true,
		},
		{Thing: traits.Storage, Name: "nas"}: {
			file("/etc/pve/storage.cfg"):     true,
			file("/root/storage.txt"):        false,
			api("/storage/nas"):              true,
			api("/storage/local"):            false,
			api("/nodes/pve1/ceph/pool/nas"): true,
			api("/nodes/pve1/disks/zfs/nas"): true,
		},
		{Thing: traits.Volume, Name: "local:snippets/a.yaml"}: {
			file("/var/lib/vz/snippets/a.yaml"): true,
			file("/var/lib/vz/snippets/b.yaml"): false,
			{File: "/srv", Link: true}:          true,
		},
		{Thing: traits.Path, Name: "/srv/media"}: {
			file("/srv/media/"):           true,
			file("/srv/media/films/list"): true,
			file("/srv/media2"):           false,
			file("/srv"):                  false,
			{File: "/srv", Link: true}:    true,
		},
		{Thing: traits.Pool, Name: "a/b"}: {
			file("/etc/pve/user.cfg"): true,
			api("/pools/a%2Fb"):       true,
			api("/pools/a"):           false,
		},
		{Thing: traits.Guest, Name: "900"}: {
			file("/etc/pve/nodes/pve1/qemu-server/900.conf"): true,
			api("/nodes/pve1/qemu/100/config"):               false,
		},
		{Thing: traits.Device}: {
			file("/etc/modules"):              true,
			file("/etc/modprobe.d/vfio.conf"): true,
			file("/etc/default/grub"):         true,
			file("/etc/hosts"):                false,
		},
		{Thing: AnyMapping, Name: "gpu"}: {
			file("/etc/pve/mapping/pci.cfg"): true,
			api("/cluster/mapping/pci/gpu"):  true,
			api("/cluster/mapping/pci/nic"):  false,
		},
		{Thing: Unit}: {
			file("/etc/systemd/system/a.service"): true,
			file("/etc/fstab"):                    true,
		},
		{Thing: Account}: {
			file("/etc/group"):     true,
			file("/etc/group.old"): false,
		},
		{Thing: CPUModel}: {
			file("/etc/pve/virtual-guest/cpu-models.conf"): true,
		},
		{Thing: Rules}: {
			file("/etc/pve/firewall/cluster.fw"): true,
		},
		{Thing: Package}: {
			file("/etc/apt/preferences.d/a"): true,
		},
		{Thing: AptSources}: {
			file("/etc/apt/sources.list.d/a.list"): true,
			file("/etc/apt/apt.conf"):              false,
		},
		{Thing: AptLogin}: {
			file("/etc/apt/auth.conf.d/a.conf"): true,
		},
		{Thing: Setup}: {
			file("/etc/subuid"):       true,
			file("/root/.ssh/config"): false,
			api("/cluster/options"):   true,
		},
		{Thing: "target", Name: "ops"}: {
			api("/cluster/notifications/endpoints/smtp/ops"):    true,
			api("/cluster/notifications/endpoints/smtp/devops"): false,
		},
	} {
		paths[file("/etc/motd")], paths[api("/cluster/metrics/server/graph")], paths[Path{}] = false, false, false
		for p, want := range paths {
			earlier := Own(Files|CallsAPI, changeOf(p))
			assert.Equal(t, want, earlier.MayBring(Files|CallsAPI, "it", need) != "", "%v brings %v", p, need)
		}
	}
}

func TestARemovalBringsOnlyWhatItsFileKeptAway(t *testing.T) {
	c := changeOf(Path{File: "/etc/modprobe.d/blacklist.conf"})
	c.Action = module.Delete
	assert.True(t, Own(Files, c).Brings(Need{Thing: traits.Device}))
	assert.False(t, Own(Files, c).Brings(Need{Thing: traits.Path, Name: "/etc/modprobe.d"}))
}

func TestALineChangesDevicesOnlyInTheirFiles(t *testing.T) {
	for file, want := range map[string]bool{"/etc/modules": true, "/etc/motd": false, "": true} {
		assert.Equal(t, want, Own(Devices, changeOf(Path{File: file})).Will(Devices), file)
	}
}

func TestAFileIsActivatedByALaterUnitOnItsHost(t *testing.T) {
	file := func(name string) module.Planned { return traits.Planned("", Files, changeOf(Path{File: name})) }
	unit := func(host string) module.Planned { return traits.Planned("", Services, module.Change{Host: host}) }
	script := file("/usr/local/bin/bridges")
	for name, c := range map[string]struct {
		first, second module.Planned
		want          bool
	}{
		"afterwards":    {script, unit("pve1"), true},
		"before":        {unit("pve1"), script, false},
		"another host":  {script, unit("pve2"), false},
		"an inert file": {file("/etc/ssh/sshd_config"), unit("pve1"), false},
	} {
		_, got := Earlier{planned: []module.Planned{c.first, c.second}}.Activated()
		assert.Equal(t, c.want, got, name)
	}
}

func TestASyncJobBringsNoUserBeforeItsSchedule(t *testing.T) {
	earlier := Own(0, changeOf(Path{API: "/cluster/jobs/realm-sync/nightly"}))
	assert.False(t, earlier.Brings(Need{Thing: "user", Name: "ann@corp"}))
}
