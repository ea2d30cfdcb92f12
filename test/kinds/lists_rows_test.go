package kinds_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/disk"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/hardware"
)

// exemptLists are the lists without a row, by the reason. "*" stands for any module.
var exemptLists = map[string]string{
	"overrides a refusal, or relaxes a check": `*.allow *.allow_blank *.allow_closed *.allow_destroy *.allow_different *.allow_expose
		*.allow_hide *.allow_in_use *.allow_last_administrator *.allow_lost_logins *.allow_missing *.allow_older
		*.allow_other_versions *.allow_rejected *.allow_removals *.allow_repositories *.ignore
		*.ignore_options *.known_options *.may_stop *.reused_addresses ceph_init.pool.lower ceph_pool.lower ha_migrated.accept
		node_remove.abandon_osds pool.take_from preflight.maintenance_of reboot.guests replacement.abandon sdn_apply.include_pending`,
	"selects what an action or a check covers": `*.ignore_runbooks *.keep *.with_tags *.dead ceph_osd.ids corosync_link.links
		downgrade.packages drain.canary guest_upgrade.guests major_prepare.skip migrate.guests network_check.bond network_check.links
		packages_download.hold power_off.last power_restore.skip recovery.except recovery.forget recovery.from recovery.guest_tags
		recovery.guests recovery.missing recovery.old_nodes recovery.pools recovery.stay_stopped recovery.unasked_clusters
		upgrade_check.hold`,
	"is passed on or evaluated, and is no state": `api_object.always assert.that command.argv command.ok_exit restore_drill.command
		script.args script.interpreter script.ok_exit`,
	"has a row in edits_creation_test.go": `api_object.create container.ssh_keys`,
	"takes one host": `ceph_flag.node ceph_init.disk.node ceph_osd.disk.node cluster_create.node failover_drill.fence.via
		failover_drill.node fence_device.via node_join.via qdevice.arbiter restore_drill.node`,
	"is object.Common's, which notification_target.remove tries": `mapping_dir.remove mapping_pci.remove mapping_usb.remove
		metric_server.remove notification_matcher.remove realm.remove`,
}

type listTable struct {
	newSite func(*testing.T) *site
	rows    []listRow
}

var listTables = map[string]listTable{
	"one node":    {newListSite(1), slices.Concat(accessLists, objectLists, guestLists, hostLists, networkLists, firewallLists())},
	"four nodes":  {newListSite(4), nodeLists},
	"Ceph":        {siteAfter(joinTasks + terse(listCeph+`mons = ["pve1"]`)), cephLists},
	"new cluster": {siteAfter(terse("cluster_create")), newClusterLists},
}

const (
	fourGuests  = "100 101 102 103"
	fourNodes   = "pve1 pve2 pve3 pve4"
	fourNICs    = "nic1 nic2 nic3 nic4"
	fourNumbers = "171 172 173 174"
	fourLUNs    = spareLUN + " 36001405a1b2c3d4e5f60718293a4b5c7 36001405a1b2c3d4e5f60718293a4b5c8 36001405a1b2c3d4e5f60718293a4b5c9"
	fourKeys    = sshKey + "A " + sshKey + "B " + sshKey + "C " + sshKey + "D"
	sshKey      = "AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE"
	eachWord    = "for w in " + listWords + "; do "
)

func newListSite(nodes int) func(*testing.T) *site {
	return func(t *testing.T) *site { return newSiteWithFourOfEach(t, nodes) }
}

func newSiteWithFourOfEach(t *testing.T, nodes int) *site {
	s := newFittedSite(t, nodes, []string{"ZFS", "containers"}, func(spec *lab.Spec, f *lab.Formed) {
		f.Guests["pve1"] = append(f.Guests["pve1"], guest.Spec{ID: 102}, guest.Spec{ID: 103})
		h := &spec.Hosts[0]
		h.Packages = []string{"multipath-tools"}
		for i, lun := range strings.Fields(fourLUNs) {
			h.Disks = append(h.Disks, disk.Spec{LUN: lun}, disk.Spec{LUN: lun}, disk.Spec{ID: fmt.Sprint("ata-", 171+i)})
		}
		for i := range 12 {
			h.NICs = append(h.NICs, hardware.NIC{Name: fmt.Sprint("nic", i+1)})
		}
	})
	t.Cleanup(s.close)
	for _, node := range strings.Fields(fourNodes)[:nodes] {
		s.shellOn(node, plugDevices+eachWord+"mkdir -p /srv/$w; done")
	}
	s.shell(eachWord + "pveum user add $w@pve; pveum group add $w; pveum role add $w; pveum user token add root@pam $w\n" +
		"pvesm add dir $w --path /srv/$w --content iso; pvesh create /cluster/mapping/dir --id $w --map node=pve1,path=/srv/$w; done")
	return s
}

