package kinds_test

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/disk"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

// editedSite is a site whose text is changed and applied again and again.
type editedSite struct {
	*site
	text string
}

// newEditedSite starts fresh nodes and two QDevice hosts, and applies tasks to the first nodes. Each node has two further
// addresses, and the disks A, B, N and W.
func newEditedSite(t *testing.T, release string, machines, nodes int, tasks string) *editedSite {
	s := &editedSite{site: &site{t: t, dir: t.TempDir(), home: t.TempDir()}}
	spec := lab.Spec{Seed: 1, Common: &common}
	for i := 1; i <= machines; i++ {
		h := lab.HostSpec{
			Name: fmt.Sprint("pve", i), Address: fmt.Sprint("192.0.2.", 10+i), PVE: release,
			Links: []string{fmt.Sprint("10.0.1.", i), fmt.Sprint("10.0.2.", i)},
		}
		for _, letter := range "ABNW" {
			h.Disks = append(h.Disks, disk.Spec{ID: fmt.Sprintf("ata-%c%d", letter, i)})
		}
		spec.Hosts = append(spec.Hosts, h)
	}
	spec.Hosts = append(spec.Hosts,
		lab.HostSpec{Name: "first", Address: "192.0.2.50"},
		lab.HostSpec{Name: "second", Address: "192.0.2.51", Links: []string{"10.0.1.51"}})
	var err error
	s.lab, err = lab.New(spec)
	require.NoError(t, err)
	t.Cleanup(s.close)
	require.NoError(t, os.WriteFile(s.key(), s.lab.ClientKey(), 0o600))
	s.trust(spec.Hosts...)
	login := fmt.Sprintf("ssh { identity_file = %q }\n", s.key())
	for _, h := range spec.Hosts[machines:] {
		s.text += fmt.Sprintf("host %q {\naddress = %q\n%s}\n", h.Name, h.Address, login)
	}
	s.text += "cluster \"lab\" {\n" + login
	for i := 1; i <= nodes; i++ {
		s.text += linkedNode(i)
	}
	s.text += "}\nrunbook \"site\" {\ncluster = cluster.lab\n" + freeRepositories + tasks + "# end\n}\n"
	s.replace()
	s.apply(0)
	return s
}

const freeRepositories = `task "repository" "free" {
pve = "no-subscription"
ceph = "no-subscription"
}
`

func linkedNode(i int) string {
	return fmt.Sprintf("node \"pve%d\" {\naddress = \"192.0.2.1%[1]d\"\nlinks = [\"10.0.1.%[1]d\"]\n}\n", i)
}

// replace edits the site: pairs of an old text, which must occur once, and its new text.
func (s *editedSite) replace(pairs ...string) {
	s.t.Helper()
	for pair := range slices.Chunk(pairs, 2) {
		require.Equal(s.t, 1, strings.Count(s.text, pair[0]), "%s in\n%s", pair[0], s.text)
		s.text = strings.Replace(s.text, pair[0], pair[1], 1)
	}
	s.write("site.hcl", s.text)
}

func (s *editedSite) apply(want int) string {
	s.t.Helper()
	defer func() { <-time.After(20 * time.Second) }() // Ceph and HA settle
	return s.expect(want, "apply", "site", "--auto-approve", "-i", s.dir)
}

// holds reports whether a script succeeds on pve1.
func (s *editedSite) holds(script string) bool {
	return s.lab.Machine("pve1").Exec(s.t.Context(), machine.Proc{
		Argv: []string{"/bin/sh", "-c", script}, Env: map[string]string{"PATH": "/usr/sbin:/usr/bin:/sbin:/bin"},
		Stdin: strings.NewReader(""), Stdout: io.Discard, Stderr: io.Discard,
	}) == 0
}

// requireSettled requires that there is no finding, and that another apply would change nothing.
func (s *editedSite) requireSettled() {
	s.t.Helper()
	s.expect(0, "drift", "-i", s.dir)
}

type editOutcome int

const (
	takesEffect editOutcome = iota
	isRefused
	isDrift
)

// argumentEdit is an edit of a site that was applied. The edits of a list build on each other.
type argumentEdit struct {
	argument string
	replace  []string
	outcome  editOutcome
	// inEffect is a script that succeeds once the cluster has the new value.
	inEffect string
	// advice is the command or argument that the refusal or finding names, and follow does what it says. Without follow,
	// the advice is to correct the site, so the edit is reverted.
	advice string
	follow func(*editedSite)
}

