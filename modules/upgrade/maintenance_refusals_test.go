package upgrade

import (
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/kernel"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// drainedWith is the open record of a drain of pve1, with further fields.
func drainedWith(fields string) canned.Fact {
	return canned.Says("^pve1: .*"+ledgerFile, `{"run":"run0","node":"pve1","since":1,"home":"never",`+fields+"}\n")
}

func TestWhenANodeIsNotReleased(t *testing.T) {
	moving := canned.All(
		drainedWith(`"guests":[{"sid":"vm:100","guest":"vm 100","fate":"moved","to":"pve2"}]`),
		canned.Guest(100, "pve1", "lock: migrate"),
		canned.Running(100),
	)
	job := func(state string) canned.Fact { return canned.All(moving, canned.Says("is-active", state)) }
	canned.Table{
		"all is well":       {Plans: "pve1"},
		"it is not seen":    {Given: canned.Unseen("pve1"), Refused: "the node is unavailable"},
		"no quorum":         {Given: canned.All(canned.Off("pve2"), canned.Off("pve3")), Refused: "a quorate node"},
		"Ceph is silent":    {Given: drainedWith(`"noout":true`), Refused: "noout was set.*cannot be read"},
		"HA is silent":      {Given: drainedWith(`"maintenance":true`), Refused: "cannot determine whether the node is still in maintenance"},
		"a move goes on":    {Given: job("active"), Refused: "vm 100 is still migrating away"},
		"a move is unknown": {Given: job(""), Broken: "cannot determine whether the migration"},
		"a move has ended":  {Given: job("inactive"), Plans: "pve1"},
		"kernels unknown":   {Given: canned.Unread("boot_files"), Refused: "inspect the kernels"},
	}.Run(t, release(), "", drainedWith(`"guests":[]`), canned.Says(pinsFile, ""), canned.Read("boot_kernel", "6.17.2-1-pve id"))
}

func TestANodeIsReservedForTheRunThatHandedItOver(t *testing.T) {
	for holder, want := range map[string]string{"": "", "own": "", "other": "run other has reserved the node"} {
		w := &world{states: []pve.NodeState{{Host: "pve1", HandedOverBy: holder}}}
		testkit.Refused(t, w.refuseReserved("pve1", "own", forecast.Earlier{}), want)
	}
}

func TestOnlyAMemberIsDrained(t *testing.T) {
	canned.Table{
		"a member":  {},
		"no member": {Given: canned.Members("pve2", "pve3"), Refused: "the node is not a member of the cluster"},
	}.Run(t, drainModule(), "", canned.Missing("conf"), canned.Says(ledgerFile, ""))
}

func TestAnUpgradeInABlockNeedsTheDrainsRecord(t *testing.T) {
	node := packages.State{Installed: map[string]string{"pve-manager": "9.1.4"}}
	for record, want := range map[string]string{"": "", `{"run":`: "read:pve1:rolling.json"} {
		target := canned.New(t, canned.Says(ledgerFile, record)).Target
		target.Rolls = &module.Block{}
		testkit.Refused(t, checkClusterGates(t.Context(), target, "upgrade", node), want)
	}
}

func TestACheckerThatFailsDoesNotConfirmAnUpgrade(t *testing.T) {
	for want, accepted := range map[string][]string{"": {"upgraded:pve1:pve8to9"}, "pve1 is healthy: " + checkChecker: nil} {
		target := canned.New(t, canned.Fails("pve8to9", "Killed")).Target
		testkit.Refused(t, confirmUpgraded(t.Context(), target, "pve1", checks.PolicyOf(checks.FromFlags(accepted), "")), want)
	}
}

func TestANodeMustComeBackWithItsKernelSettings(t *testing.T) {
	for name, want := range map[string]string{"next_boot:*": "", "": "kernel settings are not in effect"} {
		s := start{sent: &sentNote{Run: "run1", BootID: "before"}}
		s.Settings = []kernel.Difference{{Configured: "on", Running: "off", Missed: true}}
		left, _ := s.withoutAcceptedSettings(checks.PolicyOf(checks.FromFlags([]string{name}), ""))
		_, err := decide(left, rebootArgs{}, "run1", "")
		testkit.Refused(t, err, want)
	}
}