// siteAfter applies tasks to four fresh nodes.
func siteAfter(tasks string) func(*testing.T) *site {
	return func(t *testing.T) *site {
		s := newEditedSite(t, "9.1.8", 4, 4, tasks)
		s.inventory, _, _ = strings.Cut(s.text, `runbook "site"`)
		return s.site
	}
}

func pveshGet(path string) string { return "pvesh get " + path + " --output-format json" }

func aclLine(path string) string { return "grep ^acl:1:" + path + ": /etc/pve/user.cfg" }

var accessLists = []listRow{
	{list: "acl.roles", kind: adding, task: `acl path = "/nodes"; users = ["alfa@pve"]; roles = [LIST]`, show: aclLine("/nodes") + " | cut -d: -f5"},
	{list: "acl.users", kind: adding, task: `acl path = "/vms"; roles = ["PVEAuditor"]; users = [LIST]`, entry: `"VALUE@pve"`, show: aclLine("/vms")},
	{list: "acl.groups", kind: adding, task: `acl path = "/storage"; roles = ["PVEAuditor"]; groups = [LIST]`, show: aclLine("/storage")},
	{list: "acl.tokens", kind: adding, task: `acl path = "/sdn"; roles = ["PVEAuditor"]; tokens = [LIST]`, entry: `"root@pam!VALUE"`, show: aclLine("/sdn")},
	{list: "user.groups", kind: inAnyOrder, task: `user id = "ann@pve"; groups = [LIST]`, show: pveshGet("/access/users/ann@pve")},
	{list: "role.privileges", kind: inAnyOrder, task: `role id = "Helper"; privileges = [LIST]`,
		values: "VM.Audit VM.Backup VM.Clone VM.Console", show: pveshGet("/access/roles/Helper")},
	{list: "pool.guests", kind: inAnyOrder, task: `pool id = "machines"; guests = [LIST]`, values: fourGuests, show: "grep ^pool:machines: /etc/pve/user.cfg"},
	{list: "pool.storages", kind: inAnyOrder, task: `pool id = "folders"; storages = [LIST]`, show: "grep ^pool:folders: /etc/pve/user.cfg"},
}

const (
	acmeAccount = `acme account = "private"; directory = "https://ca.example.com/directory"; order = false; `
	savingJob   = `backup_job storage = "local"; schedule = "02:00"; `
	mailTarget  = `notification_target type = "sendmail"; `
	listMatcher = `notification_matcher name = "listed"; `
	mailOptions = "mailto author from-address comment"
	showOptions = "cat /etc/pve/datacenter.cfg"
	dumpOptions = "bwlimit ionice lockwait stopwait"
)

var showMatcher = pveshGet("/cluster/notifications/matchers/listed")

