package kinds_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/disk"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// newCreatedSite applies tasks to a cluster in which the containers 220 and 221 get a system.
func newCreatedSite(t *testing.T, tasks string) *editedSite {
	s := &editedSite{site: newSiteWith(t, 0, 2, func(spec *lab.Spec, _ *lab.Formed) {
		spec.Hosts[0].Disks = []disk.Spec{{ID: "ata-SPARE"}}
	}, lab.HostSpec{Name: "app", Address: "198.18.0.1", Guest: 220}, lab.HostSpec{Name: "copy", Address: "198.18.0.2", Guest: 221})}
	t.Cleanup(s.close)
	s.addSecrets()
	s.shell(`pvesm set local --content iso,vztmpl,images,import
		mkdir -p /var/lib/vz/template/cache /var/lib/vz/import
		for name in old new; do echo archive >/var/lib/vz/template/cache/$name.tar.zst; truncate -s 1M /var/lib/vz/import/$name.raw; done`)
	s.text = s.inventory + "runbook \"site\" {\ncluster = cluster.lab\n" + tasks + "# end\n}\n"
	s.replace()
	s.apply(0)
	return s
}

// byPasting runs the command of a finding. pattern captures it.
func byPasting(pattern string) func(*editedSite) {
	return func(s *editedSite) {
		out := strings.Join(strings.Fields(s.expect(engine.ExitChanges, "drift", "-i", s.dir)), " ")
		command := regexp.MustCompile(pattern).FindStringSubmatch(out)
		require.NotNil(s.t, command, out)
		s.shell(command[1])
	}
}

var byAccepting = byPasting(`run on a node: (echo \S+ >>\S+)`)

const (
	keyOfAnn  = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGb7cZ0kFq0yJm1dXo3n5d0m3m7Yp0cQm3p0ZQe1v9aB ann"
	keyOfBob  = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGb7cZ0kFq0yJm1dXo3n5d0m3m7Yp0cQm3p0ZQe1v9aC bob"
	keyOfEve  = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIGb7cZ0kFq0yJm1dXo3n5d0m3m7Yp0cQm3p0ZQe1v9aD eve"
	rootsKeys = " /root/.ssh/authorized_keys"
	records   = "/etc/pve/priv/pxrun-applied"
	// hasNewHash succeeds if root's hash has a longer salt than that of a creation.
	hasNewHash = `pct exec 220 -- grep -E '^root:.6.[A-Z0-9]{16}' /etc/shadow`
	atCreation = "applies only at creation"
	// impossible is for an edit that only another object can have.
	impossible = "false"
)

const containerToEdit = `task "container" "app" {
id = 220
node = "pve1"
image = "local:vztmpl/old.tar.zst"
password = secret.one
ssh_keys = ["` + keyOfAnn + `", "` + keyOfBob + `"]
rootfs { storage = "local-lvm" }
nic "net0" { bridge = "vmbr0" }
}
`

var (
	withoutBob    = []string{`, "` + keyOfBob + `"`, ""}
	otherPassword = []string{"= secret.one", "= secret.two"}
	otherArchive  = []string{"old.tar.zst", "new.tar.zst"}
)

const clonedContainer = `task "container" "first" {
id = 230
node = "pve1"
image = "local:vztmpl/old.tar.zst" # first
template = true
rootfs { storage = "local-lvm" }
}
task "container" "copy" {
id = 221
clone = 230
full = true
storage = "local-lvm" # of the clone
ssh_keys = ["` + keyOfEve + `"]
}
`

