package upgrade

import (
	"errors"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	labguest "github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

// addSwitchedOff puts stopped guests that its boot would start on pve2. It returns a check that they are as they were.
func addSwitchedOff(t *testing.T, tgt *labkit.Target) (requireUntouched func()) {
	t.Helper()
	for _, spec := range []labguest.Spec{
		{ID: 300}, {ID: 301, Type: "lxc"}, {ID: 302, Lock: "suspended"}, {ID: 303, Lock: "backup"}, {ID: 304, Type: "lxc", Lock: "backup"},
	} {
		spec.OnBoot, spec.Disks = true, onSAN(spec.ID).Disks
		addGuest(t, tgt, "pve2", spec)
	}
	const configs = "cat /etc/pve/local/*/30?.conf | grep -v '^lock: backup'" // The boot removes that lock.
	before := tgt.Must("pve2", configs)
	return func() {
		t.Helper()
		tgt.Must("pve2", "sleep 120; test ! -e "+ledgerFile)
		require.Empty(t, tgt.Lab.Guests().Places())
		require.Equal(t, before, tgt.Must("pve2", configs))
	}
}

func TestADrainKeepsSwitchedOffGuestsOff(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		requireUntouched := addSwitchedOff(t, tgt)
		tgt.Converge(drainModule(), "")
		tgt.Converge(reboot(nobody), `mode = "always"`)
		tgt.Converge(release(), "")
		requireUntouched()
	})
}

func TestARebootWithoutADrainKeepsSwitchedOffGuestsOff(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		requireUntouched := addSwitchedOff(t, tgt)
		boot := tgt.Lab.Machine("pve2").BootID()
		tgt.Converge(reboot(nobody), `mode = "always"`)
		require.NotEqual(t, boot, tgt.Lab.Machine("pve2").BootID())
		requireUntouched()
	})
}

func TestOnbootIsRevertedAlthoughTheToolsAreBroken(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		requireUntouched := addSwitchedOff(t, tgt)
		changes := applyDrain(t, tgt, "")
		tgt.Must("pve2", "! grep 'onboot: 1' /etc/pve/local/*/30?.conf")
		tgt.Fault(lab.Fault{Kind: "fail", Target: "pve2", Match: "^(qm|pct) set", Every: true})
		revertAll(t, tgt, changes)
		requireUntouched()
	})
}

func TestADrainWithoutAReturnLeavesOnbootAlone(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		requireUntouched := addSwitchedOff(t, tgt)
		tgt.Converge(drainModule(), "permanent = true")
		requireUntouched()
	})
}

func TestAGuestThatIsStoppedAfterThePlanPreventsTheReboot(t *testing.T) {
	onDrainLab(t, func(t *testing.T, tgt *labkit.Target) {
		vm := onSAN(100)
		vm.OnBoot = true
		addGuest(t, tgt, "pve2", vm)
		const args = "mode = \"always\"\nguests = [\"vm:100\"]"
		changes, err := tgt.Plan(reboot(nobody), args)
		require.NoError(t, err)
		tgt.Must("pve2", "sleep 60; qm shutdown 100")
		boot := tgt.Lab.Machine("pve2").BootID()
		_, needsDrain := errors.AsType[*module.NeedsDrainError](tgt.Apply(changes))
		require.True(t, needsDrain)
		require.Equal(t, boot, tgt.Lab.Machine("pve2").BootID())
	})
}
