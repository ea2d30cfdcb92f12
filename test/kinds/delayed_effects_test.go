package kinds_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/testkit/admin"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/storage"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// inUseSetup gives the cluster what its guests need.
const inUseSetup = `
pveceph pool create vm --pg_num 8 --add_storages 1
pveceph pool create scratch --pg_num 8
pvesm set shared-disks --content images,rootdir,iso,snippets
mkdir -p /srv/shared-disks/template/iso /srv/shared-disks/snippets /srv/shared-disks/vault /srv/spare /srv/media /srv/other
touch /srv/shared-disks/template/iso/tools.iso /srv/shared-disks/template/iso/old.iso
echo '#!/bin/sh' >/srv/shared-disks/snippets/hook.sh; chmod +x /srv/shared-disks/snippets/hook.sh
pvesm add dir vault --path /srv/shared-disks/vault --shared 1 --content backup --prune-backups keep-daily=7
pvesm add dir spare --path /srv/spare --content images --nodes pve1
zfs create tank/media; zfs snapshot tank/media@monday; zfs create tank/empty
pvesh create /cluster/mapping/dir --id media --map node=pve1,path=/srv/media --map node=pve2,path=/srv
pvesh create /cluster/sdn/zones --zone dmz --type simple
pvesh create /cluster/sdn/vnets --vnet front --zone dmz --vlanaware 1
pvesh create /cluster/sdn/vnets --vnet idle --zone dmz
pvesh set /cluster/sdn`

// inUseJobs protects the guests. The job "brief" keeps only one backup.
const inUseJobs = `
pvesh create /pools --poolid test; pvesh create /pools --poolid plain
qm set 111 --scsi5 local-zfs:1; qm set 111 --delete scsi5
ha-manager add vm:110 --state started
ha-manager rules add node-affinity home --resources vm:110 --nodes pve1:2,pve2:1
pvesr create-local-job 111-0 pve2 --schedule 'sun 04:00'; pvesr run --id 111-0
pvesh create /cluster/backup --id nightly --schedule 02:00 --storage vault --pool prod
pvesh create /cluster/backup --id brief --schedule 03:00 --storage vault --pool test --prune-backups keep-last=1`

var inUseGuests = []guest.Spec{
	{ID: 110, Name: "web", Pool: "prod", Disks: []guest.Disk{{Storage: "vm", SizeGiB: 1}}},
	{ID: 111, Name: "db", Disks: []guest.Disk{{Storage: "local-zfs", SizeGiB: 1}, {Storage: "local-zfs", SizeGiB: 1}}},
	{
		ID: 112, Name: "files", Type: "lxc", Pool: "prod",
		Disks:   []guest.Disk{{Storage: "local-lvm", SizeGiB: 1}, {Storage: "local-lvm", SizeGiB: 1}},
		Options: map[string]string{"net0": "name=eth0,bridge=vmbr7,ip=dhcp,type=veth", "mp1": "/tank/media,mp=/media"},
	},
	{
		ID: 113, Name: "player", Pool: "lab", Snapshots: []string{"before"}, Disks: []guest.Disk{{Storage: "shared-disks", SizeGiB: 1}},
		Options: map[string]string{
			"net0": "virtio=BC:24:11:00:01:13,bridge=front,tag=5", "net1": "virtio=BC:24:11:00:02:13,bridge=vmbr7,mtu=1500",
			"ide2": "shared-disks:iso/tools.iso,media=cdrom", "virtiofs0": "media", "hookscript": "shared-disks:snippets/hook.sh",
		},
	},
}

// clusterInUse has HA, Ceph, replication, and five days of backups. Its guests run on pve1.
type clusterInUse struct{ *site }

func newClusterInUse(t *testing.T) clusterInUse { return newClusterInUseWith(t) }