var containerEdits = []argumentEdit{
	{"container.ssh_keys", withoutBob, takesEffect, "! pct exec 220 -- grep bob" + rootsKeys + " && pct exec 220 -- grep ann" + rootsKeys, "", nil},
	{"container.ssh_keys", []string{`["` + keyOfAnn + `"]`, "[]"}, takesEffect, "! pct exec 220 -- grep ann" + rootsKeys, "", nil},
	{"container.password", otherPassword, takesEffect, hasNewHash, "", nil},
	{"container.image", []string{"old.tar.zst\"\npassword", "new.tar.zst\"\npassword"}, isDrift, impossible, atCreation, nil},
	{"container.checksum", []string{
		"local:vztmpl/old.tar.zst\"\npassword", "https://example.com/a.tar.zst\"\nchecksum = \"sha256:" + strings.Repeat("0", 64) + "\"\npassword",
	}, isDrift, impossible, "checksum = sha256:", nil},
	{"container.clone", []string{"clone = 230", "clone = 220"}, isDrift, impossible, atCreation, nil},
	{"container.full", []string{"full = true", "full = false"}, isDrift, impossible, atCreation, nil},
	{"container.storage", []string{`"local-lvm" # of the clone`, `"local"`}, isDrift, impossible, "move_disk", nil},
	{"container.node", []string{"220\nnode = \"pve1\"", "220\nnode = \"pve2\""}, isDrift,
		"test -e /etc/pve/nodes/pve2/lxc/220.conf", "pct migrate", byPasting(`(pct migrate .*? --restart)`)},
}

const vmsToEdit = `task "vm" "first" {
id = 240
node = "pve1" # first
template = true
disk "scsi0" {
storage = "local"
format = "qcow2" # first
size = "1G"
}
}
task "vm" "copy" {
id = 241
state = "stopped"
clone = 240
}
task "vm" "web" {
id = 242
node = "pve1" # web
state = "stopped"
disk "scsi0" {
storage = "local" # web
format = "raw"
image = "local:import/old.raw"
}
# more disks
cloud_init { storage = "local-lvm" }
}
`

const secondDisk = "disk \"scsi1\" {\nstorage = \"local\"\nimage = \"local:import/new.raw\" # second\n}"

var vmEdits = []argumentEdit{
	{"vm.clone", []string{"clone = 240", "clone = 100"}, isDrift, impossible, atCreation, nil},
	{"vm.full", []string{"clone = 240", "clone = 240\nfull = true"}, isDrift, impossible, "move_disk", nil},
	{"vm.storage", []string{"clone = 240", "clone = 240\nstorage = \"local-lvm\""}, isDrift, impossible, "move_disk", nil},
	{"vm.disk.image", []string{"old.raw", "new.raw"}, isDrift, impossible, atCreation, nil},
	{"vm.disk.checksum", []string{"local:import/old.raw", "https://example.com/a.raw\"\nchecksum = \"sha256:" + strings.Repeat("0", 64)},
		isDrift, impossible, "checksum = sha256:", nil},
	{"vm.disk.image", []string{"# more disks", secondDisk}, takesEffect, "qm config 242 | grep ^scsi1", "", nil},
	{"vm.disk.image", []string{`new.raw" # second`, `old.raw"`}, isDrift, impossible, "disk.scsi1.image", nil},
	{"vm.disk.format", []string{`"raw"`, `"qcow2"`}, isDrift, "qm config 242 | grep ^scsi0.*qcow2", "qm disk move", byPasting(`(qm disk move .*? --delete 1)`)},
	{"vm.cloud_init.storage", []string{`{ storage = "local-lvm" }`, `{ storage = "local" }`}, isDrift,
		"qm config 242 | grep local:.*cloudinit", "qm set 242", byPasting(`(qm set 242 --delete \w+)`)},
	{"vm.node", []string{`"pve1" # web`, `"pve2"`}, isDrift,
		"test -e /etc/pve/nodes/pve2/qemu-server/242.conf", "qm migrate", byPasting(`(qm migrate .*? --with-local-disks)`)},
}

const objectsToEdit = `task "api_object" "push" {
path = "/cluster/notifications/endpoints/gotify/phone"
key = "name"
values = { server = "https://gotify.example.com" }
create = { comment = "first" }
secrets = { token = secret.one }
}
task "local_disk" "tank" {
hosts = ["pve1"]
type = "zfspool"
raid = "single"
disks = ["/dev/disk/by-id/ata-SPARE"]
compression = "lz4"
}
task "acme" "public" {
directory = "https://acme.zerossl.com/v2/DV90"
contact = ["ops@example.com"]
accept_terms = true
eab_key_id = "kid"
eab_key = secret.one
}
task "account" "ann" {
hosts = ["pve1"]
name = "ann"
}
`

