//go:build e2e

package e2e

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestALargeRecordIsResumedFromTheHosts(t *testing.T) {
	t.Parallel()
	hosts, a := threeHosts(t)
	a.site(hosts, "")
	a.write("job.lua", `local text = ""
for i = 1, 6 do text = text .. step("part" .. i, function() return string.rep("it's ", 100000) end) end
task("command", {hosts = {"web1"}, run = "test -e /etc/fixed && echo " .. #text .. " >/etc/size"})`)
	a.pxrun("run", "job.lua", "-i", "site.hcl", "--auto-approve").says("exit 1")
	hosts[0].sh("touch /etc/fixed")
	a.pxrun("resume", "-i", "site.hcl", "--auto-approve", "--state-dir", t.TempDir()).exits(0)
	require.Equal(t, "3000000\n", hosts[0].read("/etc/size"))
	hosts[0].sh(`test "$(find /var/lib/pxrun/runs -name '2.*.log' -size +2M -perm 600)"`)
}
