package provision

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/plan/gueststart"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/stretchr/testify/require"
)

// openRecovery is the record of a recovery of guest 200, with the settings that its end makes.
func openRecovery(back ...string) canned.Fact {
	return canned.Says(`cd /etc/pve/priv.*pxrun-recovery`, fmt.Sprintf(
		`{"format":1,"newest":%d,"storages":["pbs"],"guests":[200],"back":[%s]}`,
		canned.Now-86400, strings.Join(back, ",")))
}

// nightly is a backup job to pbs.
func nightly(fields string) canned.Fact {
	return canned.Says(`get /cluster/backup`, `[{"id":"nightly","storage":"pbs",`+fields+`}]`)
}

func declaredWeb(args string) canned.Fact {
	return canned.Declared(vmModule(), "web", "id = 200\n"+args)
}

func TestARecoveryIsRefused(t *testing.T) {
	oldStorage := archived(200, archivedDisk("old", "1G"))
	oldBridge := archived(200, "net0: virtio=BC:24:11:00:02:00,bridge=vmbr7")
	backedUpSince := canned.All(openRecovery(), stored("pbs", backupEntry(200, 0)))
	twoLarge := canned.All(
		stored("pbs", backupEntry(200, 1), backupEntry(201, 1)),
		archived(200, archivedDisk("ceph", "60G")),
		archived(201, archivedDisk("ceph", "60G")),
	)
	canned.Table{
		"no backups":     {Given: stored("pbs"), Refused: "no storage has a backup"},
		"no such source": {Args: `from = ["nas"]`, Refused: "there is no storage nas"},
		"a named guest without a backup": {
			Args:    "guests = [555]",
			Refused: "guest 555 has no backup",
		},
		"no key": {
			Given: canned.All(
				stored("pbs", backupEntry(200, 1, encrypted)),
				canned.Fails(`extractconfig`, "bad key"),
			),
			Refused: `encrypted with the key ab:cd.*except = \[200\]`,
		},
		"a config that cannot be read": {
			Given:   canned.Fails(`extractconfig`, "bad chunk"),
			Refused: "bad chunk",
		},
		"tags that cannot be read": {
			Args:    `guest_tags = ["dns"]`,
			Given:   canned.Fails(`extractconfig`, "bad chunk"),
			Refused: "saw: the configuration in[^\n]*\n  wanted: a readable backup",
		},
		"an answer that makes no sense": {
			Given:   canned.Says(`extractconfig`, "{"),
			Refused: "a backup that can be checked",
		},
		"a missing storage": {
			Given:   oldStorage,
			Refused: `pve1, pve2, pve3: there is no storage old.*storages = { "old" = "OTHER" }`,
		},
		"a missing storage and a node that is off": {
			Given:   canned.All(oldStorage, canned.Off("pve1")),
			Refused: `storages = { "old"`,
		},
		"a missing storage on the approved node": {
			Given:   canned.All(oldStorage, approvedRestore("", "")),
			Refused: `storages = { "old"`,
		},
		"not with another storage": {
			Args:  `storages = { old = "thin" }`,
			Given: oldStorage,
			Plans: "1 GiB on thin",
		},
		"a missing bridge": {Given: oldBridge, Refused: `bridges = { "vmbr7" = "OTHER" }`},
		"not with another bridge": {
			Args:  `bridges = { "*" = "vmbr0" }`,
			Given: oldBridge,
			Plans: "bridge=vmbr0",
		},
		"two guests that fit only one by one": {
			Given:   twoLarge,
			Refused: "40 GiB free.*overcommit = true",
		},
		"a backup since it began": {
			Given:   backedUpSince,
			Refused: "a new backup of the guest was created after the recovery started",
		},
		"not if that guest is named": {
			Args:  "guests = [200]",
			Given: backedUpSince,
			Plans: "restore vm 200",
		},
		"the record of a newer pxrun": {
			Given:  canned.Says(`cd /etc/pve/priv.*pxrun-recovery`, `{"format":2}`),
			Broken: "has format 2",
		},
		"backup jobs that cannot be read": {
			Given:  canned.Fails(`/cluster/backup`, "timeout"),
			Broken: "timeout",
		},
		"replication jobs that cannot be read": {
			Given:  canned.Fails(`/cluster/replication`, "timeout"),
			Broken: "timeout",
		},
		"no valid order": {Args: `gates = { first = "ask" }`, Invalid: "not a startup order"},
		"no valid time":  {Args: `restore_before = "noon"`, Invalid: "not a valid time"},
	}.Run(t, recoveryModule(), `step = "restore"`, idle, backedUp)
}

