package rolling_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestScenarioABeforeScriptRunsForOneNodeAtATime(t *testing.T) {
	s := oneMemberEach("qemu")
	s.nodes, s.current, s.out = 5, 5, 2
	s.guests = append(s.guests, member("pve4", 204, "qemu"), member("pve5", 205, "qemu"))
	inService(t, s, "", func(t *testing.T, v service) {
		v.scriptedGate("")
		v.succeed("apply rolling_reboot --arg reboot=always --arg soak=0s --arg max_unavailable=2")
		log := v.takeLog()
		require.Equal(t, 5, strings.Count(log, "before"))
		require.Regexp(t, `^(before .*\nafter .*\n)+$`, log)
	})
}