var objectLists = []listRow{
	{list: "acme.contact", kind: inAnyOrder, task: acmeAccount + `contact = [LIST]`, entry: `"VALUE@example.com"`, show: pveshGet("/cluster/acme/account/private")},
	{list: "acme.domains", kind: inAnyOrder, task: acmeAccount + `domains = { pve1 = [LIST] }`, entry: `"VALUE.example.com"`, show: "cat /etc/pve/local/config"},
	{list: "api_object.remove", kind: removing, task: apiEdit + `"/cluster/backup/raw"; remove = [LIST]`, values: dumpOptions, show: pveshGet("/cluster/backup/raw"),
		first: "pvesh create /cluster/backup --id raw --schedule 01:00 --storage local --vmid 100 --bwlimit 9 --ionice 5 --lockwait 9 --stopwait 9"},
	{list: "backup_job.guests", kind: inAnyOrder, task: savingJob + `id = "some"; guests = [LIST]`, values: fourGuests, show: pveshGet("/cluster/backup/some")},
	{list: "backup_job.exclude", kind: inAnyOrder, task: savingJob + `id = "most"; all = true; exclude = [LIST]`, values: fourGuests, show: pveshGet("/cluster/backup/most")},
	{list: "backup_job.remove", kind: removing, task: savingJob + `id = "most"; all = true; remove = [LIST]`, values: dumpOptions, show: pveshGet("/cluster/backup/most"),
		first: "pvesh set /cluster/backup/most --bwlimit 9 --ionice 5 --lockwait 9 --stopwait 9"},
	{list: "datacenter.registered_tags", kind: inAnyOrder, task: `datacenter registered_tags = [LIST]`, show: showOptions},
	{list: "datacenter.remove", kind: removing, task: `datacenter remove = [LIST]`, values: "keyboard language console max_workers", show: showOptions,
		first: "pvesh set /cluster/options --keyboard de --language de --console html5 --max_workers 3"},
	{list: "notification_target.mailto", kind: inAnyOrder, task: mailTarget + `name = "mail"; mailto = [LIST]`, entry: `"VALUE@example.com"`,
		show: pveshGet("/cluster/notifications/endpoints/sendmail/mail")},
	{list: "notification_target.mailto_user", kind: inAnyOrder, task: mailTarget + `name = "users"; mailto_user = [LIST]`, entry: `"VALUE@pve"`,
		show: pveshGet("/cluster/notifications/endpoints/sendmail/users")},
	{list: "notification_target.remove", kind: removing, task: mailTarget + `name = "full"; mailto_user = ["root@pam"]; remove = [LIST]`, values: mailOptions,
		show: pveshGet("/cluster/notifications/endpoints/sendmail/full") + " | sed s/mailto-user//",
		first: "pvesh create /cluster/notifications/endpoints/sendmail --name full --mailto a@example.com --mailto-user root@pam " +
			"--author Ann --from-address b@example.com --comment c"},
	{list: "notification_matcher.targets", kind: inAnyOrder, task: listMatcher + `targets = [LIST]`, show: showMatcher,
		first: eachWord + "pvesh create /cluster/notifications/endpoints/sendmail --name $w --mailto-user root@pam; done"},
	{list: "notification_matcher.match_severity", kind: inAnyOrder, task: listMatcher + `match_severity = [LIST]`, values: "info notice warning error", show: showMatcher},
	{list: "notification_matcher.match_field", kind: inAnyOrder, task: listMatcher + `match_field = [LIST]`, entry: `"exact:hostname=VALUE"`, values: fourNodes, show: showMatcher},
	{list: "notification_matcher.match_calendar", kind: inAnyOrder, task: listMatcher + `match_calendar = [LIST]`, entry: `"VALUE 8:00-17:00"`, values: "mon tue wed thu", show: showMatcher},
	{list: "storage.content", kind: inAnyOrder, task: `storage id = "alfa"; content = [LIST]`, values: "iso vztmpl backup snippets", show: pveshGet("/storage/alfa")},
	{list: "storage.monhost", kind: inAnyOrder, task: `storage id = "far"; monhost = [LIST]`, entry: `"192.0.2.VALUE"`, values: fourNumbers, show: pveshGet("/storage/far"),
		first: `printf '\nrbd: far\n\tmonhost 192.0.2.90\n\tdisable\n' >>/etc/pve/storage.cfg`},
	{list: "storage.remove", kind: removing, task: `storage id = "carla"; remove = [LIST]`, values: "nodes bwlimit preallocation max-protected-backups", show: pveshGet("/storage/carla"),
		first: "pvesm set carla --nodes pve1 --bwlimit default=9 --preallocation off --max-protected-backups 3"},
}