// newClusterInUseWith takes the names of further needs.
func newClusterInUseWith(t *testing.T, more ...string) clusterInUse {
	s := newFittedSite(t, 3, append([]string{"Ceph", "ZFS", "shared storage"}, more...), func(spec *lab.Spec, f *lab.Formed) {
		f.Guests = nil
		for i := range spec.Hosts {
			spec.Hosts[i].Bridges = []string{"vmbr7", "vmbr8"}
		}
	})
	t.Cleanup(s.close)
	s.shell("ceph osd unset noscrub" + inUseSetup)
	for _, g := range inUseGuests {
		g.Running = true
		require.NoError(t, s.lab.AddGuest(t.Context(), "pve1", g))
	}
	for _, b := range []storage.Backup{{Kind: "vm", ID: 110}, {Kind: "ct", ID: 112}} {
		for days := 1; days <= 5; days++ {
			b.Time = s.lab.TimeOfDay().AddDate(0, 0, -days)
			require.NoError(t, s.lab.Storage().PutBackup("pve1", "/srv/shared-disks/vault", b))
		}
	}
	s.shell(inUseJobs)
	<-time.After(30 * time.Second) // HA takes over
	return clusterInUse{s}
}

// runJobs runs each backup job and each replication job once. A job may fail.
func (c clusterInUse) runJobs() {
	var jobs []map[string]any
	require.NoError(c.t, json.Unmarshal([]byte(c.shell("pvesh get /cluster/backup --output-format json")), &jobs))
	script := "pvesr run --id 111-0 || true\n"
	for _, job := range jobs {
		script += vzdumpOf(job) + " || true\n"
	}
	c.shell(script)
}

// vzdumpOf is the command of a backup job.
func vzdumpOf(job map[string]any) string {
	command := "vzdump"
	for _, option := range []string{"storage", "pool", "vmid", "all", "exclude", "remove", "mode"} {
		if value, set := job[option]; set {
			command += fmt.Sprintf(" --%s %v", option, value)
		}
	}
	if keep, set := job["prune-backups"].(map[string]any); set {
		var parts []string
		for name, count := range keep {
			parts = append(parts, fmt.Sprintf("%s=%v", name, count))
		}
		command += " --prune-backups " + strings.Join(parts, ",")
	}
	return command
}

// restartGuests stops and starts each running guest, and returns the failures.
func (c clusterInUse) restartGuests() (failures []error) {
	ctx, guests := c.t.Context(), c.lab.Guests()
	places := guests.Places()
	for _, id := range slices.Sorted(maps.Keys(places)) {
		node, sid := places[id][0], fmt.Sprint("vm:", id)
		if id == 112 {
			sid = "ct:112"
		}
		require.NoError(c.t, guests.Shutdown(ctx, node, sid, 0))
		if err := guests.Start(ctx, node, sid); err != nil && len(guests.Where(id)) == 0 { // HA may be faster
			failures = append(failures, fmt.Errorf("%s: %w", sid, err))
		}
	}
	return failures
}

// declareEdit writes tasks, each as "MODULE ARGUMENTS". accepted is added to the last one.
func (c clusterInUse) declareEdit(edit, accepted string) {
	tasks := strings.Split(edit, " THEN ")
	tasks[len(tasks)-1] += "; " + accepted
	var text string
	for i, task := range tasks {
		name, arguments, _ := strings.Cut(task, " ")
		label := fmt.Sprint("edit", i)
		for _, g := range inUseGuests {
			if strings.HasPrefix(arguments, fmt.Sprint("id = ", g.ID)) {
				label = g.Name
			}
		}
		text += fmt.Sprintf("task %q %q {\n%s\n}\n", strings.TrimSuffix(name, ";"), label, strings.ReplaceAll(arguments, "; ", "\n"))
	}
	c.declare(text)
}

// apply applies an edit and runs the jobs. It requires that the plan has named each stop and each loss, and that the
// running guests can still start. It returns the plan, and whether any guest has stopped or any data is gone.
func (c clusterInUse) apply(t *testing.T, edit string) (plan string, harmed bool) {
	c.declareEdit(edit, "")
	before, outages := admin.Observe(c.lab), len(c.lab.Guests().Outages())
	announced := admin.Plans(c.lab)
	code, plan := c.run("apply", "site", "--auto-approve", "-i", c.dir)
	assert.Zero(t, code, "%s\n%s", edit, plan)
	c.runJobs()
	unnamed := lists.Without(announced().Unnamed(before), "partly/raw-command") // the result below also covers a command's harm
	assert.Empty(t, unnamed, "%s\n%s", edit, plan)
	lost, _ := before.Lost()
	harmed = len(lost)+len(admin.Downtimes(c.lab.Guests().Outages()[outages:])) > 0
	c.shell("rm -f /srv/shared-disks/vault/dump/*.vma /srv/shared-disks/vault/dump/*.tar") // the next edit's jobs would prune today's backups
	assert.Empty(t, c.restartGuests(), "%s\n%s", edit, plan)
	return plan, harmed
}