const hasSecondToken = "grep -q second-s3cret /etc/pve/priv/notifications.cfg"

var otherToken = []string{"token = secret.one", "token = secret.two"}

var objectEdits = []argumentEdit{
	{"api_object.secrets", otherToken, takesEffect, hasSecondToken, "", nil},
	// Only the record can show the edit of a value that Proxmox VE encodes.
	{"api_object.secrets", []string{"token = secret.two", `token = "é${secret.one}"`}, takesEffect, "grep -q first-s3cret /etc/pve/priv/notifications.cfg", "", nil},
	{"api_object.create", []string{`"first"`, `"second"`}, isDrift, "grep 'comment second' /etc/pve/notifications.cfg", `to "values"`,
		byEditing("create = { comment = \"second\" }\n", "", "values = { ", `values = { comment = "second", `)},
	{"local_disk.compression", []string{`"lz4"`, `"zstd"`}, isDrift, "zfs get compression tank | grep zstd", "zfs set", byPasting(`(zfs set \S+ \w+)`)},
	{"local_disk.ashift", []string{`raid = "single"`, "raid = \"single\"\nashift = 13"}, isDrift, impossible, atCreation, nil},
	{"acme.eab_key_id", []string{`"kid"`, `"other"`}, isDrift, impossible, atCreation, nil},
	{"acme.eab_key", []string{"eab_key = secret.one", "eab_key = secret.two"}, isDrift,
		"test -e /etc/pve/priv/acme/second", `changing "account"`, byEditing("accept_terms", "account = \"second\"\naccept_terms")},
	{"account.system", []string{`name = "ann"`, "name = \"ann\"\nsystem = true"}, isDrift,
		"id ann | grep uid=900", "set uid", byEditing("system = true", "system = true\nuid = 900")},
}

func onCreatedSite(t *testing.T, name, tasks string, story func(t *testing.T, s *editedSite)) {
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) { story(t, newCreatedSite(t, tasks)) })
	})
}

func TestScenarioEditsAfterCreation(t *testing.T) {
	t.Parallel()
	onCreatedSite(t, "containers", containerToEdit+clonedContainer, func(t *testing.T, s *editedSite) {
		assert.True(t, s.holds("pct exec 221 -- grep eve"+rootsKeys), "a clone gets its keys")
		s.play(containerEdits)
		assert.False(t, s.holds("grep -r s3cret /etc/pve"))
	})
	onCreatedSite(t, "VMs", vmsToEdit, func(_ *testing.T, s *editedSite) { s.play(vmEdits) })
	onCreatedSite(t, "objects", objectsToEdit, func(_ *testing.T, s *editedSite) { s.play(objectEdits) })
}

func TestAnUnreadableSecretOfAnExistingObjectIsWrittenOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		// Proxmox VE encodes this token, so pxrun cannot compare it with the file.
		const endpoint = "/cluster/notifications/endpoints/gotify"
		s := newCreatedSite(t, taskOf("api_object", "push", `path = "`+endpoint+`/phone"`, `key = "name"`,
			`values = { server = "https://gotify.example.com" }`, `secrets = { token = "é${secret.one}" }`))
		s.shell("pvesh set " + endpoint + "/phone --token leaked; rm -r /etc/pve/priv/pxrun-applied")
		s.requireDrift("token")
		s.apply(0)
		s.shell("grep -q first-s3cret /etc/pve/priv/notifications.cfg")
		s.requireSettled()
	})
}

func (s *editedSite) requireDrift(text string) {
	s.t.Helper()
	require.Contains(s.t, s.expect(engine.ExitChanges, "drift", "-i", s.dir), text)
}

