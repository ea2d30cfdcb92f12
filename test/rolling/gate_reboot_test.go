package rolling_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

// The gate closes after the drain, which has left its guest running.
func TestScenarioARebootAsksTheGatesOfItsGuests(t *testing.T) {
	t.Parallel()
	const (
		hook    = "hook \"rolling_upgrade\" \"after_drain\" {\ntask \"command\" \"own\" {\ndelegate_to = \"nas\"\nrun = \"touch " + closedFile + "\"\n}\n}\n"
		upgrade = "apply rolling_upgrade --limit pve1,nas --arg allow_quorum_loss=true"
	)
	pair := oneMember()
	pair.nodes = 2
	left := oneMemberEach("lxc")
	left.guests[0].left = true
	for name, c := range map[string]struct {
		shape shape
		args  string
	}{
		"a deferred stop":  {pair, shutsDown},
		"the policy leave": {left, ` --arg tagged={db="leave"}`},
	} {
		t.Run(name, func(t *testing.T) {
			inService(t, c.shape, membersGate+hook, func(t *testing.T, v service) {
				boot := v.lab.Machine("pve1").BootID()
				require.Contains(t, v.fail(upgrade+c.args), "gate:pve1:db")
				v.fail("resume")
				require.Empty(t, v.stops())
				require.Equal(t, boot, v.lab.Machine("pve1").BootID())
				v.succeed("resume --accept gate:pve1:db")
				require.NotEqual(t, boot, v.lab.Machine("pve1").BootID())
				v.requireAllRun()
			})
		})
	}
}

// A reboot without a drain leaves nothing to revert, so no other check pulls its record.
func TestScenarioAClosedGateHoldsAnotherMachine(t *testing.T) {
	const blocks = "gate \"agent\" { script = \"gate.lua\" }\nrunbook \"own\" {\ncluster = cluster.lab\n" +
		"task \"reboot\" \"it\" {\nhosts = [\"pve1\"]\nmode = \"always\"\n}\n}\n"
	inService(t, shape{nodes: 3, current: 3, pve: nine, out: 1}, blocks, func(t *testing.T, v service) {
		boot := func(node string) string { return v.lab.Machine(node).BootID() }
		v.write("gate.lua", fmt.Sprintf(`if self.name == "pve1" and
  not self:read("/proc/sys/kernel/random/boot_id"):find(%q, 1, true) then fail("the agent is dead") end pass()`, boot("pve1")))
		v.fail("apply own")
		v.must("pve1", "sleep 120")
		v.c = v.controller()
		before := boot("pve2")
		const next = "apply rolling_reboot --arg reboot=always --arg soak=0s --limit pve2"
		require.Contains(t, v.fail(next), "gate:pve1:agent")
		require.Equal(t, before, boot("pve2"))
		v.succeed(next + " --accept gate:pve1:agent")
		require.NotEqual(t, before, boot("pve2"))
	})
}