var nodeLists = []listRow{
	{list: "api_object.values", task: apiEdit + `"/cluster/mapping/dir/raw"; key = "id"; values = { map = [LIST] }`,
		entry: `"node=VALUE,path=/srv"`, values: fourNodes, show: pveshGet("/cluster/mapping/dir/raw")},
	{list: "storage.nodes", kind: inAnyOrder, task: `storage id = "bravo"; nodes = [LIST]`, values: fourNodes, show: pveshGet("/storage/bravo")},
	{list: "replication.remove", kind: removing, task: `replication guest = 104; target = "pve2"; remove = [LIST]`, values: "schedule rate comment disable",
		show:  "cat /etc/pve/replication.cfg",
		first: "qm create 104 --scsi1 local-zfs:1; pvesr create-local-job 104-0 pve2 --schedule 02:00 --rate 9 --comment c --disable 1"},
	{list: "mapping_dir.map", kind: inAnyOrder, task: `mapping_dir name = "paths"; LIST`, entry: `map {; node = "pvePLACE"; path = "/srv/VALUE"; }`,
		show: pveshGet("/cluster/mapping/dir/paths")},
	{list: "mapping_dir.map.node", kind: inAnyOrder, task: `mapping_dir name = "nodes"; map {; node = [LIST]; path = "/srv"; }`, values: fourNodes,
		show: pveshGet("/cluster/mapping/dir/nodes")},
	{list: "mapping_usb.map", kind: inAnyOrder, task: `mapping_usb name = "ids"; LIST`, entry: `map {; node = "pvePLACE"; id = "0529:VALUE"; }`,
		values: "0001 0002 0003 0004", show: pveshGet("/cluster/mapping/usb/ids")},
	{list: "mapping_usb.map.node", kind: inAnyOrder, task: `mapping_usb name = "nodes"; map {; node = [LIST]; path = "1-1"; }`, values: fourNodes,
		show: pveshGet("/cluster/mapping/usb/nodes")},
	{list: "mapping_pci.map", task: `mapping_pci name = "cards"; LIST`, entry: `map {; node = "pve1"; path = "VALUE:00.0"; }`,
		values: "01 02 03 04", show: pveshGet("/cluster/mapping/pci/cards")},
	{list: "mapping_pci.map.node", kind: inAnyOrder, task: `mapping_pci name = "nodes"; map {; node = [LIST]; path = "01:00.0"; }`, values: fourNodes,
		show: pveshGet("/cluster/mapping/pci/nodes")},
}

const (
	listVM     = `vm id = 210; node = "pve1"; state = "stopped"; name = "listed"; memory = 128; `
	listCT     = `container id = 211; name = "box"; node = "pve1"; state = "stopped"; image = "local:vztmpl/tiny.tar.zst"; rootfs { storage = "local-lvm" }; `
	showVM     = "qm config 210 | grep "
	showCT     = "cat /etc/pve/lxc/211.conf | grep "
	showHA     = "cat /etc/pve/ha/rules.cfg"
	guestFlags = "cpulimit cpuunits onboot startup"
	setFlags   = " --cpulimit 1 --cpuunits 200 --onboot 1 --startup order=1"
)

