package kinds_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

// requireGone checks that nothing but the HA master's file names a node.
func (h *rack) requireGone(node string) {
	h.t.Helper()
	require.False(h.t, h.lab.Machine(node).Up())
	require.NotContains(h.t, h.ask("cd /etc/pve; cat corosync.conf ceph.conf storage.cfg ha/*.cfg replication.cfg priv/authorized_keys 2>/dev/null || :; ceph osd tree"), node)
	require.NotContains(h.t, h.ask("cat /etc/pve/ha/manager_status"), `"maintenance":1`)
	require.Empty(h.t, h.ask("ls /etc/pve/nodes/"+node+" /etc/pve/priv/pxrun-replace-* 2>/dev/null | grep -v -e lrm_status -e : || :"))
}

func TestScenarioARetirementIsCutAfterEveryChange(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := (&rack{qdevice: true}).build(t, 4, 1)
		defer h.close()
		h.ask(`qm create 200 --memory 512 --scsi0 vm:1; qm create 201 --memory 512 --scsi0 vm:1; ha-manager add vm:200; ha-manager add vm:201
ha-manager rules add node-affinity home --resources vm:200 --nodes pve1:2,pve2:1
ha-manager rules add node-affinity only --resources vm:201 --nodes pve1
pvesm set vm --nodes pve1,pve2,pve3,pve4`)
		require.NoError(t, h.lab.AddGuest(t.Context(), "pve2", guest.Spec{ID: 300, MemoryMiB: 512}))
		h.ask(`printf 'local: 300-0\n\ttarget pve1\n\tschedule yearly\n' >/etc/pve/replication.cfg`)
		<-time.After(3 * time.Minute)

		require.Contains(t, h.expect(0, "plan", "replace_node", "--arg", "node=pve1", "-i", h.dir), "2 out, 2 back")
		plan := strings.Join(strings.Fields(h.expect(0, "plan", "retire_node", "--arg", "node=pve1", "-i", h.dir)), " ")
		require.NotContains(t, plan, "2 back")
		require.Regexp(t, "Cannot be undone .*no replica of vm 300", plan)
		require.Regexp(t, "would not survive .*1 of 2 Ceph monitors", plan)

		var made []string
		var all string
		for args := append(h.command("retire_node", "node=pve1"), "--json"); ; args = []string{"resume", "--auto-approve", "--json"} {
			cut := false
			code, out := h.watched(builtIn, func(text string, stop func()) {
				if done := changeDone.FindStringSubmatch(text); !cut && done != nil && !slices.Contains(made, done[1]) {
					made, cut = append(made, done[1]), true
					stop()
				}
			}, args...)
			all += out
			if code == 0 {
				break
			}
			require.True(t, cut, "after %v: exit %d\n%s", made, code, failures.FindAllString(out, -1))
			require.NotContains(t, h.ask("ceph pg stat"), "degraded", "after %v", made)
		}
		require.Greater(t, len(made), 12)
		for _, outage := range h.lab.Guests().Outages() {
			require.Less(t, outage.Duration, time.Second, outage)
		}
		require.Contains(t, h.apply(0, "retire_node", "node=pve1"), "No changes")
		h.editAsTold(strings.ReplaceAll(all, `\"`, `"`))
		require.False(t, h.qdevice)
		h.converge()
		h.requireGone("pve1")
		require.Contains(t, h.ask("cat /etc/pve/ha/rules.cfg"), "nodes pve2:1")

		// Three hosts are needed for three copies.
		h.apply(engine.ExitRefused, "retire_node", "node=pve2")
	})
}

func TestScenarioANewRunFinishesAnInterruptedRetirement(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := new(rack).build(t, 4, 1)
		defer h.close()
		h.ask("qm create 200 --memory 512 --scsi0 vm:1; ha-manager add vm:200; sleep 120")
		code, out := h.watched(builtIn, func(text string, stop func()) {
			if strings.Contains(text, "power_off: pve1: power pve1 off") {
				h.pipes.Go(func() {
					<-time.After(20 * time.Second) // the node is going down
					stop()
				})
			}
		}, h.command("retire_node", "node=pve1")...)
		require.NotZero(t, code, out)
		out = h.apply(0, "retire_node", "node=pve1")
		require.NotContains(t, out, "Left in place")
		h.editAsTold(out)
		h.converge()
		h.requireGone("pve1")
		require.NotContains(t, h.expect(0, "release", "-i", h.dir), "pve1")
	})
}

func TestScenarioADeadNodeIsRetired(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		h := new(rack).build(t, 5, 1)
		defer h.close()
		h.shellOn("pve2", `qm create 200 --memory 512 --scsi0 vm:1; ha-manager add vm:200
qm create 201 --scsi0 vm:1; qm create 202 --scsi0 local-lvm:1`)
		<-time.After(3 * time.Minute)
		h.strike("power-off", "pve2")
		require.Contains(t, h.apply(engine.ExitRefused, "retire_node", "node=pve2"), "abandon='[202]'")
		h.editAsTold(h.apply(0, "retire_node", "node=pve2", "abandon=[202]"))
		require.True(t, h.qdevice)
		h.converge()
		h.requireGone("pve2")
		h.ask(`ha-manager status | grep -q 'vm:200 .*started'; ls /etc/pve/nodes/*/qemu-server/201.conf
grep -q local-lvm /etc/pve/priv/pxrun-abandoned-pve2-vm-202.conf`)
	})
}
