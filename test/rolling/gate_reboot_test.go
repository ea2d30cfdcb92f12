package rolling_test

import (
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
