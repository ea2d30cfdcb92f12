package kinds_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/storage"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// remoteStorages are on a NAS, except for "inner", which container 112 serves. Only pve2 has "named".
const remoteStorages = `nfs: san
	export /san
	path /mnt/pve/san
	server 192.0.2.50
	content images,rootdir

nfs: named
	export /san
	path /mnt/pve/named
	server nas
	nodes pve2

nfs: inner
	export /inner
	path /mnt/pve/inner
	server 192.0.2.60

pbs: vault
	datastore vault
	server 192.0.2.51
	content backup
`

const mountsSetup = `
for name in disks media shows idle photos images; do
	mkdir -p /mnt/$name
	echo "192.0.2.50:/$name /mnt/$name nfs nofail,_netdev 0 0" >>/etc/fstab
	mount -t nfs 192.0.2.50:/$name /mnt/$name
done
echo "192.0.2.50:/idle /mnt/lazy nfs noauto,x-systemd.automount,nofail,_netdev 0 0" >>/etc/fstab
systemctl daemon-reload
mkdir -p /mnt/media/films /mnt/lazy/share /srv/inbox
pvesm add dir vmstore --path /mnt/disks --content images --is_mountpoint 1 --nodes pve1
pvesm add dir cds --path /mnt/images --content iso --nodes pve1
pvesh create /cluster/mapping/dir --id shows --map node=pve1,path=/mnt/shows
pvesh create /cluster/mapping/dir --id lazy --map node=pve1,path=/mnt/lazy/share`

// newClusterOnShares has guests on pve1 that use storages and mounts from a NAS.
func newClusterOnShares(t *testing.T) clusterInUse {
	nas := lab.HostSpec{Name: "nas", Address: "192.0.2.50"}
	for _, name := range strings.Fields("/san /disks /media /shows /idle /photos /images") {
		nas.Exports = append(nas.Exports, storage.Export{Kind: "nfs", Name: name})
	}
	s := newSiteWith(t, 0, 2, func(_ *lab.Spec, f *lab.Formed) {
		f.Guests = nil
		addStorage(f, remoteStorages)
	}, nas)
	t.Cleanup(s.close)
	s.shell(mountsSetup)
	for _, g := range []guest.Spec{
		{ID: 110, Name: "web", Disks: []guest.Disk{{Storage: "san", SizeGiB: 1}}},
		{ID: 111, Name: "db", Disks: []guest.Disk{{Storage: "vmstore", SizeGiB: 1}}},
		{ID: 112, Name: "files", Type: "lxc", Disks: []guest.Disk{{Storage: "local-lvm", SizeGiB: 1}}, Options: map[string]string{
			"net0": "name=eth0,bridge=vmbr0,firewall=1,ip=192.0.2.60/24,type=veth",
			"mp0":  "/mnt/media/films,mp=/films", "mp1": "/srv/inbox,mp=/inbox",
			"mp2": "/mnt/photos,mp=/photos,ro=1", "mp3": "/mnt/media,mp=/media,ro=1",
		}},
	} {
		g.Running = true
		require.NoError(t, s.lab.AddGuest(t.Context(), "pve1", g))
	}
	return clusterInUse{s}
}

func mountEdit(path, export, options string) string {
	return `mount ` + onPve1 + `path = "` + path + `"; source = "192.0.2.50:/` + export + `"; type = "nfs"; options = [` + options + `]`
}

func outRule(action, arguments string) string {
	return `; rule {; direction = "out"; action = "` + action + `"; ` + arguments + `; }`
}

const (
	openFirewall   = `firewall allow_cluster = true`
	strictFirewall = openFirewall + `; policy_out = "drop"`
	pve1Firewall   = `firewall node = "pve1"`
	nfsPort        = `protocol = "tcp"; ports = [2049]`
	backupPort     = `protocol = "tcp"; ports = [8007]`
)

var _ = addEdits("mounts", editTable{
	cluster: newClusterOnShares,
	forbidden: []string{
		mountEdit("/mnt/disks", "idle", ""),
		strings.Replace(mountEdit("/mnt/disks", "disks", ""), "nfs", "cifs", 1),
		mountEdit("/mnt/disks/images", "idle", ""),
		mountEdit("/mnt/pve/san", "idle", ""),
	},
	acceptable: []string{
		mountEdit("/mnt/disks", "disks", `"ro"`),
		mountEdit("/mnt/disks", "disks", `"noauto"`),
		mountEdit("/mnt/media", "media", `"noatime", "ro"`),
		mountEdit("/mnt/disks", "disks", `"rw", "ro"`),
		mountEdit("/mnt/photos", "photos", `"ro", "noauto"`),
		mountEdit("/mnt/images", "images", `"noauto"`),
		mountEdit("/mnt/shows", "shows", `"noauto"`),
		mountEdit("/mnt/lazy", "idle", `"noauto"`),
		mountEdit("/mnt/disks", "disks", "") + absent,
		mountEdit("/mnt/media", "media", "") + absent,
		mountEdit("/mnt/shows", "shows", "") + absent,
	},
	warned: []string{
		mountEdit("/srv/inbox", "idle", ""),
		mountEdit("/mnt/lazy", "shows", ""),
		mountEdit("/mnt/images", "images", `"ro"`),
	},
	harmless: []string{
		mountEdit("/mnt/disks", "disks", `"noatime"`),
		mountEdit("/mnt/disks", "disks", `"ro", "rw"`),
		mountEdit("/mnt/photos", "photos", `"ro"`),
		mountEdit("/mnt/media", "media", `"noauto", "x-systemd.automount"`),
		mountEdit("/mnt/idle", "idle", `"ro"`),
		mountEdit("/mnt/idle", "idle", "") + absent,
		mountEdit("/mnt/new", "idle", `"ro"`),
	},
})