func TestWhichGuestsARecoveryRestores(t *testing.T) {
	const restores = "restore vm 200"
	canned.Table{
		"none that exists": {
			Args:  "guests = [200]",
			Given: web(),
			Plans: canned.Nothing,
			Warns: `vm 200 \(web\) already exists and is never overwritten`,
		},
		"none that exists beside an old note": {
			Given: canned.All(web(), restoreBegun),
			Plans: canned.Nothing,
		},
		"none that somebody else restores": {Given: stub, Plans: canned.Nothing},
		"none that the site destroys": {
			Given: declaredWeb("name = \"web\"\nensure = \"absent\""),
			Plans: canned.Nothing,
		},
		"none that is left out": {Args: "except = [200]", Plans: canned.Nothing},
		"one that has begun, although it is left out": {
			Args:  "except = [200]",
			Given: canned.All(stub, restoreBegun),
			Plans: restores,
		},
		"one with the tag": {
			Args:  `guest_tags = ["DNS"]`,
			Given: archived(200, "tags: dns"),
			Plans: restores,
		},
		"none without it": {
			Args:  `guest_tags = ["dns"]`,
			Plans: canned.Nothing,
			Warns: "no lost guest matches the specified tags",
		},
		"one in the pool": {
			Args:  `pools = ["shop"]`,
			Given: declaredWeb(`pool = "shop"`),
			Plans: restores,
		},
		"none outside it": {Args: `pools = ["shop"]`, Plans: canned.Nothing},
		"none after the time of its task": {
			Given: declaredWeb("restore_from = \"pbs\"\nrestore_before = \"2026-01-01\""),
			Plans: canned.Nothing,
			Warns: "is not restored",
		},
		"none without a backup": {
			Given: canned.Declared(vmModule(), "db", "id = 300"),
			Warns: "creates the guest again, without its data",
		},
	}.Run(t, recoveryModule(), `step = "restore"`, idle, backedUp)
}

func TestWhichRestoredGuestsStayStopped(t *testing.T) {
	const starts, stays = `recovery start\)`, `recovery\)`
	canned.Table{
		"not one that starts at boot": {Does: starts},
		"one that is named":           {Args: "stay_stopped = [200]", Plans: "as asked", Does: stays},
		"all":                         {Args: `start = "none"`, Does: stays},
		"one whose task says so":      {Given: declaredWeb(`state = "stopped"`), Does: stays},
		"a template":                  {Given: archived(200, "template: 1"), Plans: "it is a template", Does: stays},
		"one without its device": {
			Given: archived(200, "onboot: 1", "hostpci0: mapping=gpu"),
			Plans: "it cannot start",
			Warns: "cannot start: there is no device",
			Does:  stays,
		},
		"one that the saved plan could not start": {
			Given: approvedRestore("stays stopped", "it cannot start"),
			Does:  stays,
		},
		"not for those words in another field": {
			Given: approvedRestore("mp0", "stays stopped:it cannot start"),
			Does:  starts,
		},
		"one that nothing starts": {
			Given: archived(200, "name: web"),
			Plans: "neither a task",
			Does:  stays,
		},
		"not if it has a task": {
			Given: canned.All(archived(200, "name: web"), declaredWeb("")),
			Does:  starts,
		},
		"one whose backups ended long ago": {
			Args:  "except = [201]",
			Given: stored("pbs", backupEntry(200, 40), backupEntry(201, 1)),
			Plans: "removed on purpose",
			Does:  stays,
		},
	}.Run(t, recoveryModule(), `step = "restore"; old_is_off = true`, idle, backedUp, canned.After(creation, web()))
}

func TestARecoveryAsksWhetherTheOriginalsAreOff(t *testing.T) {
	canned.Table{
		"no": {
			Fails: "Are the old cluster and the original guests powered off",
			Never: canned.Anything,
		},
		"yes":                   {Given: canned.Confirms, Does: creation},
		"said beforehand":       {Args: "old_is_off = true", Does: creation},
		"nobody is asked twice": {Given: openRecovery(), Does: creation},
	}.Run(t, recoveryModule(), `step = "restore"`, idle, backedUp, canned.After(creation, web()))
}

// poolOfNightly is in the record of a recovery that has replaced the job's pool with a list.
const poolOfNightly = `{"path":"/cluster/backup/nightly","option":"pool","value":"shop"}`

