package kinds_test

import (
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

func TestScenarioWithANodeDownTheRestApplies(t *testing.T) {
	forming := shortTask("preflight", "ready", "") + shortTask("cluster_create", "form", "") + shortTask("node_join", "members", "") +
		shortTask("corosync_link", "links", "") + shortTask("qdevice", "arbiter", `ensure = "absent"`) +
		shortTask("network_check", "measured", `duration = "2s"`)
	for _, dead := range []string{"pve1", "pve3"} {
		t.Run(dead, func(t *testing.T) {
			onThreeNodes(t, func(s *site) {
				s.withFault(lab.Fault{Kind: "power-off", Target: dead})
				require.NoError(s.t, s.lab.Clock().Sleep(s.t.Context(), time.Minute))

				s.declare(forming + shortTask("user", "dan", `id = "dan@pve"`))
				out := s.expect(engine.ExitUnreachable, "apply", "--auto-approve", "-i", s.dir)
				require.Contains(s.t, out, "add --limit '!"+dead+"' to the command")
				limited := []string{"apply", "--auto-approve", "--limit", "pve*", "--limit", "!" + dead, "-i", s.dir}
				s.expect(0, limited...)
				require.Contains(s.t, s.shellOn("pve2", "cat /etc/pve/user.cfg"), "dan@pve")

				s.declare(shortTask("network", "n", `bridge "vmbr7" {}`))
				s.expect(0, limited...)
				s.shellOn("pve2", "ip link show vmbr7")

				s.declare(forming + shortTask("user", "eve", `id = "eve@pve"; groups = ["nobody"]`))
				_, out = s.run("plan", "-i", s.dir)
				require.Contains(s.t, out, "no group nobody", "the dead node hides no other mistake")
				require.Contains(s.t, out, "add --limit '!"+dead+"', and fix the other problems")

				s.declare(shortTask("preflight", "whole", `for = "running"`))
				require.Contains(s.t, s.expect(engine.ExitUnreachable, limited...), "whole requires "+dead)

				s.inventory = regexp.MustCompile(`\{ address = ("[^"]+") \}`).
					ReplaceAllString(s.inventory, "{\naddress = $1\nlinks = [{ address = $1, priority = 9 }]\n}")
				s.declare(forming)
				require.Contains(s.t, s.expect(engine.ExitUnreachable, limited...), "links requires "+dead)

				s.withFault(lab.Fault{Kind: "power-off", Target: "pve2"})
				require.NoError(s.t, s.lab.Clock().Sleep(s.t.Context(), time.Minute))
				s.declare(forming + shortTask("user", "eve", `id = "eve@pve"`))
				_, out = s.run("plan", "-i", s.dir)
				require.Contains(s.t, out, "ready requires")
				code, out := s.run("plan", "--limit", "!pve2,!"+dead, "-i", s.dir)
				require.NotZero(s.t, code, out)
			})
		})
	}
}

func TestANodeThatIsListedAndNotThereCanBeLeftOut(t *testing.T) {
	onThreeNodes(t, func(s *site) {
		s.listFourthNode()
		s.declare(shortTask("preflight", "ready", "") + shortTask("cluster_create", "form", "") + shortTask("node_join", "members", ""))
		require.Contains(s.t, s.expect(engine.ExitUnreachable, "plan", "-i", s.dir), "add --limit '!pve4' to the command")
		s.expect(0, "plan", "--limit", "!pve4", "-i", s.dir)
	})
}

func TestNoNodeJoinsWhileAMemberIsDown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSiteOf(t, 0, 3, lab.HostSpec{Name: "pve4", Address: "192.0.2.14", PVE: "9.1.8"})
		defer s.close()
		s.listFourthNode()
		s.inventory = strings.Replace(s.inventory, "ssh {", "ssh {\nhost_keys = \"accept_new\"", 1)
		s.withFault(lab.Fault{Kind: "power-off", Target: "pve3"})
		s.declare(shortTask("node_join", "members", ""))
		out := s.expect(engine.ExitUnreachable, "apply", "--auto-approve", "--limit", "!pve3", "-i", s.dir)
		require.Contains(t, out, "members requires pve3,")
		require.NotContains(t, s.shell("cat /etc/pve/corosync.conf"), "pve4")
	})
}