func byEditing(pairs ...string) func(*editedSite) {
	return func(s *editedSite) { s.replace(pairs...) }
}

func byRunning(script string) func(*editedSite) { return func(s *editedSite) { s.shell(script) } }

func byRebuilding(s *editedSite) { s.expect(0, s.advised("drift")...) }

func (s *editedSite) play(edits []argumentEdit) {
	s.requireSettled()
	for _, e := range edits {
		s.edit(e)
	}
}

func (s *editedSite) edit(e argumentEdit) {
	s.t.Log("edit of", e.argument, e.replace)
	before := s.text
	require.False(s.t, s.holds(e.inEffect), "in effect before the edit")
	s.replace(e.replace...)
	if e.outcome != takesEffect {
		var out string
		if e.outcome == isRefused {
			out = s.apply(engine.ExitRefused)
		} else {
			s.apply(0)
			out = s.expect(engine.ExitChanges, "drift", "-i", s.dir)
		}
		require.Contains(s.t, strings.Join(strings.Fields(out), " "), e.advice)
		require.False(s.t, s.holds(e.inEffect), "in effect before the advice was followed")
		if e.follow == nil {
			s.replace(s.text, before)
			s.requireSettled()
			return
		}
		e.follow(s)
	}
	s.apply(0)
	require.True(s.t, s.holds(e.inEffect), "not in effect: %s", e.inEffect)
	s.requireSettled()
}

const clusterToEdit = `
task "cluster_create" "form" {
name = "lab"
token_coefficient = 125
}
task "node_join" "members" {
nodes = ["pve1", "pve2"]
cluster = "lab" # joined
}
task "qdevice" "vote" {
arbiter = host.first
cluster = "lab" # voting
}
`

const (
	inCorosync  = " /etc/pve/corosync.conf"
	deviceVotes = " && pvecm status | grep -q A,V,"
)

var clusterEdits = []argumentEdit{
	{"cluster_create.name", []string{`name = "lab"`, `name = "new"`}, isRefused,
		"grep 'cluster_name: new'" + inCorosync, "correct the cluster name", nil},
	{"cluster_create.token_coefficient", []string{"= 125", "= 200"}, isDrift,
		"grep 'token_coefficient: 200'" + inCorosync, "config_version",
		byRunning(`f=/etc/pve/corosync.conf; sed 's/coefficient: 125/coefficient: 200/; s/config_version: .*/config_version: 20/' $f >$f.new; mv $f.new $f; sleep 10`)},
	{"inventory.links", []string{`"10.0.1.1"]`, `"10.0.1.1", "10.0.2.1"]`, `"10.0.1.2"]`, `"10.0.1.2", "10.0.2.2"]`}, isDrift,
		"grep 'ring1_addr: 10.0.2.2'" + inCorosync, "corosync_link", byEditing("# end", linksTask+"# end")},
	{"node_join.cluster", []string{`"lab" # joined`, `"new"`}, isRefused, "grep 'cluster_name: new'" + inCorosync, `argument "cluster"`, nil},
	{"qdevice.cluster", []string{`"lab" # voting`, `"new"`}, isRefused, "grep 'cluster_name: new'" + inCorosync, `argument "cluster"`, nil},
	{"qdevice.cluster", []string{`"lab" # voting`, "\"new\"\nensure = \"absent\""}, isRefused, "! grep 'model: net'" + inCorosync, `argument "cluster"`, nil},
	{"qdevice.arbiter", []string{"host.first", "host.second"}, isRefused,
		"grep 'host: 192.0.2.51'" + inCorosync + deviceVotes, "replace = true", byEditing("host.second", "host.second\nreplace = true")},
	{"qdevice.address", []string{"replace = true", `address = "10.0.1.51"`}, isRefused,
		"grep 'host: 10.0.1.51'" + inCorosync + deviceVotes, "replace = true", byEditing("host.second", "host.second\nreplace = true")},
	{"qdevice.ensure", []string{"replace = true\naddress = \"10.0.1.51\"", `ensure = "absent"`}, takesEffect, "! grep 'model: net'" + inCorosync, "", nil},
	{"node_join.nodes", []string{`"pve1", "pve2"]`, `"pve1", "pve2", "pve3"]`, "}\nrunbook", thirdNode + "}\nrunbook"}, takesEffect,
		"pvecm nodes | grep pve3", "", nil},
	{"node_join.nodes", []string{`, "pve3"]`, `]`, thirdNode, "", linksTask, ""}, isDrift, "! pvecm nodes | grep pve3", "retire_node --arg node=pve3",
		func(s *editedSite) {
			s.replace("}\nrunbook", thirdNode+"}\nrunbook")
			s.expect(0, "apply", "retire_node", "--arg", "node=pve3", "--auto-approve", "-i", s.dir)
			s.replace(thirdNode, "")
		}},
}

