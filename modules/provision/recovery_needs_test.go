package provision

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/pve/interfaces"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/stretchr/testify/require"
)

type (
	firewallOf  int
	bridgePorts map[string][]string
	backupStore bool
)

func (id firewallOf) Protects() (int, bool)            { return int(id), true }
func (p bridgePorts) BridgePorts() map[string][]string { return p }
func (s backupStore) MayHoldBackups() bool             { return bool(s) }

func TestWhichSetbacksHoldAGuestBack(t *testing.T) {
	config := guestconf.Parse(guest.CT, "net0: name=eth0,bridge=vmbr0\nmp0: /srv/data/web,mp=/data\n")
	own := func(args string) module.Setback {
		return module.Setback{Args: testkit.Args(t, containerModule(), "id = 200\n"+args)}
	}
	bonded := bridgePorts{"vmbr0": {"bond0"}}
	for name, c := range map[string]struct {
		setback  module.Setback
		filtered bool
		holds    bool
	}{
		"any task":                           {},
		"its firewall":                       {setback: module.Setback{Args: firewallOf(200)}, holds: true},
		"its firewall, after its task":       {setback: module.Setback{Args: firewallOf(0), After: new(own(""))}, holds: true},
		"that, with the rules of its backup": {setback: module.Setback{Args: firewallOf(0), After: new(own(""))}, filtered: true},
		"the firewall of another":            {setback: module.Setback{Args: firewallOf(201)}, filtered: true},
		"the cluster's firewall":             {setback: module.Setback{Args: firewallOf(0)}, filtered: true, holds: true},
		"that, without rules of its own":     {setback: module.Setback{Args: firewallOf(0)}},
		"its bridge":                         {setback: module.Setback{Args: bonded, Host: "pve1"}, holds: true},
		"that bridge on another node":        {setback: module.Setback{Args: bonded, Host: "pve2"}},
		"another bridge":                     {setback: module.Setback{Args: bridgePorts{"vmbr0": {"nic0"}, "vmbr1": {"nic1"}}}},
		"the mount below its folder":         {setback: module.Setback{Paths: []string{"/srv/data"}}, holds: true},
		"its task":                           {setback: own("memory = 64")},
		"its task, with another network":     {setback: own(`nic "net0" { bridge = "vmbr1" }`), holds: true},
	} {
		d := dependant{
			blueprint: blueprint{config.Guest(200, "pve1"), config},
			filtered:  func() bool { return c.filtered },
			links:     func() interfaces.Links { return interfaces.Links{{Name: "nic0", Master: "vmbr0"}} },
		}
		if task, is := c.setback.Args.(guestArgs); is {
			l, _ := task.declared("web")
			d.want = l.want
		}
		require.Equal(t, c.holds, d.lacks(c.setback) != "", name)
	}
}

func TestARecoveryGoesOnWithoutOneGuest(t *testing.T) {
	const onlyTheOther = `^[^\n]*\nrestore vm 201[^\n]*$`
	without := func(why string, given ...canned.Fact) canned.Row {
		return canned.Row{Given: canned.All(given...), Plans: onlyTheOther, Warns: why}
	}
	canned.Table{
		"its storage":          without("is skipped: .*no storage old", archived(200, archivedDisk("old", "1G"))),
		"its size":             without("is skipped: .*free", archived(200, archivedDisk("ceph", "900T"))),
		"its bridge":           without("is skipped: .*vmbr7", archived(200, "net0: virtio=BC:24:11:00:02:00,bridge=vmbr7")),
		"its config":           without("is skipped: .*bad chunk", canned.Fails(`extractconfig.*200`, "bad chunk")),
		"its original":         without("is skipped: .*answers", archived(200, "ipconfig0: ip=192.0.2.77/24"), canned.Alive("192.0.2.77")),
		"as the plan has said": without("", canned.KeepsGoing(module.Setback{Guest: 200, Refusal: &module.Refusal{}})),
		"its node":             without("was started on pve1", stub, restoreBegun, canned.Off("pve1")),
		"not without all":      {Given: canned.Fails(`extractconfig`, "bad chunk"), Refused: "bad chunk"},
	}.Run(t, recoveryModule(), `step = "restore"`, idle, backedUp, canned.KeepsGoing(),
		stored("pbs", backupEntry(200, 1), backupEntry(201, 1)), archived(201, "name: other"))
}

func TestNothingBlankTakesThePlaceOfABackupThatIsOutOfSight(t *testing.T) {
	canned.Table{
		"a storage without a list": {Given: canned.KeepsGoing(module.Setback{Storage: "nas"}), Plans: canned.Nothing},
		"one that is not attached": {Given: canned.KeepsGoing(module.Setback{Args: backupStore(true)}), Plans: canned.Nothing},
		"one without backups":      {Given: canned.KeepsGoing(module.Setback{Args: backupStore(false)}), Plans: "create"},
	}.Run(t, vmModule(), `id = 200; name = "web"`, idle, canned.Declared(recoveryModule(), "restore", `step = "restore"`))
}

func TestTheStubsOfARestore(t *testing.T) {
	for text, is := range map[string]bool{
		"memory: 128\nlock: create": true,
		"memory: 128\n":             true,
		"lock: create\n":            true,
		"memory: 1280":              false,
		"memory: 128\nname: web\n":  false,
	} {
		require.Equal(t, is, halfRestored(guest.Guest{Kind: guest.VM, ID: 200}, text), text)
	}
}

func TestTheTableHasTheCauseOfAFailure(t *testing.T) {
	const logged = "pve2: the task failed: command 'a | b' failed: exit code 1; log: one; two; b: read failed; an error again"
	require.Equal(t, "b: read failed", causeIn(logged))
	require.Equal(t, "no answer", causeIn("no answer\n  check: pvecm status"))
}