var (
	printedOverride = regexp.MustCompile(`override:? .*?(\w+ = (?:\[.*?\]|true|".*?"))`)
	printedProblem  = regexp.MustCompile(`problem: (\S+)`)
	nothingIsLost   = regexp.MustCompile(`Cannot be undone +nothing`)
)

func namesLoss(plan string) bool {
	return strings.Contains(plan, "Cannot be undone") && !nothingIsLost.MatchString(plan)
}

// refuse requires that an edit is refused. It returns the argument or the flags that accept the refusal, or "".
func (c clusterInUse) refuse(t *testing.T, edit string) (override string) {
	c.declareEdit(edit, "")
	code, out := c.run("plan", "site", "-v", "-i", c.dir)
	assert.Equal(t, engine.ExitRefused, code, "%s\n%s", edit, out)
	assert.NotContains(t, out, "rename_from", edit)
	for _, m := range printedProblem.FindAllStringSubmatch(out, -1) {
		override += "--accept " + m[1] + " "
	}
	if m := printedOverride.FindStringSubmatch(strings.Join(strings.Fields(out), " ")); m != nil {
		return m[1]
	}
	return override
}

func inUse(t *testing.T, story func(t *testing.T, c clusterInUse)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) { story(t, newClusterInUse(t)) })
}

func TestScenarioAnEditNamesTheGuestsThatLoseTheirBackupJob(t *testing.T) {
	inUse(t, func(t *testing.T, c clusterInUse) {
		for _, edit := range []string{
			`pool id = "prod"; guests = [112]`,
			`pool id = "prod"; release_members = true` + absent,
			`pool id = "plain"; guests = [110]; take_from = ["prod"]`,
			`vm id = 110; pool = "plain"`,
			apiEdit + `"/cluster/backup/nightly"` + absent,
			nightlyJob + `guests = [112]`,
		} {
			c.declareEdit(edit, "")
			assert.Regexp(t, `Turned off +the backups of guest 110`, c.expect(0, "plan", "site", "-i", c.dir), edit)
		}
	})
}

func TestScenarioARetentionIsJudgedByTheBackupsThatItWouldPrune(t *testing.T) {
	inUse(t, func(t *testing.T, c clusterInUse) {
		plan := func(edit string) string {
			c.declareEdit(edit, "")
			return c.expect(0, "plan", "site", "-i", c.dir)
		}
		const local = `storage id = "local"; prune_backups = "keep-last=1"`
		require.NoError(t, c.lab.AddGuest(t.Context(), "pve2", guest.Spec{ID: 120}))
		assert.False(t, namesLoss(plan(local)))
		require.NoError(t, c.lab.Storage().PutBackup("pve2", "/var/lib/vz", storage.Backup{Kind: "vm", ID: 120, Time: c.lab.TimeOfDay()}))
		assert.Contains(t, strings.Join(strings.Fields(plan(local)), " "), "next backup of guest 120")

		// Without its job, a guest gets the storage's retention.
		assert.False(t, namesLoss(plan(`backup_job id = "nightly"`+absent)))
		c.shell("pvesh set /cluster/backup/nightly --prune-backups keep-daily=30")
		assert.True(t, namesLoss(plan(`backup_job id = "nightly"`+absent)))
	})
}

func TestScenarioTheAPIIsNoWayAroundAGuard(t *testing.T) {
	inUse(t, func(t *testing.T, c clusterInUse) {
		c.declareEdit(dbConfig+`values = { delete = "unused0" }`, "")
		c.expect(engine.ExitInvalid, "plan", "site", "-i", c.dir)

		c.shell("qm migrate 111 pve2 --online --with-local-disks; ha-manager add vm:111 --state ignored")
		c.lab.Machine("pve2").PowerOff()
		<-time.After(time.Minute)
		c.declareEdit(apiEdit+`"/cluster/ha/resources/vm:111"; values = { state = "started" }`, "")
		assert.Contains(t, c.expect(engine.ExitRefused, "plan", "site", "-i", c.dir, "--accept", "offline:pve2"), "ha_resource")
	})
}

