package system

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestWhatOverrulesASysctlAtBoot(t *testing.T) {
	const vlan, early, late = "net.ipv4.conf.b/20.forwarding", "# /usr/lib/sysctl.d/99-a.conf\n", "# /run/sysctl.d/zzz.conf\n"
	for _, c := range []struct{ listed, key, want, saw string }{
		{early + "vm.a=2\n", "vm.a", "1", ""},
		{late + "#vm.a=2\n;vm.a=2\nvm.a=1\t2\n", "vm.a", "1 2", ""},
		{late + " -net/ipv4/conf/b.20/forwarding = 3\n", vlan, "0", "zzz.conf is read later at boot, and sets it to 3"},
		{late + "\n# /etc/sysctl.d/10-copied.conf\nvm.a=2\n", "vm.a", "1", "zzz.conf is read later"},
		{late + "vm.a=2\n\n# /etc/sysctl.d/zzzz.conf\nvm.a=1\n", "vm.a", "1", ""},
		{late + "vm.a=0x01B6\n", "vm.a", "438", ""},
		{late + "vm.a=0x10\n", "vm.a", "10", "sets it to 16"},
		{late + "-vm.a\n", "vm.a", "1", "excludes the setting"},
		{late + "vm.*=2\n", "vm.a", "1", ""},
		{late + "net.ipv4.conf.*.forwarding=1\n", vlan, "0", "which changes this setting to 1"},
		{late + "net.ipv4.conf.*.forwarding=1\n-net.ipv4.conf.all.forwarding\n", vlan, "0", ""},
		{late + "net.ipv4.ip_forward=1\n", vlan, "0", "sets net.ipv4.ip_forward later"},
		{late + "net.ipv4.ip_forward=0\n", vlan, "1", ""},
		{late + "net.ipv4.conf.all.forwarding=0\n", "net.ipv4.ip_forward", "1", "which changes this setting to 0"},
		{late + "vm.dirty_ratio=10\n", "vm.dirty_bytes", "8192", "which changes this setting to 0"},
		{early + vlan + "=0\nnet.ipv4.ip_forward=1\n", vlan, "0", "99-a.conf sets net.ipv4.ip_forward later"},
	} {
		files := append(bootFiles(c.listed), textFile{path: sysctlFile, text: c.key + " = " + c.want})
		saw := overruling(bootWrites(files), c.key, c.want)
		require.Contains(t, saw, c.saw, c.listed)
		require.Equal(t, c.saw == "", saw == "", "%s: %s", c.listed, saw)
	}
}

func TestWhatTheFirewallWrites(t *testing.T) {
	const on, established = "[OPTIONS]\nenable: 1\n", "net.netfilter.nf_conntrack_tcp_timeout_established"
	for _, c := range []struct{ key, cluster, node, want string }{
		{established, "", "", ""},
		{established, on, "enable: 0", "432000"},
		{established, on, "nf_conntrack_tcp_timeout_established: 86400", "86400"},
		{established, on, "nftables: 1", ""},
		{conntrackMax, on, "nf_conntrack_max: 1000000", "1007616"},
		{conntrackMax, on, "nf_conntrack_max: 1000000\nnftables: 1", "1000000"},
		{"net.ipv4.tcp_syncookies", on, "", "1"},
	} {
		require.Equal(t, c.want, firewallValue(c.key, c.cluster, "[OPTIONS]\n"+c.node), c)
	}
}