const linksTask = "task \"corosync_link\" \"links\" {}\n"

const thirdNode = "node \"pve3\" {\naddress = \"192.0.2.13\"\nlinks = [\"10.0.1.3\", \"10.0.2.3\"]\n}\n"

func TestScenarioEditsOfTheCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { newEditedSite(t, "9.1.8", 3, 2, clusterToEdit).play(clusterEdits) })
}

const groupToEdit = joinTasks + `
task "vm" "guests" {
for_each = { a = 100, b = 101 }
id = each.value
node = "pve1"
}
task "ha_group" "group" {
name = "old"
nodes = { pve1 = 1 }
resources = ["vm:100"]
}
`

// groupEdits are for Proxmox VE 9, which has rules, or for Proxmox VE 8, which has groups.
func groupEdits(rules bool) []argumentEdit {
	has := func(inRules, inGroups string) string {
		if !rules {
			inRules = inGroups
		}
		return fmt.Sprintf("cat /etc/pve/ha/*.cfg | grep -E '%s'", inRules)
	}
	add := func(line string) []string { return []string{`name = "old"`, `name = "old"` + "\n" + line} }
	rename := argumentEdit{"ha_group.name", []string{`name = "old"`, `name = "new"`}, takesEffect, has("node-affinity: new", "group new"), "", nil}
	if rules {
		rename.outcome, rename.advice = isRefused, `old name and ensure = "absent"`
		rename.follow = byEditing(`task "ha_group"`, "task \"ha_group\" \"old\" { ensure = \"absent\" }\ntask \"ha_group\"")
	}
	return []argumentEdit{
		{"ha_group.nodes", []string{"{ pve1 = 1 }", "{ pve1 = 2, pve2 = 1 }"}, takesEffect, has("pve2:1", "pve2:1"), "", nil},
		{"ha_group.resources", []string{`["vm:100"]`, `["vm:100", "vm:101"]`}, takesEffect, has("resources .*vm:101", "vm: 101"), "", nil},
		{"ha_group.restricted", add("restricted = true"), takesEffect, has("strict 1", "restricted 1"), "", nil},
		{"ha_group.failback", add("failback = false"), takesEffect, has("failback 0", "nofailback 1"), "", nil},
		{"ha_group.comment", add(`comment = "edited"`), takesEffect, has("comment edited", "comment edited"), "", nil},
		rename,
		{"ha_group.ensure", []string{`"new"`, "\"new\"\nensure = \"absent\""}, takesEffect, "! " + has("node-affinity: new", "group:? new"), "", nil},
	}
}

func TestScenarioEditsOfAnHAGroup(t *testing.T) {
	t.Parallel()
	for release, rules := range map[string]bool{"8.4.14": false, "9.1.8": true} {
		t.Run(release, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { newEditedSite(t, release, 3, 3, groupToEdit).play(groupEdits(rules)) })
		})
	}
}

func diskBlock(node int, letter, more string) string {
	return fmt.Sprintf("disk {\nnode = \"pve%d\"\ndevice = \"/dev/disk/by-id/ata-%s%[1]d\"\n%[3]s}\n", node, letter, more)
}

var cephToEdit = joinTasks + `
task "ceph_init" "storage" {
network = "10.0.0.0/16"
cluster_network = "10.0.2.0/24"
size = 3 # default
min_size = 2 # default
version = "reef"
repository = "no-subscription"
mons = ["pve1", "pve2", "pve3"]
mon_addresses = { pve1 = "10.0.1.1", pve2 = "10.0.1.2", pve3 = "10.0.1.3", pve4 = "10.0.1.4" }
mgrs = ["pve2", "pve4"]
mds = ["pve1", "pve2", "pve3"]
` + diskBlock(1, "A", "# first disk\n") + diskBlock(3, "A", "") + diskBlock(2, "A", `db_device = "/dev/disk/by-id/ata-N2"
db_size = 10
wal_device = "/dev/disk/by-id/ata-W2"
wal_size = 1
encrypted = true
`) + `pool "vm" {
pg_num = 32 # of vm
}
fs "files" {
autoscale = "off" # of files
pg_num = 16 # of files
}
# more
}
`

