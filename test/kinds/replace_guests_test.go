package kinds_test

import (
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

var plannedTarget = regexp.MustCompile(`migrate vm (\d+).*, which is stopped, to (pve\d)`)

// Each refusal is followed as it is written, and the guests end where the plan says.
func TestTheAdviceOnTheGuestsOfAReplacedNodeLeadsOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSiteOf(t, 0, 3)
		defer s.close()
		s.declare(joinTasks)
		for id, memory := range map[int]int{300: 512, 301: 8192} {
			require.NoError(t, s.lab.AddGuest(t.Context(), "pve2", guest.Spec{ID: id, MemoryMiB: memory, Running: true}))
		}
		require.NoError(t, s.lab.AddGuest(t.Context(), "pve2", guest.Spec{ID: 302, MemoryMiB: 512}))
		s.shell(`cd /etc/pve/nodes/pve2/qemu-server
echo 'usb0: host=1-1' >>300.conf; echo 'scsi1: local-lvm:vm-301-disk-1,size=1G' >>301.conf
ha-manager add vm:302 --state stopped; ha-manager rules add node-affinity home --resources vm:302 --nodes pve2 --strict 1`)
		<-time.After(time.Minute)
		args := []string{"apply", "replace_node", "--arg", "node=pve2", "--arg", "install_within=1m", "--auto-approve", "-i", s.dir}

		out := s.expect(6, args...)
		require.NotContains(t, out, "guests =")
		require.Contains(t, out, "--arg policy=auto")
		require.Contains(t, out, "shut the guest down manually")
		args = append(args, "--arg", "policy=auto")
		s.shell("pvesh create /nodes/pve2/qemu/300/status/shutdown")
		<-time.After(time.Minute)

		out = s.expect(6, args...)
		require.Regexp(t, `fix: +remove the devices`, out)
		require.Contains(t, out, "HA rule home does not allow any other node")
		s.shell("sed -i /^usb0/d /etc/pve/nodes/pve2/qemu-server/300.conf; ha-manager rules set node-affinity home --nodes pve2,pve3")

		out = s.expect(5, args...)
		require.Contains(t, out, "6 tasks, starting with task site/form, will be planned")
		moves := plannedTarget.FindAllStringSubmatch(out, -1)
		require.GreaterOrEqual(t, len(moves), 2)
		for _, m := range moves {
			require.NotEmpty(t, s.clusterFile("nodes/"+m[2]+"/qemu-server/"+m[1]+".conf"), m[0])
		}
		require.NotEmpty(t, s.clusterFile("nodes/pve3/qemu-server/302.conf"))
	})
}
