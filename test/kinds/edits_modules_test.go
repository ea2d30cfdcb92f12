package kinds_test

import (
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"
	"github.com/stretchr/testify/require"
)

// This file has the rows of the modules that manage neither guests nor storages.

const (
	annsKey   = `"ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB ann@laptop"`
	spareDisk = `"/dev/disk/by-id/ata-SPARE"`
	usedDisk  = `"/dev/disk/by-id/ata-SSD_pve1"`
	rackEach  = `ceph_crush kind = "rack"; locations = { pve1 = "a", pve2 = "b", pve3 = "c" }`
	restarted = `; state = "restarted"`
	sshdFile  = `path = "/etc/ssh/sshd_config.d/00-site.conf"; `
)

var _ = addEdits("access", editTable{
	cluster: func(t *testing.T) clusterInUse {
		c := newTwoNodes(t)
		c.copyFiles("certificate")
		c.inventory += `secret "key" { file = "a.key" }` + "\n"
		c.shell(`pveum role add Operator --privs VM.Audit; pveum group add admins
			pvesh create /access/domains --realm corp --type ldap --server1 192.0.2.12 --base_dn dc=example,dc=test --user_attr uid
			pveum user add eve@corp --groups admins; pveum user add bob@pve; pveum user token add bob@pve ci
			pveum acl modify / --groups admins --roles Administrator; pveum user modify root@pam --enable 0
			pvesh create /cluster/notifications/endpoints/sendmail --name old --mailto ops@example.com
			useradd -m bob; echo ` + annsKey + ` >>/root/.ssh/authorized_keys`)
		return c
	},
	forbidden: []string{
		`role id = "Administrator"` + absent,
		`notification_target name = "mail-to-root"` + absent,
		`notification_matcher name = "default-matcher"` + absent,
		`acme account = "public"; directory = "https://ca.invalid/directory"; contact = ["ops@example.com"]`,
		`certificate chain = file("a.pem")`, // without its key
		`acl path = "/"; groups = ["admins"]; roles = ["Administrator"]` + absent,
		`user_group id = "admins"` + absent,
		`realm id = "corp"; keep_users = true` + absent,
	},
	warned: []string{
		`user id = "bob@pve"` + absent,
		`api_token id = "bob@pve!ci"` + absent,
		`access_complete keep = ["eve@corp", "@admins"]`,
		`account name = "bob"; hosts = ["pve1"]` + absent,
		`accounts_complete hosts = ["pve1"]; keep = ["root"]`,
	},
	harmless: []string{
		`user_group id = "ops"; comment = "On call"`,
		`user id = "ann@pve"; groups = ["ops"]`,
		`role id = "Operator"; privileges = ["VM.Audit", "VM.Console"]`,
		`acl path = "/vms"; groups = ["ops"]; roles = ["Operator"]`,
		`access_complete keep = ["eve@corp", "@admins", "ann@pve", "bob@pve"]`,
		`api_token id = "bob@pve!ci"; comment = "build"`,
		`realm id = "corp"; comment = "Staff"`,
		`account name = "ann"; ssh_keys = [` + annsKey + `]`,
		`accounts_complete hosts = ["pve1"]; keep = ["ann", "bob"]`,
		`notification_target name = "old"` + absent,
		`notification_target name = "ops"; type = "sendmail"; mailto = ["ops@example.com"]`,
		`notification_matcher name = "failures"; targets = ["ops"]; match_severity = ["error"]`,
		`metric_server name = "graph"; type = "graphite"; server = "192.0.2.12"; port = 2003`,
		`datacenter keyboard = "de"`,
		`acme account = "private"; directory = "https://ca.example.com/directory"; contact = ["ops@example.com"]`,
		`certificate chain = "${file("a.pem")}${file("ca.pem")}"; key = secret.key`,
	},
})