var guestLists = []listRow{
	{list: "vm.tags", kind: inAnyOrder, task: listVM + `tags = [LIST]`, show: showVM + "^tags"},
	{list: "vm.disk", kind: adding, task: listVM + `LIST`, entry: `disk "scsiPLACE" {; storage = "local-lvm"; size = "VALUE"; }`, values: "1G 2G 3G 4G", show: showVM + "^scsi"},
	{list: "vm.cdrom", kind: adding, task: listVM + `LIST`, entry: `cdrom "sataPLACE" { image = "delta:iso/VALUE.iso" }`, show: showVM + "^sata | cut -d/ -f2",
		first: "mkdir -p /srv/delta/template/iso; " + eachWord + "echo >/srv/delta/template/iso/$w.iso; done"},
	{list: "vm.nic", kind: adding, task: listVM + `LIST`, entry: `nic "netPLACE" { vlan = VALUE }`, values: fourNumbers, show: showVM + "^net"},
	{list: "vm.device", kind: adding, task: listVM + `LIST`, entry: `device "virtiofsPLACE" { mapping = "VALUE" }`, show: showVM + "^virtiofs"},
	{list: "vm.boot_order", task: listVM + `boot_order = [LIST]`, values: "scsi1 scsi2 sata1 net1", show: showVM + "^boot"},
	{list: "vm.cloud_init.ssh_keys", task: listVM + `cloud_init { ssh_keys = [LIST] }`, entry: `"ssh-ed25519 VALUE"`, values: fourKeys,
		show: showVM + "^sshkeys | sed 's/%../ /g'"},
	{list: "vm.cloud_init.nameservers", task: listVM + `cloud_init { nameservers = [LIST] }`, entry: `"192.0.2.VALUE"`, values: fourNumbers, show: showVM + "^nameserver"},
	{list: "vm.cloud_init.search_domains", task: listVM + `cloud_init { search_domains = [LIST] }`, entry: `"VALUE.example"`, show: showVM + "^searchdomain"},
	{list: "vm.remove", kind: removing, task: listVM + `remove = [LIST]`, values: guestFlags, show: "qm config 210", first: "qm set 210" + setFlags},
	{list: "container.tags", kind: inAnyOrder, task: listCT + `tags = [LIST]`, show: showCT + "^tags"},
	{list: "container.nameservers", task: listCT + `nameservers = [LIST]`, entry: `"192.0.2.VALUE"`, values: fourNumbers, show: showCT + "^nameserver"},
	{list: "container.search_domains", task: listCT + `search_domains = [LIST]`, entry: `"VALUE.example"`, show: showCT + "^searchdomain"},
	{list: "container.lxc", task: listCT + `lxc = { "lxc.environment" = [LIST] }`, entry: `"VALUE=1"`, show: showCT + "^lxc"},
	{list: "container.mount", kind: adding, task: listCT + `LIST`, entry: `mount "mpPLACE" {; storage = "local-lvm"; size = "1G"; path = "/VALUE"; }`, show: showCT + "^mp"},
	{list: "container.nic", kind: adding, task: listCT + `LIST`, entry: `nic "netPLACE" { vlan = VALUE }`, values: fourNumbers, show: showCT + "^net"},
	{list: "container.remove", kind: removing, task: listCT + `remove = [LIST]`, values: guestFlags, show: "pct config 211", first: "pct set 211" + setFlags},
	{list: "ha_resource.resources", kind: adding, task: `ha_resource resources = [LIST]`, entry: `"vm:VALUE"`, values: fourGuests, show: "cat /etc/pve/ha/resources.cfg"},
	{list: "ha_rule.resources", kind: inAnyOrder, task: `ha_rule name = "near"; type = "node-affinity"; nodes = { pve1 = 1 }; resources = [LIST]`,
		entry: `"vm:VALUE"`, values: fourGuests, show: showHA},
	{list: "ha_group.resources", kind: inAnyOrder, task: `ha_group name = "home"; nodes = { pve1 = 1 }; resources = [LIST]`,
		entry: `"vm:VALUE"`, values: fourGuests, show: showHA, first: "ha-manager rules remove near", after: "ha_rule"},
}

const (
	listAccount = `account ` + onPve1 + `name = "ann"; `
	showKeys    = "cat /home/ann/.ssh/authorized_keys"
	showSudo    = "cat /etc/sudoers.d/pxrun-ann"
	listSource  = `apt_repository ` + onPve1 + `name = "more"; `
	showSource  = "cat /etc/apt/sources.list.d/more.sources | grep "
	oneSource   = `uris = "https://apt.example.test"; `
	showGrub    = "grep vmlinuz /boot/grub/grub.cfg"
	fourModules = "msr cpuid nouveau br_netfilter"
	fourTools   = "ipmitool htop tmux vim"
	nodeOptions = `node_options ` + onPve1
)

