package kinds_test

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/disk"
	"github.com/pxrun/pxrun/lab/hardware"
	"github.com/pxrun/pxrun/lab/storage"
)

// clicker builds a cluster with Proxmox VE's own commands, as its admins would over the years.
type clicker struct {
	*site
	*drawer
	nodes, storages, bridges, pools []string
	guests                          []clickedGuest
	// everything takes each chance, so that one draw meets all kinds of things.
	everything bool
	// mayDiffer are the things, or "THING: FIELD", that neither a site nor a backup can bring back.
	mayDiffer      []string
	history        strings.Builder
	declaresGuests bool
}

type clickedGuest struct {
	id                  int
	kind, node, storage string
	saved, tied         bool // it gets a backup; it needs a device of its node
	unsavedDiskSurvives bool
}

func (g clickedGuest) String() string { return fmt.Sprint(g.kind, " ", g.id) }
func (g clickedGuest) sid() string    { return fmt.Sprint(g.kind, ":", g.id) }
func (g clickedGuest) tool() string   { return map[string]string{"vm": "qm", "ct": "pct"}[g.kind] }

func newClicker(s *site, seed uint64) *clicker {
	c := &clicker{
		declaresGuests: seed%2 == 0,
		site:           s, drawer: &drawer{Rand: rand.New(rand.NewPCG(seed, 0))}, everything: seed == 1,
		nodes: []string{"pve1", "pve2", "pve3"}, storages: []string{"local-lvm", "nas"}, bridges: []string{"vmbr0"},
	}
	if !c.everything && c.oneIn(3) {
		c.nodes = c.nodes[:1+c.IntN(2)]
	}
	return c
}

func (c *clicker) maybe() bool { return c.everything || c.oneIn(2) }

func (c *clicker) on(node, format string, args ...any) {
	c.t.Helper()
	script := fmt.Sprintf(format, args...)
	fmt.Fprintf(&c.history, "%s# %s\n", node, script)
	c.shellOn(node, script)
}

// perhaps runs a script on some draws. lost is what of it cannot come back.
func (c *clicker) perhaps(script string, lost ...string) {
	c.t.Helper()
	if c.maybe() {
		c.on("pve1", "%s", script)
		c.mayDiffer = append(c.mayDiffer, lost...)
	}
}

// machines are fresh nodes with spare NICs and disks, and a server. The last node has a USB stick.
func (c *clicker) machines() (hosts []lab.HostSpec) {
	cabled := func(name, network string) hardware.NIC {
		return hardware.NIC{Name: name, Networks: map[int][]netip.Prefix{0: {netip.MustParsePrefix(network)}}}
	}
	for i, name := range c.nodes {
		h := lab.HostSpec{Name: name, Address: fmt.Sprint("192.0.2.", 11+i), PVE: "9.1.8"}
		h.NICs = []hardware.NIC{
			cabled("eno1", "10.0.1.0/24"), cabled("eno2", "10.0.3.0/24"), cabled("eno3", "10.0.3.0/24"), {Name: "eno4"},
		}
		for _, letter := range "bcde" {
			h.Disks = append(h.Disks, disk.Spec{Device: "sd" + string(letter), ID: fmt.Sprintf("ata-SSD_%c%d", letter, i)})
		}
		hosts = append(hosts, h)
	}
	const stick = "/sys/bus/usb/devices/1-2/"
	hosts[len(hosts)-1].Files = map[string]string{stick + "idVendor": "0529\n", stick + "idProduct": "0001\n"}
	return append(hosts, lab.HostSpec{Name: "pbs", Address: "192.0.2.22", Exports: []storage.Export{
		{Kind: "pbs", Name: "office"}, {Kind: "nfs", Name: "/srv/nas", Files: "template/cache/debian.tar.zst\n"},
	}})
}

func (c *clicker) click() {
	c.form()
	c.addStorages()
	if len(c.nodes) == 3 && c.maybe() {
		c.addCeph()
	}
	c.addPeople()
	c.addSettings()
	for i := range 5 + c.IntN(2) {
		c.addGuest(100 + i)
	}
	c.addJobs()
	c.backUpAndGoOn()
	if len(c.nodes) == 3 && c.maybe() {
		c.addHA()
	}
}

// addInterface gives each node a stanza, in which HOST is the end of its address.
func (c *clicker) addInterface(name, method string, options ...string) {
	for i, node := range c.nodes {
		lines := strings.ReplaceAll(strings.Join(options, `\n\t`), "HOST", fmt.Sprint(11+i))
		c.on(node, `sed -i '/^iface %s inet manual/d' /etc/network/interfaces
			printf '\nauto %[1]s\niface %[1]s inet %s\n\t%s\n' >>/etc/network/interfaces; ifreload -a`, name, method, lines)
	}
}

