package ceph_test

import (
	"net/netip"
	"testing"

	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/stretchr/testify/require"
)

func TestConfWithoutKeepsTheOtherMonitors(t *testing.T) {
	for _, c := range []struct{ address, before, after string }{
		{"10.0.0.1", "10.0.0.11 10.0.0.1 10.0.0.2", "10.0.0.11 10.0.0.2"},
		{"10.0.0.1", "10.0.0.1:6789,10.0.0.2:6789", "10.0.0.2:6789"},
		{"10.0.0.1", "[v2:10.0.0.1:3300/0,v1:10.0.0.1:6789/0] [v2:10.0.0.2:3300/0,v1:10.0.0.2:6789/0]", "[v2:10.0.0.2:3300/0,v1:10.0.0.2:6789/0]"},
		{"fd00::1", "fd00::1 fd00::1:2 [fd00::1]:6789", "fd00::1:2"},
		{"fd00::1", "[v2:[fd00::1]:3300,v1:[fd00::1]:6789] [v2:[fd00::2]:3300]", "[v2:[fd00::2]:3300]"},
		{"10.0.0.1", "pve1.example.com pve11.example.com", "pve11.example.com"},
	} {
		const other = "[mon.pve11]\n\tpublic_addr = 10.0.0.11\n"
		text := "[global]\n\tmon_host = " + c.before + "\n[mds.pve1]\n[mds.second]\n\thost = pve1\n[mon.a]\n\tpublic_addr = " + c.address + "\n" + other
		require.Equal(t, "[global]\n\tmon_host = "+c.after+"\n"+other, ceph.ConfWithout(text, "pve1", map[string]netip.Addr{"a": {}}, "mgr", "mds"))
	}
}