func TestScenarioAnAPIRuleDoesNotRecoverAReplica(t *testing.T) {
	inUse(t, func(t *testing.T, c clusterInUse) {
		c.shell("qm migrate 111 pve2 --online --with-local-disks; ha-manager add vm:111\n" +
			"ha-manager rules add node-affinity tied --resources vm:111 --nodes pve2 --strict 1; sleep 60")
		c.lab.Machine("pve2").PowerOff()
		<-time.After(time.Minute)
		const rule = apiEdit + `"/cluster/ha/rules/tied"; always = ["type"]`
		plan := []string{"plan", "site", "-i", c.dir, "--accept", "offline:pve2"}
		c.declareEdit(rule+`; values = { type = "node-affinity", comment = "db" }`, "")
		assert.False(t, namesLoss(c.expect(0, plan...)))
		for _, edit := range []string{absent, `; values = { type = "node-affinity", nodes = "pve1,pve2" }`} {
			c.declareEdit(rule+edit, "")
			assert.Contains(t, c.expect(engine.ExitRefused, plan...), "unreplicated_data:vm111", edit)
			assert.Contains(t, c.expect(0, append(plan, "--accept", "unreplicated_data:vm111")...), "loses all data", edit)
		}
	})
}

// The job is planned before its storage exists, and again in the run, which finds the backups of the vault or none.
func TestScenarioANewStorageMayHaveBackups(t *testing.T) {
	inUse(t, func(t *testing.T, c clusterInUse) {
		c.declareEdit(apiEdit+`"/storage/raw"; key = "storage"; `+
			`values = { type = "dir", path = "/srv/raw", content = "backup", prune-backups = "keep-last=9" }`, "")
		assert.True(t, namesLoss(c.expect(0, "plan", "site", "-i", c.dir)))

		c.shell("pvesh delete /cluster/backup/nightly; pvesh delete /cluster/backup/brief; pvesm remove vault")
		const edit = `storage id = %[1]q; type = "dir"; path = "/srv/shared-disks/%[1]s"; content = ["backup"] THEN ` +
			`backup_job id = %[1]q; storage = %[1]q; schedule = "04:00"; guests = [110]; prune_backups = "keep-last=2"`
		for _, id := range []string{"empty", "vault"} {
			plan, _ := c.apply(t, fmt.Sprintf(edit, id))
			assert.True(t, namesLoss(plan), plan)
			left := strings.Count(c.shell("ls /srv/shared-disks/vault/dump"), "vzdump-qemu-110")
			assert.Equal(t, id == "vault", left < 5, "%d of five backups are left", left)
		}
	})
}

const (
	apiEdit    = `api_object path = `
	absent     = `; ensure = "absent"`
	applySDN   = ` THEN sdn_apply`
	onPve1     = `hosts = ["pve1"]; `
	dbConfig   = apiEdit + `"/nodes/pve1/qemu/111/config"; `
	mapPve2    = `map {; node = "pve2"; path = "/srv"; }`
	homeRule   = `ha_rule name = "home"; type = "node-affinity"; resources = ["vm:110"]; `
	nightlyJob = `backup_job id = "nightly"; schedule = "02:00"; storage = "vault"; `
	briefJob   = `backup_job id = "brief"; schedule = "03:00"; storage = "vault"; `
)

var (
	_ = addEdits("guests", editTable{forbidden: forbiddenEdits, acceptable: acceptableEdits, harmless: harmlessEdits, named: namedEdits})
	_ = addEdits("API", editTable{named: namedAPIEdits})
)