func TestARecoveryGuardsTheBackupsFirst(t *testing.T) {
	inShop := canned.All(canned.Guest(300, "pve1", "name: db"), canned.Declared(vmModule(), "db", "id = 300\npool = \"shop\""))
	canned.Table{
		"pruning": {
			Does: `"value":"keep-last=1".*pvesm set pbs --prune-backups keep-all=1.*` + creation,
		},
		"a job for all": {
			Given: nightly(`"all":1,"exclude":"101"`),
			Does:  `nightly.*--exclude.101,200\s`,
		},
		"a job for it and others": {
			Given: nightly(`"vmid":"100,200"`),
			Does:  `nightly.*--vmid.100\s`,
		},
		"a job for it alone": {Given: nightly(`"vmid":200`), Does: `nightly.*--enabled.0`},
		"a job for its pool": {
			Given: canned.All(nightly(`"pool":"shop"`), declaredWeb(`pool = "shop"`)),
			Does:  `nightly.*--enabled.0`,
		},
		"a job for its pool with another guest": {
			Given: canned.All(nightly(`"pool":"shop"`), declaredWeb(`pool = "shop"`), inShop),
			Does:  `"option":"pool","value":"shop".*nightly.*--vmid.300\s`,
			Never: "--enabled",
		},
		"no job for another pool": {Given: canned.All(nightly(`"pool":"shop"`), inShop), Never: "nightly"},
		"a guest that has joined the pool since": {
			Given: canned.All(web(), openRecovery(poolOfNightly), nightly(`"vmid":100`), inShop),
			Does:  `nightly.*--vmid.100,300\s`,
			Never: `"option":"vmid"`,
		},
		"a job to another storage": {Given: nightly(`"vmid":200,"storage":"alias"`), Does: `nightly.*--enabled.0`},
		"a job that only excludes": {Given: nightly(`"exclude":"101"`), Does: `--exclude.101,200\s`},
		"a job that was added since": {
			Given: canned.All(web(), openRecovery(), nightly(`"all":1`)),
			Does:  `nightly.*--exclude.200\s`,
		},
		"the ID of a guest that is left out": {
			Args:  "except = [201]",
			Given: canned.All(stored("pbs", backupEntry(200, 1), backupEntry(201, 1)), nightly(`"all":1`)),
			Does:  `--exclude.200,201\s`,
		},
		"the pruning of vzdump.conf": {
			Given: canned.Read("storages", strings.Replace(storageConfig, "\tprune-backups keep-last=1\n", "", 1)),
			Does:  "pvesm set pbs --prune-backups keep-all=1",
		},
		"no job for others": {Given: nightly(`"vmid":100`), Never: "nightly"},
		"no disabled job":   {Given: nightly(`"vmid":200,"enabled":0`), Never: "nightly"},
		"replication": {
			Given: canned.Says(`get /cluster/replication`, `[{"id":"200-0","guest":200},{"id":"100-0","guest":100}]`),
			Does:  `200-0.*--disable.1`,
			Never: "100-0",
		},
		"no restore without that": {
			Given: canned.Fails(`pvesm set`, "denied"),
			Fails: "denied",
			Never: creation,
		},
		"nothing without the record": {
			Given: canned.Fails(`cat >.*pxrun-recovery`, "denied"),
			Fails: "denied",
			Never: "pvesm set",
		},
	}.Run(t, recoveryModule(), `step = "restore"; old_is_off = true`, idle, backedUp, canned.After(creation, web()))
}

func TestARecoveryStartsOneOrderAfterTheOther(t *testing.T) {
	const gated = `gates = { 1 = "dns" }`
	closed := canned.Gate("dns", errors.New("closed"))
	locked := canned.All(
		canned.Fails(`300/status/start`, "VM is locked (backup)"),
		canned.Exits(`start_guest`, gueststart.LockedExit, "", "locked"),
	)
	first := canned.All(
		canned.Guest(300, "pve2", "#"+guest.Mark(300)+" It comes from b (recovery start).", "startup: order=1,up=20"),
		canned.After(`300/status/start`, canned.Running(300)),
	)
	canned.Table{
		"with the delay": {Plans: "start vm 300.*wait for 20s.*start vm 200"},
		"an open gate": {
			Args:  gated,
			Given: canned.Gate("dns", nil),
			Does:  "300/status/start.*200/status/start",
		},
		"a closed gate": {
			Args:  gated,
			Given: closed,
			Fails: "closed",
			Does:  "300/status/start",
			Never: "qemu/200",
		},
		"a closed gate after a cut": {
			Args:  gated,
			Given: canned.All(closed, canned.Gone(300)),
			Fails: "closed",
			Never: canned.Anything,
		},
		"a locked guest does not delay the next": {Given: locked, Fails: "locked", Does: "200/status/start"},
		"a locked guest opens no gate":           {Args: gated, Given: canned.All(locked, closed), Fails: "locked", Never: "qemu/200"},
		"an unknown gate":                        {Args: gated, Refused: `no gate block "dns"`},
		"a locked config is edited after the last start": {
			Args:  gated,
			Given: canned.All(canned.Gate("dns", nil), canned.Fails(`300/config`, "VM is locked (backup)")),
			Fails: "locked",
			Does:  "200/status/start.*300/config",
		},
		"a person says no": {
			Args:  `gates = { 1 = "ask" }`,
			Fails: "Start the next guests",
			Never: "qemu/200",
		},
		"one stays stopped": {
			Args:  "stay_stopped = [200]",
			Does:  "200/config",
			Never: "200/status/start",
		},
		"all stay stopped":         {Args: `start = "none"`, Never: "status/start"},
		"its mark has no start":    {Given: restored("recovery"), Never: "200/status/start"},
		"its own task restores it": {Given: restored("start"), Never: "qemu/200"},
		"a failed start keeps the mark": {
			Given: canned.Fails(`200/status/start`, "no memory"),
			Fails: "no memory",
			Never: "200/config",
		},
	}.Run(t, recoveryModule(), `step = "start"`, idle, first, restored("recovery start", "startup: order=2"),
		startsWhenAsked)
}

