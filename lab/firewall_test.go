package lab_test

import (
	"context"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/pxrun/pxrun/lab"
)

const firewallOn = "[OPTIONS]\nenable: 1\n"

// setFirewall writes a file below /etc/pve on pve1 and waits until the nodes have applied it.
func setFirewall(t *testing.T, l *lab.Lab, file, text string) {
	t.Helper()
	require.NoError(t, l.Machine("pve1").FS.WriteFile("/etc/pve/"+file, []byte(text), 0o640))
	require.NoError(t, l.Clock().Sleep(t.Context(), 11*time.Second))
}

func TestFirewallRulesDecide(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := build(t, threeNodes())
		const probes = `nc -z -w 1 192.0.2.11 22 && echo -n 'ssh '; nc -z -w 1 10.0.1.1 22 && echo -n 'link '
			nc -z -w 1 192.0.2.11 8006 && echo -n 'api '; ping -c 1 -W 1 192.0.2.11 >/dev/null && echo -n ping`
		for _, c := range []struct{ cluster, host, open string }{
			{"", "", "ssh api "},
			{"policy_in: ACCEPT", "", "ssh link api ping"},
			{"[IPSET blacklist]\n10.0.0.0/8\n[RULES]\nIN ACCEPT", "", "ssh api ping"},
			{"", "[OPTIONS]\nenable: 0", "ssh link api ping"},
			{"[ALIASES]\nRing 10.0.1.9/24\n[IPSET management]\ndc/ring\n!192.0.2.12", "", "link "},
			{"[RULES]\nIN SSH(DROP)\nIN Ping(ACCEPT)", "[RULES]\nIN ACCEPT -p tcp -dport ssh -i vmbr1", "link api ping"},
			{"[RULES]\nGROUP ops\n[group ops]\nIN DROP -source 192.0.2.10-192.0.2.20 -p tcp -dport 8000:8010", "", "ssh "},
			{"[RULES]\n|IN DROP\nIN DROP -dport 22\nIN Pong(ACCEPT)\nIN ACCEPT -source +late\n[IPSET late]\n10.0.1.2", "", "ssh api "},
		} {
			setFirewall(t, l, "local/host.fw", c.host)
			setFirewall(t, l, "firewall/cluster.fw", firewallOn+c.cluster)
			out, _, _ := sh(t, l, "pve2", probes)
			require.Equal(t, c.open, out, c)
		}
		out, errs, _ := sh(t, l, "pve1", "pve-firewall status")
		require.Equal(t, "Status: enabled/running\n", out)
		require.Contains(t, errs, "cluster.fw (line 6) - errors in rule parameters: IN Pong(ACCEPT)\n  macro: unknown macro 'Pong'\n")
	})
}

func TestFirewallLocksTheControllerOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := build(t, threeNodes())
		dial := func() error {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			_, err := l.Dial(ctx, "tcp", "192.0.2.11:22")
			return err
		}
		setFirewall(t, l, "firewall/cluster.fw", firewallOn+"[RULES]\nIN SSH(DROP) -source 192.0.2.254")
		require.ErrorIs(t, dial(), syscall.ETIMEDOUT)
		out, _, _ := sh(t, l, "pve1", "pve-firewall stop; pve-firewall status")
		require.Equal(t, "Status: enabled/stopped\n", out)
		require.ErrorContains(t, dial(), "the lab is not started")
		sh(t, l, "pve1", "pve-firewall restart")
		require.ErrorIs(t, dial(), syscall.ETIMEDOUT)
		sh(t, l, "pve1", "pve-firewall stop; reboot")
		require.NoError(t, l.Clock().Sleep(t.Context(), 5*time.Minute))
		require.ErrorIs(t, dial(), syscall.ETIMEDOUT)
	})
}

func TestFirewallAndCorosync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := build(t, threeNodes())
		formTwo(t, l)
		quorate := func() bool {
			require.NoError(t, l.Clock().Sleep(t.Context(), time.Minute))
			return writable(l, "pve1")()
		}
		setFirewall(t, l, "firewall/cluster.fw", firewallOn+"[RULES]\nIN DROP -p udp")
		require.True(t, quorate(), "what comes in answers what went out")
		setFirewall(t, l, "firewall/cluster.fw", firewallOn+"[RULES]\nIN DROP -p udp\nOUT DROP -p udp")
		require.True(t, quorate(), "the links are established")
		sh(t, l, "pve1", "systemctl restart pve-firewall")
		require.False(t, quorate())
		sh(t, l, "pve1", "pve-firewall stop")
		require.True(t, quorate())
	})
}