var forbiddenEdits = []string{
	`vm id = 110; template = true`,
	`ha_group name = "far"; nodes = { pve3 = 1 }; resources = ["ct:112"]`,
	`container id = 112; memory = 1024 THEN ha_resource resources = ["ct:112"] THEN ` +
		`ha_rule name = "far"; type = "node-affinity"; resources = ["ct:112"]; nodes = { pve3 = 1 }`,
	`vm id = 111; disk "scsi1" { ensure = "absent" }`,
	`vm id = 111; disk "scsi1" { size = "512M" }`,
	`vm id = 111; disk "scsi1" { storage = "local-lvm" }`,
	`vm id = 110; nic "net0" { bridge = "vmbr9" }`,
	`vm id = 110; cdrom "ide2" { image = "shared-disks:iso/missing.iso" }`,
	`vm id = 110; device "virtiofs0" { mapping = "missing" }`,
	`container id = 112; nic "net0" { bridge = "vmbr9" }`,
	`container id = 112; unprivileged = false`,
	`container id = 112; rootfs { size = "512M" }`,
	`image storage = "shared-disks"; name = "tools.iso"` + absent,
	`image storage = "shared-disks"; name = "hook.sh"; type = "snippets"` + absent,
	`storage id = "shared-disks"; path = "/srv/other"`,
	`ceph_pool name = "vm"; destroy = "vm"` + absent,
	`vm id = 110; options = { hookscript = "shared-disks:snippets/missing.sh" }`,
	`container id = 112; mount "mp2" {; volume = "/srv/missing"; path = "/mnt/missing"; }`,
	`storage id = "local-lvm"` + absent,
	`network ` + onPve1 + `bridge "vmbr7" { ensure = "absent" }`,
	`storage id = "local-zfs"; pool = "tank/empty"`,
	`ceph_osd ids = [0]` + absent,
	`service ` + onPve1 + `name = "pve-cluster"; state = "stopped"`,
	`service ` + onPve1 + `name = "corosync"; state = "stopped"`,
	`service ` + onPve1 + `name = "watchdog-mux"; state = "stopped"`,
	apiEdit + `"/cluster/ha/resources/vm:110"; values = { state = "stopped" }`,
}

var acceptableEdits = []string{
	`vm id = 110; cores = 512`,
	`vm id = 111; allow_blank = ["local-zfs:*"]; disk "scsi2" {; storage = "local-lvm"; size = "1G"; }`,
	`vm id = 113; nic "net0" { bridge = "idle" }`,
	`storage id = "local-lvm"; disable = true`,
	`storage id = "local-lvm"; nodes = ["pve2"]`,
	`storage id = "local-lvm"; content = ["images"]`,
	`storage id = "shared-disks"; content = ["rootdir", "iso", "snippets"]`,
	`storage id = "shared-disks"; content = ["images", "snippets"]`,
	`storage id = "vm"; nodes = ["pve2", "pve3"]`,
	`storage id = "local-zfs"; nodes = ["pve1"]`,
	`storage id = "vault"; disable = true`,
	`storage id = "vault"; content = ["iso"]`,
	`service ` + onPve1 + `name = "ceph.target"; state = "restarted"`,
	`service ` + onPve1 + `name = "networking"; state = "restarted"`,
	`network ` + onPve1 + `bridge "vmbr7" { mtu = 1400 }`,
	`network ` + onPve1 + `bridge "vmbr7" { vlan_aware = true }`,
	`mapping_dir name = "media"` + absent,
	`mapping_dir name = "media"; ` + mapPve2,
	`service ` + onPve1 + `name = "pve-guests"; state = "stopped"`,
	`package ` + onPve1 + `names = ["qemu-server"]; state = "absent"`,
	`package ` + onPve1 + `names = ["pve-container"]; state = "absent"`,
	`package ` + onPve1 + `names = ["pve-qemu-kvm"]; state = "absent"`,
	`package ` + onPve1 + `names = ["ceph-osd"]; state = "absent"`,
	`package ` + onPve1 + `names = ["zfsutils-linux"]; state = "absent"`,
	`pool id = "prod"` + absent,
	`ceph_pool name = "vm"; size = 2`,
	`ceph_pool name = "vm"; min_size = 1`,
	`zfs_dataset ` + onPve1 + `name = "tank/media"; allow_destroy = ["tank/media"]` + absent,
	`zfs_dataset ` + onPve1 + `name = "tank/media"; properties = { mountpoint = "/mnt/moved" }`,
	`file ` + onPve1 + `path = "/srv/media"; state = "absent"`,
	`file ` + onPve1 + `path = "/srv/shared-disks/images"; state = "absent"; recursive = true`,
	apiEdit + `"/storage/local-lvm"` + absent,
	apiEdit + `"/storage/local-lvm"; values = { disable = 1 }`,
	apiEdit + `"/storage/local-lvm"; values = { nodes = "pve2" }`,
	apiEdit + `"/storage/local-lvm"; values = { content = "images" }`,
	apiEdit + `"/cluster/mapping/dir/media"` + absent,
	apiEdit + `"/cluster/mapping/dir/media"; values = { map = ["node=pve2,path=/srv"] }`,
	apiEdit + `"/cluster/sdn/vnets/front"` + absent + applySDN,
	apiEdit + `"/cluster/sdn/vnets/front"; remove = ["vlanaware"]` + applySDN,
	apiEdit + `"/cluster/sdn/zones/dmz"; values = { nodes = "pve2" }` + applySDN,
}