func TestScenarioRecordsFollowTheirGuest(t *testing.T) {
	t.Parallel()
	onCreatedSite(t, "accepted, moved and replaced", containerToEdit, func(t *testing.T, s *editedSite) {
		s.replace(otherArchive...)
		byAccepting(s)
		s.requireSettled()
		s.apply(0)
		s.shell("pct migrate 220 pve2 --restart")
		s.requireSettled()
		s.replace("new.tar.zst", "old.tar.zst")
		s.requireDrift("image")
		s.shellOn("pve2", "pct stop 220; pct destroy 220")
		s.shell("pct create 220 local:vztmpl/old.tar.zst --hostname app --rootfs local-lvm:8 --net0 name=eth0,bridge=vmbr0")
		s.requireSettled()
		s.replace("id = 220", "id = 220\nname = \"app\"\nensure = \"absent\"")
		s.apply(0)
		assert.Empty(t, s.shell("ls "+records))
	})
	onCreatedSite(t, "stopped, and rolled back", containerToEdit, func(t *testing.T, s *editedSite) {
		s.shell(fmt.Sprintf("pct exec 220 -- sh -c 'echo %s >>%s; cp %[2]s /root/old'; pct stop 220", keyOfEve, rootsKeys))
		s.replace(withoutBob...)
		s.apply(0)
		byPasting(`(pct start 220)`)(s)
		s.apply(0)
		const isRevoked = "! pct exec 220 -- grep bob" + rootsKeys + " && pct exec 220 -- grep eve" + rootsKeys
		assert.True(t, s.holds(isRevoked))
		s.shell("pct exec 220 -- cp /root/old" + rootsKeys) // as a restore does
		s.requireDrift("ssh_keys")
		s.shell("pct stop 220")
		s.replace(append(otherPassword, "id = 220", "id = 220\nstate = \"running\"")...)
		s.apply(0)
		assert.True(t, s.holds(hasNewHash))
		assert.False(t, s.holds(isRevoked), "the plan could not show this change")
		s.apply(0)
		assert.True(t, s.holds(isRevoked))
		s.requireSettled()
	})
}

// Earlier releases kept no records.
func TestScenarioObjectsWithoutARecord(t *testing.T) {
	t.Parallel()
	onCreatedSite(t, "unchanged", containerToEdit+vmsToEdit+objectsToEdit, func(t *testing.T, s *editedSite) {
		s.shell("rm -r " + records + "; zfs set compression=off tank")
		s.shell(`echo 'root:$y$j9T$byhand$byhandbyhandbyhandbyhand' | pct exec 220 -- chpasswd -e`)
		s.requireSettled()
		s.expect(0, "plan", "site", "--detailed-exitcode", "-i", s.dir)
		require.False(t, s.holds("test -e "+records), "a plan has written")
		s.apply(0)
		assert.True(t, s.holds("pct exec 220 -- grep byhand /etc/shadow"))
		s.requireSettled()
		for _, e := range []argumentEdit{containerEdits[3], vmEdits[0], objectEdits[3]} {
			s.edit(e)
		}
	})
	onCreatedSite(t, "edited", containerToEdit+strings.ReplaceAll(objectsToEdit, "eab_key = secret.one", "eab_key = secret.two"), func(t *testing.T, s *editedSite) {
		s.shell("rm -r " + records)
		s.replace(append(withoutBob, "password = secret.one", "password = secret.two", otherToken[0], otherToken[1])...)
		s.apply(0)
		assert.True(t, s.holds(hasNewHash+" && "+hasSecondToken+" && ! pct exec 220 -- grep bob"+rootsKeys))
		s.requireSettled()
	})
	onCreatedSite(t, "key revoked in the container", containerToEdit, func(t *testing.T, s *editedSite) {
		s.shell("rm -r " + records + "; pct exec 220 -- sed -i /bob/d" + rootsKeys)
		s.apply(0)
		assert.False(t, s.holds("pct exec 220 -- grep bob"+rootsKeys))
		byPasting(`(pct exec 220 .*? bob')`)(s)
		s.requireSettled()
	})
}