var _ = addEdits("system", editTable{
	cluster: func(t *testing.T) clusterInUse {
		c := newClusterInUseWith(t, "spare disk", "multipath-tools, and a spare iSCSI LUN on two paths")
		c.shell(c.copyFiles("apt_repository", "publish.sh") + "mv /etc/apt/sources.list.d/by-hand.list /root; cp -r /srv/accept-apt /srv/old-apt\n" +
			"sed s/accept-apt/old-apt/ /root/by-hand.list >/etc/apt/sources.list.d/old.list")
		c.write("motd.tmpl", "Welcome\n")
		c.write("closed.tmpl", "PermitRootLogin no\n")
		c.write("note.lua", `self:run("touch /srv/lua")`)
		return c
	},
	forbidden: []string{
		`local_disk ` + onPve1 + `pool = "thin"; type = "lvmthin"; disks = [` + usedDisk + `]`,
		`multipath ` + onPve1 + `wwids = ["3600"]`,
		`apt_repository ` + onPve1 + `name = "twice"; uris = "file:/srv/old-apt"; suites = "stable"; key_file = "key.asc"`,
		`repository ` + onPve1 + `pve = "enterprise"; ceph = "enterprise"; ceph_release = "tentacle"`,
	},
	acceptable: []string{
		`line ` + onPve1 + sshdFile + `line = "PermitRootLogin no"; create = true`,
		`template ` + onPve1 + sshdFile + `source = "closed.tmpl"`,
	},
	warned: []string{
		`package ` + onPve1 + `names = ["chrony"]; state = "absent"`,
		`network ` + onPve1 + `bridge "vmbr7" { address = "10.7.0.1/24" }`,
		`datacenter crs = { ha = "static", "ha-auto-rebalance" = true }`,
		apiEdit + `"/cluster/sdn/zones/dmz"; values = { nodes = "pve1,pve2" }` + applySDN,
	},
	harmless: []string{
		`file ` + onPve1 + `path = "/etc/issue.net"; content = "Lab"`,
		`template ` + onPve1 + `path = "/etc/motd"; source = "motd.tmpl"`,
		`line ` + onPve1 + `path = "/etc/motd"; line = "Rack 4"`,
		`command ` + onPve1 + `run = "touch /srv/command"; creates = "/srv/command"`,
		`script ` + onPve1 + `content = "touch /srv/script"; creates = "/srv/script"`,
		`lua ` + onPve1 + `script = "note.lua"`,
		`sysctl ` + onPve1 + `values = { "vm.swappiness" = 10 }`,
		`service ` + onPve1 + `name = "pveproxy"` + restarted,
		`repository ` + onPve1 + `pve = "no-subscription"; ceph = "no-subscription"`,
		`apt_repository ` + onPve1 + `name = "tools"; uris = "file:/srv/accept-apt"; suites = "stable"; key_file = "key.asc"`,
		`package ` + onPve1 + `names = ["ipmitool"]`,
		`package ` + onPve1 + `names = ["ipmitool"]; state = "absent"`,
		`syslog ` + onPve1 + `server = "192.0.2.12"`,
		`time_sync ` + onPve1 + `servers = ["192.0.2.12"]`,
		`node_options ` + onPve1 + `description = "Rack 4"`,
		`watchdog ` + onPve1 + `module = "iTCO_wdt"`,
		`local_disk ` + onPve1 + `pool = "thin"; type = "lvmthin"; disks = [` + spareDisk + `]`,
		`multipath ` + onPve1 + `wwids = ["` + spareLUN + `"]`,
		`network ` + onPve1 + `bridge "vmbr9" { ports = [] }`,
		`network ` + onPve1 + `bridge "vmbr0" { comment = "Uplink" }`,
		backVNet,
		backVNet + applySDN,
	},
})

const backVNet = apiEdit + `"/cluster/sdn/vnets/back"; key = "vnet"; values = { zone = "dmz" }`