var harmlessEdits = []string{
	`storage id = "vault"; prune_backups = "keep-daily=14"`,
	`storage id = "local-zfs"; nodes = ["pve1", "pve2"]`,
	`storage id = "local-zfs"; content = ["images"]`,
	`storage id = "spare"; disable = true`,
	`storage id = "spare"` + absent,
	`image storage = "shared-disks"; name = "agent.yaml"; content = "#cloud-config"`,
	`vm id = 111; disk "scsi1" { size = "2G" }`,
	`container id = 112; rootfs { size = "2G" }`,
	nightlyJob + `pool = "prod"; prune_backups = "keep-daily=20,keep-weekly=4"`,
	briefJob + `pool = "test"; enabled = false`,
	apiEdit + `"/storage/vault"; values = { prune-backups = "keep-daily=30" }`,
	apiEdit + `"/cluster/backup/nightly"; values = { prune-backups = "keep-daily=30,keep-weekly=4" }`,
	apiEdit + `"/storage/local-lvm"; values = { nodes = "pve1,pve2" }`,
	dbConfig + `values = { onboot = 1 }`,
	`replication guest = 111; target = "pve2"; rate = 50`,
	`vm id = 111; disk "scsi1" { ssd = true }`,
	`vm id = 110; disk "scsi0" { options = { replicate = false } }`,
	`vm id = 111; pool = "prod"`,
	`container id = 112; mount "mp0" { backup = true }`,
	`pool id = "lab"; guests = []`,
	`mapping_dir name = "media"; map {; node = "pve1"; path = "/srv/media"; }`,
	`network ` + onPve1 + `bridge "vmbr8" { ensure = "absent" }`,
	homeRule + `nodes = { pve1 = 2, pve3 = 1 }; strict = true`,
	`ha_resource resources = ["vm:110"]; max_restart = 3`,
	`ha_resource resources = ["vm:110"]` + absent,
	`ha_group name = "anywhere"; nodes = { pve1 = 1, pve2 = 1 }; resources = ["vm:111"]`,
	`ceph_pool name = "vm"; autoscale = "off"`,
	`ceph_flag flag = "noout"`,
	`zfs_dataset ` + onPve1 + `name = "tank/media"; properties = { compression = "zstd" }`,
}

var namedEdits = []string{
	`storage id = "vault"; prune_backups = "keep-daily=5"`,
	nightlyJob + `pool = "prod"; prune_backups = "keep-daily=4"`,
	`pool id = "test"; guests = [110]; take_from = ["prod"]`,
	briefJob + `guests = [112]`,
	`vm id = 111; disk "scsi1" { options = { replicate = false } }`,
	`replication guest = 111; target = "pve2"` + absent,
	`vm id = 111; name = "db"; disk "scsi1" { ensure = "absent" }`,
	`move_disk guest = 110; disk = "scsi0"; storage = "shared-disks"; delete_source = true`,
	`zfs_dataset ` + onPve1 + `name = "tank/empty"; allow_destroy = ["tank/empty"]` + absent,
	`vm id = 113; memory = 256; restart = true`,
	`container id = 112; state = "stopped"`,
	`ha_resource resources = ["vm:110"]; state = "disabled"`,
}

var namedAPIEdits = []string{
	apiEdit + `"/storage/vault"; values = { prune-backups = "keep-daily=5" }`,
	apiEdit + `"/cluster/backup/nightly"; values = { prune-backups = "keep-daily=4" }`,
	`vm id = 110; pool = "test"`,
	apiEdit + `"/cluster/backup/brief"; values = { vmid = "112" }; remove = ["pool"]`,
	dbConfig + `remove = ["unused0"]`,
	dbConfig + `values = { scsi1 = "local-zfs:vm-111-disk-1,replicate=0,size=1G" }`,
}