func (c *clicker) form() {
	links := "--link0 192.0.2.HOST"
	if c.maybe() {
		c.addInterface("eno1", "static", "address 10.0.1.HOST/24")
		links = c.pick([]string{"--link0 10.0.1.HOST", "--link0 10.0.1.HOST --link1 192.0.2.HOST"})
	}
	if c.maybe() {
		c.addInterface("vmbr1", "manual", "bridge-ports eno4", "bridge-stp off", "bridge-fd 0", "bridge-vlan-aware yes",
			"bridge-vids 2-4094")
		c.bridges = append(c.bridges, "vmbr1,tag=20")
	}
	if len(c.nodes) > 1 {
		c.on("pve1", "pvecm create office %s; sleep 10", strings.ReplaceAll(links, "HOST", "11"))
	}
	for i, node := range c.nodes[1:] {
		c.shell("printf '" + c.shellOn(node, "cat /root/.ssh/id_rsa.pub") + "' >>/root/.ssh/authorized_keys")
		c.shellOn(node, "printf '192.0.2.11 "+c.shell("cat /etc/ssh/ssh_host_ed25519_key.pub")+"' >>/root/.ssh/known_hosts")
		c.on(node, "pvecm add 192.0.2.11 --use_ssh %s; sleep 10", strings.ReplaceAll(links, "HOST", fmt.Sprint(12+i)))
	}
}

func (c *clicker) addStorages() {
	c.on("pve1", `pvesm add nfs nas --server 192.0.2.22 --export /srv/nas --content images,rootdir,vztmpl,iso
		pvesm add pbs pbs --server 192.0.2.22 --datastore office --username office@pbs --password s3cret-of-pbs`)
	c.perhaps("pvesm set pbs --prune-backups keep-daily=7,keep-weekly=4")
	c.perhaps("pvesm set pbs --encryption-key autogen")
	c.perhaps("pvesm set local --content iso,vztmpl,snippets")
	c.perhaps("pvesm add nfs oldnas --server 192.0.2.99 --export /gone --content backup --disable 1")
	c.perhaps("mkdir -p /var/lib/vz/template/iso; echo >/var/lib/vz/template/iso/old.iso\n"+
		"qm create 903 --name setup --memory 64 --ide2 local:iso/old.iso,media=cdrom; vzdump 903 --storage pbs",
		"storage local on pve1: old.iso", "vm 903: ide2")
	for _, pool := range [][3]string{
		{"tank", "zfs --raidlevel mirror --devices /dev/sdc,/dev/sdd", "zfspool tank --pool tank --sparse 1"},
		{"thin", "lvmthin --device /dev/sde", "lvmthin thin --vgname thin --thinpool thin"},
	} {
		if c.maybe() {
			for _, node := range c.nodes {
				c.on(node, "pvesh create /nodes/%s/disks/%s --name %s", node, pool[1], pool[0])
			}
			c.on("pve1", "pvesm add %s --content images,rootdir", pool[2])
			c.storages = append(c.storages, pool[0])
		}
	}
	if slices.Contains(c.storages, "tank") {
		c.perhaps(`zfs create -o compression=zstd tank/files
			pvesm add dir files --path /tank/files --is_mountpoint 1 --nodes pve1 --content iso`)
		c.perhaps("zfs create tank/slow; pvesm add zfspool slow --pool tank/slow --nodes pve1")
	}
}

func (c *clicker) addCeph() {
	c.addInterface("bond0", "static", "address 10.0.3.HOST/24", "bond-slaves eno2 eno3", "bond-mode active-backup")
	for _, node := range c.nodes {
		c.on(node, `rm /etc/apt/sources.list.d/pve-enterprise.sources
			printf 'y\ny\n' | pveceph install --repository no-subscription`)
	}
	c.on("pve1", "pveceph init --network 10.0.3.0/24")
	class := c.pick([]string{"ssd", "nvme"})
	for _, node := range c.nodes {
		c.on(node, "pveceph mon create; sleep 10; pveceph osd create /dev/sdb --crush-device-class %s; sleep 10", class)
	}
	c.on("pve1", "pveceph pool create vm --pg_num 32 --add_storages 1")
	c.perhaps("pveceph pool create cold --pg_num 16 --erasure-coding k=2,m=1; ceph osd pool ls | grep cold-data")
	c.perhaps("ceph osd crush rule create-replicated fast default host " + class +
		"; pveceph pool set vm --crush_rule fast")
	c.perhaps("pveceph mds create; sleep 10; pveceph fs create --pg_num 32 --add-storage 1; ceph fs ls | grep cephfs",
		"CephFS cephfs: its files")
	c.storages = append(c.storages, "vm")
}

