package rolling_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestScenarioARevertRestartsNoGuestOfAGate(t *testing.T) {
	t.Parallel()
	const (
		hook    = "hook \"rolling_upgrade\" \"after_drain\" {\ntask \"command\" \"own\" { run = \"false\" }\n}\n"
		runbook = "runbook \"out\" {\ncluster = cluster.lab\ntask \"drain\" \"it\" {\nhosts = [\"pve1\"]\ncontainers = \"auto\"\nbring_home = \"moved\"\n}\n}\n"
	)
	routes := map[string]func(service){
		"a failed node": func(v service) { v.fail("apply rolling_upgrade --limit pve1 --arg containers=auto") },
		"release": func(v service) {
			v.succeed("apply out")
			v.closeGate()
			v.command("release --all")
		},
	}
	for name, revert := range routes {
		for _, ha := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " ha=", ha), func(t *testing.T) {
				s := oneMemberEach("lxc")
				s.guests[0].ha = ha
				s.guests[2].node = "pve1"
				s.guests[2].Tags = nil
				inService(t, s, membersGate+hook+runbook, func(t *testing.T, v service) {
					revert(v)
					v.must("pve2", "sleep 120")
					v.requireAllRun()
					require.Equal(t, []string{"pve3"}, v.lab.Guests().Where(201))
					require.Equal(t, []string{"pve1"}, v.lab.Guests().Where(203), "no gate selects this guest")
					require.Empty(t, v.c.pending())
				})
			})
		}
	}
}

func TestScenarioAnHAContainerOfAGateReturnsUnlessItsFailbackIsOff(t *testing.T) {
	s := oneMemberEach("lxc")
	s.current = 3
	s.guests = s.guests[:1]
	s.guests[0].ha = true
	inService(t, s, membersGate, func(t *testing.T, v service) {
		const reboot = "apply rolling_reboot --arg reboot=always --arg soak=0s --arg containers=auto --limit pve1"
		v.succeed(reboot)
		require.Equal(t, []string{"pve1"}, v.lab.Guests().Where(201))
		v.must("pve1", "ha-manager set ct:201 --failback 0")
		v.succeed(reboot)
		require.NotContains(t, v.lab.Guests().Where(201), "pve1")
	})
}

func TestScenarioHAReturnsNoMemberPastAClosedGate(t *testing.T) {
	s := oneMemberEach("lxc")
	s.current = 3
	s.guests[1].node = "pve1"
	s.guests[0].ha, s.guests[1].ha = true, true
	inService(t, s, membersGate, func(t *testing.T, v service) {
		v.must("pve1", "ha-manager rules add node-affinity home --resources ct:201,ct:202 --nodes pve1")
		closeDuringTheReboot := func() {
			if !v.lab.Machine("pve1").Up() {
				v.closeGate()
			}
		}
		v.beside(closeDuringTheReboot, func() {
			v.fail("apply rolling_reboot --arg reboot=always --arg soak=0s --arg containers=restart_container --limit pve1")
		})
		v.pass(settles)
		require.Len(t, v.stops(), 2, "each has only left")
		v.openGate()
		v.succeed("resume")
		require.Equal(t, []int{2, 0, 1}, v.membersByNode())
	})
}