const codedPool = `pool "cold" {
autoscale = "off"
pg_num = 8
erasure_coding {
k = 2
m = 1
}
}
`

func poolHas(pool, setting, value string) string {
	return fmt.Sprintf("ceph osd pool get %s %s | grep -E ': %s$'", pool, setting, value)
}

func inPool(lines string) []string { return []string{`pool "vm" {`, "pool \"vm\" {\n" + lines} }

func ruleHas(text string) string {
	return `ceph osd crush rule dump "$(ceph osd pool get vm crush_rule | sed 's/.*: //')" | grep -E '` + text + `'`
}

func withoutDaemon(kind, node string) func(*editedSite) {
	return byEditing("# end", fmt.Sprintf("task \"ceph_%s\" \"no_%[1]s\" {\nnodes = [%q]\nensure = \"absent\"\n}\n# end", kind, node))
}

const (
	inCephConf = " /etc/pve/ceph.conf"
	onPve2     = "ssh -o BatchMode=yes -o HostKeyAlias=pve2 -o UserKnownHostsFile=/etc/pve/nodes/pve2/ssh_known_hosts root@192.0.2.12 "
	rebuild    = "replace_osd --arg osd="
	otherRule  = "another rule name"
)

var cephEdits = []argumentEdit{
	{"ceph_init.version", []string{`"reef"`, `"squid"`}, isRefused, "ceph --version | grep squid", "ceph_upgrade", func(s *editedSite) {
		s.expect(0, "apply", "ceph_upgrade", "--arg", "to=squid", "--auto-approve", "-i", s.dir)
	}},
	{"ceph_init.repository", []string{`repository = "no-subscription"`, `repository = "test"`}, isDrift,
		"grep '^deb.* test$' /etc/apt/sources.list.d/ceph.list", `ceph = "test"`, byEditing(`ceph = "no-subscription"`, `ceph = "test"`)},
	{"ceph_init.network", []string{"10.0.0.0/16", "10.0.1.0/24"}, isRefused, "grep 'public_network = 10.0.1'" + inCephConf, "correct the runbook", nil},
	{"ceph_init.cluster_network", []string{"10.0.2.0/24", "10.0.1.0/24"}, isRefused, "grep 'cluster_network = 10.0.1'" + inCephConf, "correct the runbook", nil},
	{"ceph_init.mon_addresses", []string{`pve1 = "10.0.1.1"`, `pve1 = "10.0.2.1"`}, isDrift,
		"ceph mon dump | grep 10.0.2.1:", "pveceph mon destroy pve1", byRunning("ceph mon ok-to-stop pve1; pveceph mon destroy pve1; sleep 30")},
	{"ceph_init.mons", []string{`mons = ["pve1", "pve2", "pve3"]`, `mons = ["pve1", "pve2", "pve4"]`}, isDrift,
		"ceph mon dump | grep mon.pve4 && ! ceph mon dump | grep mon.pve3", `ceph_mon task with nodes = ["pve3"]`, withoutDaemon("mon", "pve3")},
	{"ceph_init.mgrs", []string{`mgrs = ["pve2", "pve4"]`, `mgrs = ["pve1", "pve4"]`}, isDrift,
		"systemctl is-active ceph-mgr@pve1 && ! " + onPve2 + "systemctl is-active ceph-mgr@pve2", `ceph_mgr task with nodes = ["pve2"]`, withoutDaemon("mgr", "pve2")},
	{"ceph_init.mds", []string{`mds = ["pve1",`, `mds = ["pve4",`}, isDrift,
		"ceph node ls mds | grep pve4 && ! systemctl is-active ceph-mds@pve1", `ceph_mds task with nodes = ["pve1"]`, withoutDaemon("mds", "pve1")},

	{"ceph_init.disk.db_device", []string{"# first disk", `db_device = "/dev/disk/by-id/ata-N1"`}, isDrift, "ls /var/lib/ceph/osd/*/block.db", rebuild, nil},
	{"ceph_init.disk.db_device", []string{"ata-N2", "ata-B2"}, isDrift, onPve2 + "lsblk /dev/disk/by-id/ata-B2 | grep osd--db", rebuild, byRebuilding},
	{"ceph_init.disk.wal_device", []string{"# first disk", `wal_device = "/dev/disk/by-id/ata-W1"`}, isDrift, "ls /var/lib/ceph/osd/*/block.wal", rebuild, nil},
	{"ceph_init.disk.db_size", []string{"db_size = 10", "db_size = 20"}, isDrift, onPve2 + "lsblk | grep 'osd--db.* 20G'", rebuild, nil},
	{"ceph_init.disk.wal_size", []string{"wal_size = 1", "wal_size = 2"}, isDrift, onPve2 + "lsblk | grep 'osd--wal.* 2G'", rebuild, byRebuilding},
	{"ceph_init.disk.encrypted", []string{"# first disk", "encrypted = true"}, isDrift, "lsblk | grep crypt", rebuild, nil},
	{"ceph_init.disk.encrypted", []string{"wal_size = 2\nencrypted = true", "wal_size = 2\nencrypted = false"}, isDrift,
		"! " + onPve2 + "lsblk | grep crypt", "Set encrypted = true", nil},
	{"ceph_init.disk.node", []string{diskBlock(3, "A", ""), diskBlock(4, "A", "")}, takesEffect, "ceph osd tree | grep 'host pve4'", "", nil},
	{"ceph_init.disk.device", []string{"ata-A1", "ata-B1"}, takesEffect, "lsblk /dev/disk/by-id/ata-B1 | grep osd--block", "", nil},
	{"ceph_init.disk.class", []string{"ata-B1\"", "ata-B1\"\nclass = \"nvme\""}, takesEffect, "ceph osd tree | grep nvme", "", nil},

	{"ceph_init.pool.name", []string{"# more", codedPool + "# more"}, takesEffect, "ceph osd pool ls | grep -x cold-data", "", nil},
	{"ceph_init.pool.storage", inPool("storage = true"), takesEffect, "grep 'rbd: vm' /etc/pve/storage.cfg", "", nil},
	{"ceph_init.pool.storage", []string{"storage = true", "storage = false"}, isDrift,
		"! grep 'rbd: vm' /etc/pve/storage.cfg", "pvesm remove vm", byRunning("pvesm remove vm")},
	{"ceph_init.pool.erasure_coding.k", inPool("erasure_coding {\nk = 2\nm = 1\n}"), isRefused, "ceph osd pool ls | grep vm-data", "create another pool", nil},
	{"ceph_init.pool.pg_num", []string{"32 # of vm", "64 # of vm"}, isDrift,
		poolHas("vm", "pg_num", "64"), `autoscale = "off"`, byEditing(inPool(`autoscale = "off" # of vm`)...)},
	{"ceph_init.pool.autoscale", []string{`"off" # of vm`, `"warn"`}, takesEffect, poolHas("vm", "pg_autoscale_mode", "warn"), "", nil},
	{"ceph_init.pool.pg_num_min", inPool("pg_num_min = 16"), takesEffect, poolHas("vm", "pg_num_min", "16"), "", nil},
	{"ceph_init.pool.target_size", inPool(`target_size = "1G"`), takesEffect, poolHas("vm", "target_size_bytes", "1073741824"), "", nil},
	{"ceph_init.pool.target_size_ratio", []string{`target_size = "1G"`, "target_size_ratio = 0.5"}, takesEffect, poolHas("vm", "target_size_ratio", "0.5"), "", nil},
	{"ceph_init.pool.size", inPool("size = 4 # of vm"), takesEffect, poolHas("vm", "size", "4"), "", nil},
	{"ceph_init.pool.min_size", inPool("min_size = 1 # of vm"), isRefused,
		poolHas("vm", "min_size", "1"), `lower = ["min_size"]`, byEditing(inPool(`lower = ["min_size"]`)...)},
	{"ceph_init.pool.application", inPool(`application = "rgw"`), isRefused, "ceph osd pool application get vm | grep rgw", `correct the "application"`, nil},
	{"ceph_init.pool.erasure_coding.k", []string{"k = 2", "k = 3"}, isRefused, poolHas("cold-data", "size", "4"), "create another pool", nil},
	{"ceph_init.pool.erasure_coding.m", []string{"\nm = 1", "\nm = 2"}, isRefused,
		poolHas("colder-data", "size", "4"), "create another pool", byEditing(`"cold"`, `"colder"`)},
	{"ceph_init.pool.erasure_coding.device_class", []string{"k = 2", "k = 2\ndevice_class = \"ssd\""}, isDrift,
		"ceph osd crush rule dump colder-data | grep '~ssd'", "correct the block", nil},
	{"ceph_init.pool.erasure_coding.failure_domain", []string{"k = 2", "k = 2\nfailure_domain = \"osd\""}, isDrift,
		`ceph osd crush rule dump coldest-data | grep '"osd"'`, "create another pool", byEditing(`"colder"`, `"coldest"`)},

	{"ceph_init.fs.storage", []string{`fs "files" {`, "fs \"files\" {\nstorage = true"}, takesEffect, "grep 'cephfs: files' /etc/pve/storage.cfg", "", nil},
	{"ceph_init.fs.pg_num", []string{"16 # of files", "32"}, isDrift,
		poolHas("files_data", "pg_num", "32"), "ceph osd pool set files_data pg_num", byRunning("ceph osd pool set files_data pg_num 32")},
	{"ceph_init.fs.autoscale", []string{`"off" # of files`, `"warn"`}, takesEffect, poolHas("files_data", "pg_autoscale_mode", "warn"), "", nil},
	{"ceph_init.fs.name", []string{`fs "files"`, `fs "more"`}, takesEffect, "ceph fs ls | grep more_data", "", nil},

	{"ceph_init.crush.locations", []string{"# more", "crush {\nlocations = { pve1 = \"a\", pve2 = \"a\", pve3 = \"b\", pve4 = \"b\" }\n}"}, takesEffect,
		"ceph osd tree | grep 'datacenter b'", "", nil},
	{"ceph_init.crush.kind", []string{"crush {", "crush {\nkind = \"room\""}, isRefused, "ceph osd tree | grep 'room d'", "another name",
		byEditing(`"a", pve2 = "a", pve3 = "b", pve4 = "b"`, `"c", pve2 = "c", pve3 = "d", pve4 = "d"`)},
	{"ceph_init.pool.crush_rule", inPool("crush_rule = \"r1\"\nfailure_domain = \"osd\" # of vm"), takesEffect, poolHas("vm", "crush_rule", "r1"), "", nil},
	{"ceph_init.pool.failure_domain", []string{`"osd" # of vm`, `"host" # of vm`}, isRefused, ruleHas(`"host"`), otherRule, byEditing(`"r1"`, `"r2"`)},
	{"ceph_init.pool.device_class", inPool(`device_class = "ssd"`), isRefused, ruleHas("~ssd"), otherRule, byEditing(`"r2"`, `"r3"`)},
	{"ceph_init.pool.copies_per_domain", []string{`"host" # of vm`, "\"room\"\ncopies_per_domain = 2"}, isRefused,
		ruleHas(`"num": ?2`), otherRule, byEditing(`"r3"`, `"r4"`)},

	{"ceph_init.size", []string{"3 # default", "4"}, isDrift, "grep 'default_size = 4'" + inCephConf, "osd_pool_default_size",
		byRunning("sed -i 's/default_size = 3/default_size = 4/'" + inCephConf)},
	{"ceph_init.min_size", []string{"2 # default", "3"}, isDrift, "grep 'default_min_size = 3'" + inCephConf, "osd_pool_default_min_size",
		byRunning("sed -i 's/default_min_size = 2/default_min_size = 3/'" + inCephConf)},
}

