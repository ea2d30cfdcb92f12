package provision

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/stretchr/testify/require"
)

func TestTheAdviceToDestroySparesWhatHasNoBackup(t *testing.T) {
	for text, want := range map[string]string{
		"scsi0: nas:a":          "--protection 0; qm destroy 200",
		"unused0: nas:a":        "sed -i -e '/^unused0:/d' /etc/pve/qemu-server/200.conf && qm destroy 200",
		"scsi1: nas:a,backup=0": "-e '/^scsi1:/d'",
	} {
		require.Contains(t, destroyAdvice(guestconf.Parse(guest.VM, text).Guest(200, "pve1")), want)
	}
}

func TestChoosingOneGuestKeepsTheOthers(t *testing.T) {
	for want, kept := range map[string]terms{
		`forget = ["200"] and except = []`:       {Except: []int{200, 300}},
		`guests = [200] and guest_tags = ["db"]`: {Tags: []string{"db"}},
		`guests = [100, 200] and pools = ["a"]`:  {Guests: []int{100}, Pools: []string{"a"}},
	} {
		r := recovery{recoveryArgs: recoveryArgs{Except: kept.Except}, terms: kept}
		require.Equal(t, want+", to select the guest", r.choosing(200).String())
	}
}

// startsAll declares that HA starts every guest.
type startsAll struct{}

func (startsAll) Starts(string) bool { return true }

func TestWhatHAStartsAfterARecovery(t *testing.T) {
	ha := module.Define(module.Spec{Name: "ha"}, module.Funcs[startsAll, struct{}]{})
	retired := canned.Says(`cd /etc/pve/priv.*pxrun-recovery`,
		`{"format":1,"guests":[200],"sources":{"200":{"backup":"pbs:x","time":1,"retired":true}}}`)
	canned.Table{
		"a guest that was left stopped": {Warns: "would make HA start vm 200"},
		"a retired one":                 {Given: retired, Refused: "removed on purpose.*qm start 200"},
		"a person has started it":       {Given: canned.All(retired, canned.Running(200)), Plans: "end the recovery"},
		"its address is taken": {
			Given:   canned.Guest(300, "pve2", webNetwork, "onboot: 1"),
			Refused: "300 already uses the address",
		},
	}.Run(t, recoveryModule(), `step = "complete"`, idle, web(webNetwork), openRecovery(),
		canned.Declared(ha, "ha", ""))
}

func TestADrillTakesNoBackupOfAnotherGuest(t *testing.T) {
	namesake := configIn("200/.", "name: web", strangerNetwork)
	for name, c := range map[string]struct {
		given canned.Fact
		want  string
	}{
		"the newest is another's": {configIn("200/1", "name: mail", strangerNetwork), "pbs:backup/vm/200/2"},
		"all are":                 {configIn("200/.", "name: mail", strangerNetwork), ""},
		"it has a new interface":  {namesake, "pbs:backup/vm/200/1"},
		"a namesake elsewhere":    {canned.All(namesake, atBranch(canned.Running, strangerNetwork)), ""},
	} {
		m := recoveryModule()
		cluster := canned.New(t, idle, backedUp, web(webNetwork), stored("pbs", backupsOfDays(1, 2)...), c.given)
		out, err := m.Read(t.Context(), cluster.Target, testkit.Args(t, m, `step = "choose"`))
		require.NoError(t, err, name)
		require.Equal(t, c.want, out.(recoveryOut).Backups["200"], name)
	}
}