var hostLists = []listRow{
	{list: "account.groups", kind: inAnyOrder, task: listAccount + `create_groups = true; groups = [LIST]`, show: "id ann"},
	{list: "account.ssh_keys", kind: inAnyOrder, task: listAccount + `other_keys = "remove"; ssh_keys = [LIST]`, entry: `"ssh-ed25519 VALUE"`, values: fourKeys, show: showKeys},
	{list: "account.ssh_keys", kind: adding, task: listAccount + `ssh_keys = [LIST]`, entry: `"ssh-ed25519 VALUE"`, values: fourKeys, show: showKeys,
		first: ": >/home/ann/.ssh/authorized_keys"},
	{list: "account.revoked_keys", kind: removing, task: listAccount + `revoked_keys = [LIST]`, entry: `"ssh-ed25519 VALUE"`, values: fourKeys, show: showKeys},
	{list: "account.sudo_rule", task: listAccount + `LIST`, entry: `sudo_rule { commands = ["/usr/bin/VALUE"] }`, show: showSudo},
	{list: "account.sudo_rule.commands", task: listAccount + `sudo_rule { commands = [LIST] }`, entry: `"/usr/bin/VALUE"`, show: showSudo},
	{list: "package.names", kind: adding, task: `package ` + onPve1 + `names = [LIST]`, values: fourTools, show: "dpkg -l | grep ^ii",
		first: `cd /etc/apt/sources.list.d; rm -f *enterprise* ceph.*
			echo deb http://download.proxmox.com/debian/pve trixie pve-no-subscription >pve.list`},
	{list: "upgrade.hold", kind: adding, task: `upgrade ` + onPve1 + `hold = [LIST]`, values: fourTools, show: "apt-mark showhold", after: "package"},
	{list: "apt_repository.uris", task: listSource + `uris = [LIST]`, entry: `"https://VALUE.example.test"`, show: showSource + "^URIs"},
	{list: "apt_repository.suites", task: listSource + oneSource + `suites = [LIST]`, show: showSource + "^Suites"},
	{list: "apt_repository.components", task: listSource + oneSource + `components = [LIST]`, show: showSource + "^Components"},
	{list: "apt_repository.architectures", task: listSource + oneSource + `architectures = [LIST]`, values: "amd64 arm64 i386 armhf", show: showSource + "^Architectures"},
	{list: "kernel.arguments", task: pve1Kernel + `arguments = [LIST]`, entry: `"console=VALUE"`, values: "tty0 ttyS0 ttyS1 ttyS2", show: showGrub},
	{list: "kernel.arguments", kind: adding, task: pve1Kernel + `arguments = [LIST]`, show: showGrub},
	{list: "kernel.remove_arguments", kind: removing, task: pve1Kernel + `remove_arguments = [LIST]`, show: showGrub},
	{list: "kernel.load", kind: adding, task: pve1Kernel + `load = [LIST]`, values: fourModules, show: "cat /etc/modules-load.d/*.conf"},
	{list: "kernel.reset_modules", kind: removing, task: pve1Kernel + `reset_modules = [LIST]`, values: fourModules, show: "cat /etc/modules-load.d/*.conf"},
	{list: "kernel.blacklist", kind: adding, task: pve1Kernel + `blacklist = [LIST]`, show: "modprobe -c | grep ^blacklist"},
	{list: "mount.options", task: `mount ` + onPve1 + `path = "/mnt/scratch"; source = "tmpfs"; type = "tmpfs"; options = [LIST]`,
		values: "nosuid nodev noexec noatime", show: "grep /mnt/scratch /etc/fstab"},
	{list: "multipath.wwids", kind: inAnyOrder, task: `multipath ` + onPve1 + `wwids = [LIST]`, values: fourLUNs, show: "dmsetup info -c --noheadings -o uuid",
		leaving: "multipath -f VALUE"},
	{list: "node_options.dns_servers", task: nodeOptions + `dns_servers = [LIST]`, entry: `"192.0.2.VALUE"`, values: fourNumbers, show: "cat /etc/resolv.conf"},
	{list: "node_options.dns_search", task: nodeOptions + `dns_search = [LIST]`, entry: `"VALUE.example"`, show: "cat /etc/resolv.conf"},
	{list: "node_options.remove", kind: removing, task: nodeOptions + `remove = [LIST]`, values: "description wakeonlan startall-onboot-delay ballooning-target",
		show:  pveshGet("/nodes/pve1/config"),
		first: "pvesh set /nodes/pve1/config --description d --wakeonlan 02:00:00:00:00:01 --startall-onboot-delay 5 --ballooning-target 70"},
	{list: "sysctl.unset", kind: removing, task: `sysctl ` + onPve1 + `unset = [LIST]`, entry: `"vm.VALUE"`, values: "swappiness max_map_count overcommit_memory nr_hugepages",
		show:  "cat /etc/sysctl.d/zz-pxrun.conf",
		first: `mkdir -p /etc/sysctl.d; printf 'vm.%s = 1\n' swappiness max_map_count overcommit_memory nr_hugepages >/etc/sysctl.d/zz-pxrun.conf`},
	{list: "time_sync.servers", task: `time_sync ` + onPve1 + `servers = [LIST]`, entry: `"192.0.2.VALUE"`, values: fourNumbers, show: "cat /etc/chrony/sources.d/*"},
	{list: "zfs_dataset.inherit", kind: removing, task: `zfs_dataset ` + onPve1 + `name = "tank/data"; inherit = [LIST]`, entry: `"site:VALUE"`,
		show: "zfs get -H all tank/data", first: "zfs create tank/data; " + eachWord + "zfs set site:$w=1 tank/data; done"},
}