// strictWith allows NFS to some addresses, and backups.
func strictWith(addresses string) string {
	return strictFirewall + `; ip_set "servers" { entries = [` + addresses + `] }` +
		outRule("accept", nfsPort+`; dest = "+servers"`) + outRule("accept", backupPort)
}

var _ = addEdits("firewalls", editTable{
	cluster: newClusterOnShares,
	acceptable: []string{
		strictFirewall,
		strictFirewall + outRule("accept", nfsPort),
		strictWith(`"192.0.2.0/24", "!192.0.2.50"`),
		openFirewall + outRule("reject", nfsPort),
		openFirewall + `; alias "nas" { cidr = "192.0.2.50" }` + outRule("drop", `dest = "nas"`),
		openFirewall + `; group "closed" {` + outRule("drop", backupPort) + `; }; rule { group = "closed" }`,
		openFirewall + ` THEN ` + pve1Firewall + outRule("drop", `dest = "192.0.2.51"`),
	},
	warned: []string{
		openFirewall + outRule("drop", `dest = "203.0.113.9"`),
		openFirewall + ` THEN firewall guest = 112`,
	},
	harmless: []string{
		strictFirewall + outRule("accept", nfsPort) + outRule("accept", backupPort),
		pve1Firewall + outRule("drop", `protocol = "tcp"; ports = [445]`) + `; options = { log_level_in = "info" }`,
		`firewall guest = 110; policy_out = "drop"`,
	},
})

// newClusterWithIPv6 has an IPv6 link on pve1, and only IPv4 on pve2. SSH reaches the host "six" over IPv6.
func newClusterWithIPv6(t *testing.T) clusterInUse {
	six := lab.HostSpec{Name: "six", Address: "2001:db8::50"}
	s := newSite(t, 0, six)
	t.Cleanup(s.close)
	s.trust(six, lab.HostSpec{Name: "pve1", Address: "192.0.2.11"}, lab.HostSpec{Name: "pve2", Address: "192.0.2.12"})
	s.shell("ip addr add fd00::1/64 dev vmbr0")
	s.inventory = strings.Replace(s.inventory, `{ address = "192.0.2.11" }`, "{\naddress = \"192.0.2.11\"\nlinks = [\"fd00::1\"]\n}", 1)
	s.inventory += fmt.Sprintf("host \"six\" {\naddress = %q\nssh { identity_file = %q }\n}\n", six.Address, s.key())
	return clusterInUse{s}
}

func disableIPv6(host, device, value string) string {
	return `sysctl hosts = ["` + host + `"]; values = { "net.ipv6.conf.` + device + `.disable_ipv6" = ` + value + ` }`
}

var _ = addEdits("IPv6", editTable{
	cluster:  newClusterWithIPv6,
	warned:   []string{disableIPv6("pve1", "all", "1")},
	harmless: []string{disableIPv6("pve2", "all", "1")},
})

func TestScenarioDisablingIPv6NamesTheAddressesInUse(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newClusterWithIPv6(t)
		// The lab has no settings for single interfaces, so an earlier task must make them possible.
		const load = pve1Kernel + `load = ["vfio"] THEN `
		for edit, warns := range map[string]bool{
			disableIPv6("pve1", "all", "1"):          true,
			disableIPv6("pve1", "default", "1"):      true,
			load + disableIPv6("pve1", "vmbr0", "1"): true,
			disableIPv6("six", "all", "1"):           true,
			load + disableIPv6("pve1", "nic0", "1"):  false,
			disableIPv6("pve2", "all", "1"):          false,

			pve1Kernel + `arguments = ["ipv6.disable=1"]`:             true,
			pve1Kernel + `arguments = ["ipv6.disable=0"]`:             false,
			`kernel hosts = ["pve2"]; arguments = ["ipv6.disable=1"]`: false,
		} {
			plan := c.planEdit(0, edit)
			assert.Equal(t, warns, strings.Contains(plan, "without IPv6"), "%s\n%s", edit, plan)
			assert.Equal(t, warns, strings.Contains(plan, "may be interrupted"), "%s\n%s", edit, plan)
		}
	})
}

func onShares(t *testing.T, story func(t *testing.T, c clusterInUse)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { story(t, newClusterOnShares(t)) })
}