var _ = addEdits("Ceph", editTable{
	cluster: func(t *testing.T) clusterInUse {
		c := newClusterInUseWith(t, "spare disk")
		c.shellOn("pve2", "pveceph mgr destroy pve2")
		c.shell("pveceph mds create; pveceph fs create --name old --pg_num 8")
		return c
	},
	forbidden: []string{
		`ceph_mon nodes = ["pve1", "pve2", "pve3"]` + absent,
		`ceph_mgr nodes = ["pve1", "pve3"]` + absent,
		`ceph_mds nodes = ["pve1"]` + absent,
		`ceph_mgr_module name = "balancer"` + absent,
		`ceph_init network = "10.9.0.0/24"`,
		`ceph_install version = "tentacle"; repository = "no-subscription"`,
	},
	acceptable: []string{
		`service name = "ceph-mon@${self.name}"` + restarted,
		`service ` + onPve1 + `name = "ceph-osd@0"` + restarted,
	},
	warned: []string{
		`ceph_flag flag = "pause"`,
		rackEach,
	},
	harmless: []string{
		`service hosts = ["pve3"]; name = "ceph-mgr@pve3"` + restarted,
		`service hosts = ["pve3"]; name = "ceph-mon@pve3"` + restarted,
		`ceph_mgr nodes = ["pve2"]`,
		`ceph_mgr_module name = "alerts"`,
		`ceph_config who = "osd"; settings = { osd_scrub_begin_hour = 22 }`,
		`ceph_mds nodes = ["pve2", "pve3"]`,
		`service hosts = ["pve2"]; name = "ceph-mds@pve2"` + restarted,
		`ceph_fs name = "files"`,
		`ceph_osd disk {; node = "pve1"; device = ` + spareDisk + `; }`,
	},
})

var _ = addEdits("empty Ceph", editTable{
	cluster: func(t *testing.T) clusterInUse {
		s := newSiteFor(t, []string{"Ceph"})
		t.Cleanup(s.close)
		return clusterInUse{s}
	},
	harmless: []string{rackEach},
})

var _ = addEdits("links", editTable{
	cluster: func(t *testing.T) clusterInUse {
		c := asClusterInUse(newEditedSite(t, "9.1.8", 2, 2, clusterToEdit))
		c.inventory = strings.ReplaceAll(c.inventory, "10.0.1.", "10.0.2.")
		return c
	},
	forbidden:  []string{`corosync_link`},
	acceptable: []string{`qdevice arbiter = host.second`},
})

var _ = addEdits("first node", editTable{
	cluster: func(t *testing.T) clusterInUse { return asClusterInUse(newEditedSite(t, "9.1.8", 1, 1, "")) },
	harmless: []string{
		`cluster_create name = "lab"`,
		`ceph_install version = "squid"; repository = "no-subscription"`,
	},
})

var _ = addEdits("membership", editTable{
	cluster: func(t *testing.T) clusterInUse {
		c := newTwoNodes(t)
		c.inventory = strings.NewReplacer(`"10.0.1.1"]`, `"10.0.1.1", "10.0.2.1"]`, `"10.0.1.2"]`, `"10.0.1.2", "10.0.2.2"]`).Replace(c.inventory)
		return c
	},
	forbidden: []string{`cluster_create name = "other"`},
	harmless: []string{
		`corosync_link`,
		`qdevice arbiter = host.first`,
		`ceph_init network = "10.0.1.0/24"; repository = "no-subscription"; mons = ["pve1"]`,
		`ceph_mon nodes = ["pve2"]`,
	},
})

// A whole join is a loss, because it replaces the node's /etc/pve. Finishing a join is none.
var _ = addEdits("join", editTable{
	cluster: func(t *testing.T) clusterInUse {
		c := asClusterInUse(newEditedSite(t, "9.1.8", 3, 2, joinTasks))
		c.inventory = strings.TrimSuffix(c.inventory, "}\n") + linkedNode(3) + "}\n"
		c.shell("rm /etc/pve/nodes/pve2/pve-ssl.pem")
		return c
	},
	warned:   []string{`node_join nodes = cluster.lab.nodes`},
	harmless: []string{`node_join nodes = ["pve1", "pve2"]`},
})

func newTwoNodes(t *testing.T) clusterInUse {
	return asClusterInUse(newEditedSite(t, "9.1.8", 2, 2, joinTasks))
}

// asClusterInUse keeps the inventory of a site, so that rows replace its runbook.
func asClusterInUse(s *editedSite) clusterInUse {
	s.inventory, _, _ = strings.Cut(s.text, `runbook "site"`)
	return clusterInUse{s.site}
}

// copyFiles gives the site the files of a module's script, and returns the named sections of that script.
func (c clusterInUse) copyFiles(module string, sections ...string) (text string) {
	archive, err := txtar.ParseFile("testdata/" + module + ".txtar")
	require.NoError(c.t, err)
	for _, f := range archive.Files {
		if name, isFile := strings.CutPrefix(f.Name, "files/"); isFile {
			c.write(name, string(f.Data))
		}
	}
	for _, name := range sections {
		text += sectionOf(archive, name)
	}
	return text
}
