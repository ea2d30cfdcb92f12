package ha_test

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/modules/ha"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// expectEarlyReport makes the starts of a guest fail, and repairs the guest 20 seconds after the first failure on a node.
func expectEarlyReport(t *testing.T, target *labkit.Target, node string, change func()) {
	t.Helper()
	const config = "/etc/pve/nodes/*/lxc/200.conf"
	target.Must(node, "sed -i '1i net5: name=eth5,bridge=gone' "+config)
	before := target.StartReports(200)
	var meanwhile sync.WaitGroup
	defer meanwhile.Wait()
	meanwhile.Go(func() {
		target.Eventually(node, "grep vzstart:200 /var/log/pve/tasks/index | grep -qv OK$")
		<-time.After(20 * time.Second)
		assert.Equal(t, append(before, "down"), target.StartReports(200))
		target.Must(node, "sed -i /^net5/d "+config)
	})
	change()
}

func TestLabAFailedStartIsReportedWhileHARetries(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target := labkit.New(t, 3, func(s *lab.Spec) { s.Hosts[0].Guests = []guest.Spec{{ID: 200, Name: "dns", Type: "lxc"}} })
		target.Form()
		target.Must("pve1", "ha-manager add ct:200 --state stopped --max_restart 10; sleep 90")
		for _, step := range []struct{ module, args, node string }{
			{"ha_resource", `state = "started"`, "pve1"},
			{"ha_group", "name = \"second\"\nnodes = { pve2 = 1 }", "pve2"},
		} {
			changes, err := target.Plan(labkit.Only(t, ha.All(), step.module), "resources = [\"ct:200\"]\n"+step.args)
			require.NoError(t, err)
			expectEarlyReport(t, target, step.node, func() { require.NoError(t, target.Apply(changes)) })
		}
		require.Equal(t, []string{"down", "running", "down", "running"}, target.StartReports(200))
	})
}