func (c *clicker) addPeople() {
	c.on("pve1", `pveum group add ops --comment 'Night: shift'; pveum role add Helpdesk --privs VM.Console,VM.PowerMgmt
		pveum user add ann@pve --groups ops --email ann@example.com; pveum acl modify / --groups ops --roles PVEAuditor`)
	c.perhaps("pveum user add bob@pve --password long-enough --firstname Bob", "user bob@pve: its password")
	c.perhaps("pveum user add intern@pve --expire 86400; pveum acl modify /vms --users intern@pve --roles Helpdesk")
	c.perhaps("pveum user add left@pam --enable 0 --groups ops")
	c.perhaps("pveum user token add ann@pve old --expire 90000 --privsep 0", "token ann@pve!old: its secret")
	c.perhaps("pveum user token add root@pam ci; pveum acl modify /storage/nas --tokens 'root@pam!ci' --roles PVEAdmin",
		"token root@pam!ci: its secret")
	c.perhaps("pveum user modify root@pam --comment Emergencies", "user root@pam: comment")
	c.perhaps(`pvesh create /access/domains --realm corp --type ldap --server1 192.0.2.30 --base_dn dc=a --user_attr uid
		pveum user add eve@corp`)
	if c.maybe() {
		c.on("pve1", `pveum pool add prod --comment Money; pveum pool add prod/db; pveum pool add prod/empty
			pveum pool modify prod --storage nas; pveum acl modify /pool/prod/db --users ann@pve --roles Helpdesk`)
		c.pools = []string{"prod", "prod/db"}
	}
}

func (c *clicker) addSettings() {
	c.perhaps("pvesh set /cluster/options --keyboard de --max_workers 6 --ha shutdown_policy=migrate")
	c.perhaps("pvesh set /cluster/options --migration type=secure,network=192.0.2.0/24 --description 'Ask Ann'")
	c.perhaps("pvesh set /nodes/pve1/config --description 'Rack 3' --startall-onboot-delay 5")
	c.perhaps("pvesh set /nodes/pve1/time --timezone Europe/Berlin")
	c.perhaps("pvesh create /cluster/metrics/server/graph --type graphite --server 192.0.2.31 --port 2003")
	c.perhaps(`pvesh create /cluster/notifications/endpoints/sendmail --name ops --mailto-user ann@pve
		pvesh create /cluster/notifications/matchers --name failures --match-severity error --target ops`)
	c.perhaps("pvesh create /cluster/sdn/zones --zone test --type simple", "SDN zone test")
	c.perhaps(`mkdir -p /etc/pve/firewall
		printf '[OPTIONS]\n\nenable: 1\n\n[RULES]\n\nIN Ceph(ACCEPT)\nIN SSH(ACCEPT)\n\n' >/etc/pve/firewall/cluster.fw`)
	c.on("pve1", "pvesh create /cluster/mapping/usb --id dongle --map node=%s,id=0529:0001", c.nodes[len(c.nodes)-1])
}

