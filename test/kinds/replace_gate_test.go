package kinds_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine"
	"github.com/stretchr/testify/require"
)

// This is the row of replace_node in the table of test/rolling/gates_test.go.
func TestScenarioAClosedGateHoldsAReplacement(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSiteOf(t, 0, 3)
		defer s.close()
		s.declare(joinTasks)
		s.write("gate.hcl", `gate "service" { script = "gate.lua" }`)
		s.write("gate.lua", `if host("pve3"):read("/root/closed") then fail("the service is broken") end pass()`)
		replace := []string{"apply", "replace_node", "--arg", "node=pve2", "--auto-approve"}
		resume := []string{"resume", "--auto-approve"}
		requireHeld := func(commands ...[]string) {
			boot := s.lab.Machine("pve2").BootID()
			for _, command := range commands {
				code, out := s.watched(builtIn, nil, slices.Clone(command)...)
				require.Contains(t, []int{engine.ExitRefused, engine.ExitPartly}, code, out)
				require.True(t, s.lab.Machine("pve2").Up())
				require.Equal(t, boot, s.lab.Machine("pve2").BootID())
			}
		}
		s.shellOn("pve3", "touch /root/closed")
		requireHeld(replace, replace)

		s.shellOn("pve3", "rm /root/closed")
		installed := false
		code, out := s.watched(builtIn, func(text string, _ func()) {
			if strings.Contains(text, installNow) && !installed {
				installed = true
				require.NoError(t, s.lab.Reinstall("pve2"))
				require.NoError(t, s.lab.Machine("pve3").FS.As(0).WriteFile("/root/closed", nil, 0o600))
			} else if strings.Contains(text, `"type":"paused"`) {
				s.answer()
			}
		}, append(slices.Clone(replace), "--json")...)
		require.Equal(t, engine.ExitPartly, code, failures.FindAllString(out, -1))
		require.Contains(t, out, "gate:pve1:service")
		requireHeld(resume, replace)

		s.shellOn("pve3", "rm /root/closed")
		s.expect(0, append(resume, "-i", s.dir)...)
	})
}