func TestScenarioEditsOfCeph(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { newEditedSite(t, "8.4.14", 4, 4, cephToEdit).play(cephEdits) })
}

// argumentPaths lists the arguments of a module or block, such as "pool.size".
func argumentPaths(body *schema.Body) (paths []string) {
	for _, f := range body.Fields() {
		paths = append(paths, f.Name)
	}
	for _, block := range body.Blocks() {
		for _, inner := range argumentPaths(block.Body) {
			paths = append(paths, block.Name+"."+inner)
		}
	}
	return paths
}

// A module's page is the one list of the arguments that declare no state. Every other argument needs an edit above.
func TestEachCoreArgumentIsEditedOrOnlySteersTheRun(t *testing.T) {
	steering := regexp.MustCompile(`(?s)These arguments only steer the run[^:]*:(.*?)\.\s`)
	edits := slices.Concat(clusterEdits, groupEdits(true), cephEdits, stretchEdits)
	for _, name := range []string{"cluster_create", "node_join", "qdevice", "ha_group", "ceph_init"} {
		m, _ := builtIn.Get(name)
		var edited, listed []string
		for _, e := range edits {
			if path, own := strings.CutPrefix(e.argument, name+"."); own && !slices.Contains(edited, path) {
				edited = append(edited, path)
			}
		}
		sentence := steering.FindStringSubmatch(m.Spec().Doc)
		require.NotNil(t, sentence, name)
		for _, quoted := range regexp.MustCompile("`(.+?)`").FindAllStringSubmatch(sentence[1], -1) {
			listed = append(listed, quoted[1])
		}
		require.ElementsMatch(t, argumentPaths(m.Args()), slices.Concat(edited, listed), name)
	}
}