const listNetwork = `network ` + onPve1

func stanzaOf(name string) string {
	return "sed -n '/^iface " + name + " /,/^$/p' /etc/network/interfaces"
}

// hookRow tries the lines of a hook. block opens the block of the interface name.
func hookRow(list, name, block string) listRow {
	return listRow{
		list: list, task: listNetwork + `allow = ["lasting:` + name + `"]; ` + block + `; options = { post-down = [LIST] }; }`,
		entry: `"echo VALUE"`, show: stanzaOf(name),
	}
}

var networkLists = []listRow{
	{list: "network.bond.members", kind: inAnyOrder, task: listNetwork + `bond "bond0" {; mode = "active-backup"; members = [LIST]; }`,
		values: fourNICs, show: "ip -o link | grep 'master bond0'"},
	{list: "network.bridge.ports", kind: inAnyOrder, task: listNetwork + `bridge "vmbr5" { ports = [LIST] }`,
		values: "nic5 nic6 nic7 nic8", show: "ip -o link | grep 'master vmbr5'"},
	{list: "network.bridge.vlans", kind: inAnyOrder, task: listNetwork + `bridge "vmbr5" {; vlan_aware = true; vlans = [LIST]; }`,
		values: "110 120 130 140", show: stanzaOf("vmbr5")},
	{list: "network.interface", kind: adding, task: listNetwork + `LIST`, entry: `interface "nicPLACE" { comment = "VALUE" }`, show: "cat /etc/network/interfaces"},
	{list: "network.bond", kind: adding, task: listNetwork + `LIST`, entry: `bond "bondPLACE" {; mode = "active-backup"; members = ["nic1${PLACE - 1}"]; mtu = VALUE; }`,
		values: "1410 1420 1430 1440", show: "ip -o link"},
	{list: "network.bridge", kind: adding, task: listNetwork + `LIST`, entry: `bridge "vmbr1PLACE" { address = "10.1.VALUE.1/24" }`, values: fourNumbers, show: "ip -o addr | grep ' vmbr1'"},
	{list: "network.vlan", kind: adding, task: listNetwork + `LIST`, entry: `vlan "nic9.1PLACE" { address = "10.2.VALUE.1/24" }`, values: fourNumbers, show: "ip -o addr | grep ' nic9'"},
	hookRow("network.interface.options", "nic9", `interface "nic9" {`),
	hookRow("network.bond.options", "bond0", `bond "bond0" {; mode = "active-backup"; members = ["nic4"]`),
	hookRow("network.bridge.options", "vmbr11", `bridge "vmbr11" {`),
	hookRow("network.vlan.options", "nic9.11", `vlan "nic9.11" {`),
}

// firewallLists are written in their order, since each task writes its whole file.
func firewallLists() (rows []listRow) {
	const rule = `rule {; action = "accept"; protocol = "tcp"; `
	for _, r := range [][3]string{
		{"alias", `LIST`, `alias "hostPLACE" { cidr = "10.0.0.VALUE" }`},
		{"ip_set", `LIST`, `ip_set "setPLACE" { entries = ["10.0.0.VALUE"] }`},
		{"ip_set.entries", `ip_set "office" { entries = [LIST] }`, `"10.0.0.VALUE"`},
		{"rule", `LIST`, rule + `ports = [VALUE]; }`},
		{"rule.ports", rule + `ports = [LIST]; }`},
		{"rule.source_ports", rule + `source_ports = [LIST]; }`},
		{"group", `LIST`, `group "groupPLACE" {; ` + rule + `ports = [VALUE]; }; }`},
		{"group.rule", `group "web" {; LIST; }`, rule + `ports = [VALUE]; }`},
		{"group.rule.ports", `group "web" {; ` + rule + `ports = [LIST]; }; }`},
		{"group.rule.source_ports", `group "web" {; ` + rule + `source_ports = [LIST]; }; }`},
	} {
		row := listRow{
			list: "firewall." + r[0], task: `firewall enabled = false; ` + r[1], entry: r[2], values: fourNumbers,
			show: "cat /etc/pve/firewall/cluster.fw",
		}
		if !strings.Contains(r[0], "rule") {
			row.kind = inAnyOrder
		}
		rows = append(rows, row)
	}
	return rows
}