func TestTheEndOfARecovery(t *testing.T) {
	const ends = "rm -f /etc/pve/priv/pxrun-recovery.json"
	was := func(option, value string) canned.Fact {
		return openRecovery(fmt.Sprintf(`{"path":"/cluster/backup/nightly","option":%q,"value":%q}`, option, value))
	}
	canned.Table{
		"all are back":            {Does: ends},
		"a guest is not finished": {Given: restored("recovery"), Refused: "is not fully recovered"},
		"a guest is a stub":       {Given: stub, Refused: "is not fully recovered"},
		"a declared guest is lost": {
			Given:   canned.All(canned.Gone(200), declaredWeb("")),
			Refused: `vm 200 \(web\), which has not been recovered`,
		},
		"another guest is lost": {
			Given: canned.Gone(200),
			Warns: "were not recovered: 200",
			Does:  ends,
		},
		"people have excluded another guest": {
			Given: canned.All(was("exclude", ""), nightly(`"exclude":"200,101"`)),
			Does:  `--exclude.101\s`,
		},
		"people have added another guest": {
			Given: canned.All(was("vmid", "100,200"), nightly(`"vmid":"100,101"`)),
			Does:  `--vmid.100,101,200\s`,
		},
		"people have changed the kind of job": {
			Given: canned.All(was("vmid", "100,200"), nightly(`"all":1`)),
			Never: "nightly",
		},
		"a job gets its pool again": {
			Given: canned.All(openRecovery(poolOfNightly), nightly(`"vmid":100`)),
			Does:  `nightly.*--delete.vmid.*--pool.shop`,
		},
		"people have given the pool's job another selection": {
			Given: canned.All(openRecovery(poolOfNightly), nightly(`"all":1`)),
			Never: "nightly",
		},
		"a pool's job was disabled": {
			Given: canned.All(was("enabled", "1"), nightly(`"pool":"shop","enabled":0`)),
			Does:  `nightly.*--enabled.1`,
		},
		"the job is gone": {
			Given: canned.All(was("enabled", "1"), canned.Fails(`--enabled`, "no such job")),
			Does:  ends,
		},
		"the job cannot be set": {
			Given: canned.All(was("enabled", "1"), canned.Fails(`--enabled`, "denied")),
			Fails: "denied",
			Never: ends,
		},
	}.Run(t, recoveryModule(), `step = "complete"`, idle, web(), openRecovery())
}

func TestADrillOfARecoveryMissesNoGuest(t *testing.T) {
	m := recoveryModule()
	choose := func(facts ...canned.Fact) (any, error) {
		return m.Read(t.Context(), canned.New(t, facts...).Target, testkit.Args(t, m, `step = "choose"`))
	}
	out, err := choose(idle, backedUp, web(), canned.Guest(300, "pve1", "name: db"))
	require.NoError(t, err)
	require.Equal(t, recoveryOut{Backups: map[string]string{"200": "pbs:backup/vm/200/1"}, Missing: []int{300}}, out)

	_, err = choose(idle, backedUp, web("template: 1"))
	require.ErrorContains(t, err, "no guest is selected")

	canned.Table{
		"all came back": {Never: canned.Anything},
		"two did not":   {Args: "missing = [100, 300]", Fails: "not recovered: 100 300"},
	}.Run(t, m, `step = "report"; lost_seconds = { 200 = 60 }`)
}