// addGuest makes 100 a guest with a device, 101 a container, and 104 one that may have no backup.
func (c *clicker) addGuest(id int) {
	g := clickedGuest{id: id, kind: "vm", node: c.pick(c.nodes), storage: c.pick(c.storages)}
	g.saved, g.tied = id != 104 || !c.maybe(), id == 100
	options := c.pick([]string{"", "--tags 'web;db'", "--description 'Ask: Ann'", "--startup order=2", "--protection 1"})
	if c.pools != nil && c.maybe() {
		options += " --pool " + c.pick(c.pools)
	}
	if g.tied {
		g.node = c.nodes[len(c.nodes)-1]
		options += c.pick([]string{" --usb0 host=0529:0001", " --usb0 mapping=dongle"})
	}
	if id == 101 || (!g.tied && c.oneIn(4)) {
		g.kind = "ct"
		options += c.pick([]string{"", " --features nesting=1", " --mp0 nas:1,mp=/srv,backup=1", " --mp0 nas:1,mp=/tmp"})
		c.on(g.node, "pct create %d nas:vztmpl/debian.tar.zst --hostname g%[1]d --memory 128 --unprivileged 1 "+
			"--rootfs %s:1 --net0 name=eth0,ip=dhcp,bridge=%s %s", id, g.storage, c.pick(c.bridges), options)
	} else {
		options += strings.ReplaceAll(c.pick([]string{
			"", " --scsi1 local-lvm:2,discard=on", " --scsi2 OWN:1,backup=0", " --bios ovmf --efidisk0 OWN:1",
			" --ide2 OWN:cloudinit --ciuser ann --ipconfig0 ip=dhcp", " --cpu host --agent 1 --ide2 none,media=cdrom",
		}), "OWN", g.storage)
		c.on(g.node, "qm create %d --name g%[1]d --memory 256 --scsi0 %s:1 --net0 virtio,bridge=%s %s",
			id, g.storage, c.pick(c.bridges), options)
	}
	if strings.Contains(options, "--scsi1") || strings.Contains(options, "--mp0") {
		g.storage = ""
	}
	g.unsavedDiskSurvives = strings.Contains(options, "--scsi2 nas:")
	c.loses(g, "scsi2", "the data of scsi2", "the data of mp0", "old disks")
	if c.oneIn(4) {
		c.on(g.node, "%s %s %d", g.tool(), c.pick([]string{"start", "status"}), id)
	} else {
		c.on(g.node, "%s set %d --onboot 1; %[1]s start %[2]d", g.tool(), id)
	}
	c.perhaps(fmt.Sprintf("pveum acl modify /vms/%d --users ann@pve --roles PVEVMUser", id))
	c.perhaps(fmt.Sprintf(`mkdir -p /etc/pve/firewall
		printf '[RULES]\n\nIN SSH(ACCEPT)\n\n' >/etc/pve/firewall/%d.fw`, id))
	if !g.saved {
		c.mayDiffer = append(c.mayDiffer, g.String(), fmt.Sprint("HA resource ", id), fmt.Sprint("replication ", id, "-0"),
			"HA rule home: resources")
	}
	c.guests = append(c.guests, g)
}

func (c *clicker) loses(g clickedGuest, fields ...string) {
	for _, field := range fields {
		c.mayDiffer = append(c.mayDiffer, g.String()+": "+field)
	}
}

func (c *clicker) addJobs() {
	c.perhaps("pvesh create /cluster/backup --id nightly --all 1 --exclude 104 --storage pbs --schedule 21:00")
	c.perhaps("pvesh create /cluster/backup --id old --vmid 101,104 --storage pbs --schedule 'sun 22:00' --enabled 0")
	for _, g := range c.guests {
		others := slices.DeleteFunc(slices.Clone(c.nodes), func(node string) bool { return node == g.node })
		if g.storage == "tank" && len(others) > 0 {
			c.on(g.node, "pvesr create-local-job %d-0 %s --schedule '*/30'", g.id, c.pick(others))
		}
	}
}

// backUpAndGoOn also changes guests after their backups.
func (c *clicker) backUpAndGoOn() {
	if c.maybe() {
		c.on("pve1", `qm create 900 --name golden --memory 256 --scsi0 local-lvm:1; qm template 900
			vzdump 900 --storage pbs`)
		c.perhaps("qm clone 900 902 --name linked; vzdump 902 --storage pbs", "vm 902: scsi0")
	}
	c.perhaps("qm create 901 --name cloud --memory 256 --ide2 nas:cloudinit --scsi0 nas:1; vzdump 901 --storage pbs",
		"vm 901: old disks")
	c.perhaps(`qm create 904 --name router --memory 64 --hostpci0 0000:00:00.0 --serial0 socket --tpmstate0 local-lvm:1
		vzdump 904 --storage pbs`)
	for _, g := range c.guests {
		if slices.Contains([]string{"local-lvm", "thin", "vm"}, g.storage) && c.maybe() {
			c.on(g.node, "%s snapshot %d before", g.tool(), g.id)
			c.loses(g, "snapshot before")
		}
		if g.saved {
			c.on(g.node, "vzdump %d --storage pbs", g.id)
		}
		if c.oneIn(4) {
			c.on(g.node, "%s set %d --tags later", g.tool(), g.id)
			c.loses(g, "tags")
		}
	}
}

func (c *clicker) addHA() {
	var managed []string
	for _, g := range c.guests {
		if !g.tied && c.maybe() {
			c.on("pve1", "ha-manager add %s %s", g.sid(), c.pick([]string{"", "--max_restart 3", "--comment Important"}))
			managed = append(managed, g.sid())
		}
	}
	if len(managed) > 1 {
		c.perhaps("ha-manager rules add node-affinity home --nodes pve1,pve2,pve3 --resources " + strings.Join(managed, ","))
		c.perhaps("ha-manager set " + managed[0] + " --state " + c.pick([]string{"stopped", "ignored", "disabled"}))
	}
}