const (
	listCeph = `ceph_init network = "10.0.1.0/24"; repository = "no-subscription"; `
	fourMons = listCeph + `mons = cluster.lab.nodes; `
	osdDisk  = `disk {; node = "VALUE"; device = "/dev/disk/by-id/ata-A${substr("VALUE", 3, 1)}"; }`
	fewPGs   = ` "VALUE" {; autoscale = "off"; pg_num = 8; }`
	showMons = "ceph mon dump"
	showMgrs = "ceph node ls mgr"
	showMDS  = "ceph node ls mds"
	showOSDs = "ceph osd tree"
)

var cephLists = []listRow{
	{list: "ceph_mon.nodes", kind: adding, task: `ceph_mon nodes = [LIST]`, values: fourNodes, show: showMons},
	{list: "ceph_mgr.nodes", kind: adding, task: `ceph_mgr nodes = [LIST]`, values: fourNodes, show: showMgrs},
	{list: "ceph_mgr.modules", kind: adding, task: `ceph_mgr nodes = ["pve1"]; modules = [LIST]`, values: "alerts influx prometheus telegraf",
		show: `ceph mgr module ls -f json | grep -o '"enabled_modules":[^]]*'`},
	{list: "ceph_mds.nodes", kind: adding, task: `ceph_mds nodes = [LIST]`, values: fourNodes, show: showMDS},
	{list: "ceph_osd.disk", kind: adding, task: `ceph_osd LIST`, entry: osdDisk, values: fourNodes, show: showOSDs},
	{list: "ceph_config.remove", kind: removing, task: `ceph_config who = "osd"; remove = [LIST]`, values: osdOptions, show: "ceph config dump",
		first: "for o in " + osdOptions + "; do ceph config set osd $o 2; done"},
}

const osdOptions = "osd_scrub_begin_hour osd_scrub_end_hour osd_max_backfills osd_scrub_sleep"

var newClusterLists = []listRow{
	{list: "node_join.nodes", kind: adding, task: `node_join nodes = [LIST]`, values: fourNodes, show: "pvecm nodes"},
	{list: "ceph_init.mons", kind: adding, task: listCeph + `mgrs = ["pve1"]; mons = [LIST]`, values: fourNodes, show: showMons},
	{list: "ceph_init.mgrs", kind: adding, task: fourMons + `mgrs = [LIST]`, values: fourNodes, show: showMgrs},
	{list: "ceph_init.disk", kind: adding, task: fourMons + `LIST`, entry: osdDisk, values: fourNodes, show: showOSDs},
	{list: "ceph_init.mds", kind: adding, task: fourMons + `mds = [LIST]`, values: fourNodes, show: showMDS},
	{list: "ceph_init.pool", kind: adding, task: fourMons + `LIST`, entry: "pool" + fewPGs, show: "ceph osd pool ls"},
	{list: "ceph_init.fs", kind: adding, task: fourMons + `mds = cluster.lab.nodes; LIST`, entry: "fs" + fewPGs, show: "ceph fs ls"},
}

// fixedLists are by the command that compares them. Their first three values are in effect.
var fixedLists = map[string]listRow{
	"drift": {list: "local_disk.disks", task: `local_disk ` + onPve1 + `pool = "fast"; type = "zfspool"; raid = "mirror"; disks = [LIST]`,
		entry: `"/dev/disk/by-id/ata-VALUE"`, values: fourNumbers,
		first: "d=/dev/disk/by-id/ata-17; pvesh create /nodes/pve1/disks/zfs --name fast --raidlevel mirror --devices ${d}1,${d}2,${d}3"},
	"apply site --auto-approve": {list: "network_check.bond.members", task: `network_check duration = "5s"; bond "bond0" {; mode = "active-backup"; members = [LIST]; }`, values: fourNICs,
		first: `printf '\nauto bond0\niface bond0 inet manual\n\tbond-slaves nic1 nic2 nic3\n\tbond-mode active-backup\n' >>/etc/network/interfaces; ifreload -a`},
}