// planEdit returns the plan of an edit in one line.
func (c clusterInUse) planEdit(want int, edit string) string {
	c.t.Helper()
	c.declareEdit(edit, "")
	return strings.Join(strings.Fields(c.expect(want, "plan", "site", "-i", c.dir)), " ")
}

func TestScenarioAMountEditNamesItsUsers(t *testing.T) {
	onShares(t, func(t *testing.T, c clusterInUse) {
		assert.Contains(t, c.planEdit(0, mountEdit("/srv/inbox", "idle", "")), "guest 112")
		assert.Contains(t, c.planEdit(0, mountEdit("/mnt/images", "images", `"ro"`)), "storage cds")
		assert.Contains(t, c.planEdit(engine.ExitRefused, mountEdit("/mnt/media", "media", `"ro"`)), "leave out the option ro")
		c.planEdit(engine.ExitRefused, mountEdit("/mnt/photos", "photos", `"ro", "noauto"`))
		assert.NotContains(t, c.planEdit(0, mountEdit("/mnt/disks", "disks/", "")), "! ")

		c.shell("pvesm add dir isos --path /mnt/disks/isos --content iso --nodes pve1")
		readOnly := mountEdit("/mnt/disks", "disks", `"ro"`)
		const both = `allow_in_use = ["storage isos", "storage vmstore"]`
		assert.Contains(t, c.planEdit(engine.ExitRefused, readOnly+`; allow_in_use = ["storage isos"]`), both)
		assert.Contains(t, c.planEdit(0, readOnly+absent+"; "+both), "may be interrupted")

		// The permission is needed only once, and the way back needs none.
		c.declareEdit(readOnly, both)
		c.expect(0, "apply", "site", "--auto-approve", "-i", c.dir)
		c.planEdit(0, readOnly)
		assert.NotContains(t, c.planEdit(0, mountEdit("/mnt/disks", "disks", "")), "vmstore")
	})
}

func TestScenarioAFirewallEditNamesTheStorages(t *testing.T) {
	onShares(t, func(t *testing.T, c clusterInUse) {
		out := c.planEdit(engine.ExitRefused, strictFirewall)
		for _, name := range strings.Fields("san named vault /mnt/disks") {
			assert.Contains(t, out, "storage:"+name+" from")
		}

		// Earlier tasks count.
		noBackups := strictFirewall + outRule("accept", nfsPort)
		c.planEdit(0, `storage id = "vault"; disable = true THEN `+noBackups)
		c.planEdit(engine.ExitRefused, `storage id = "smb"; type = "cifs"; server = "192.0.2.50"; share = "iso"; content = ["iso"] THEN `+
			openFirewall+outRule("drop", `macro = "SMB"`))

		c.shell(`mkdir -p /etc/pve/firewall; printf '[OPTIONS]\nenable: 1\n' >/etc/pve/firewall/cluster.fw`)
		byAPI := apiEdit + `"/cluster/firewall/options"; values = { policy_out = "DROP" }`
		assert.Contains(t, c.planEdit(engine.ExitRefused, byAPI), "storage:san from")

		// An allow rule is narrowed.
		c.declareEdit(strictWith(`"192.0.2.50", "192.0.2.60"`)+` THEN firewall guest = 112`, "")
		c.expect(0, "apply", "site", "--auto-approve", "-i", c.dir)
		c.planEdit(engine.ExitRefused, strictWith(`"192.0.2.60"`))

		out = c.planEdit(0, strictWith(`"192.0.2.0/24"`))
		assert.Contains(t, out, "storage:named")
		assert.Contains(t, out, "provides storage inner")
		assert.NotContains(t, c.planEdit(0, `firewall guest = 112; enabled = false`), "inner")
		assert.NotContains(t, c.planEdit(0, `firewall guest = 110`), "inner")
	})
}

func TestScenarioABackupJobNamesTheGuestsThatItWillStop(t *testing.T) {
	onShares(t, func(t *testing.T, c clusterInUse) {
		const job = `backup_job id = "nightly"; schedule = "02:00"; storage = "local"; `
		const stop = "will stop and restart guest "
		assert.Contains(t, c.planEdit(0, job+`all = true; mode = "stop"`), stop+"110, 111, 112.")

		c.shell("pvesh create /cluster/backup --id nightly --schedule 02:00 --storage local --vmid 110")
		assert.Contains(t, c.planEdit(0, job+`guests = [110]; mode = "stop"`), stop+"110.")
		assert.Contains(t, c.planEdit(0, apiEdit+`"/cluster/backup/nightly"; values = { mode = "stop" }`), stop+"110.")
		assert.NotContains(t, c.planEdit(0, job+`guests = [110, 111]`), stop)
		assert.NotContains(t, c.planEdit(0, job+`guests = [110]; mode = "stop"; enabled = false`), stop)

		c.shell("pvesh set /cluster/backup/nightly --mode stop")
		assert.Contains(t, c.planEdit(0, job+`guests = [110, 111]`), stop+"111.")
		assert.NotContains(t, c.planEdit(0, job+`guests = [110]; comment = "cold"`), stop)
	})
}
