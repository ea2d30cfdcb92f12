package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/bmc"
	labguest "github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/require"
)

var firewallOn = lab.Fault{Kind: "firewall"}

// during has a fault for the time of a function.
func (t *labTarget) during(f lab.Fault, do func()) {
	t.TB.Helper()
	id, err := t.Lab.AddFault(f)
	require.NoError(t.TB, err)
	do()
	require.NoError(t.TB, t.Lab.ClearFault(id))
}

func TestLabARunningNodeBehindTheFirewallIsNotRemoved(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target := newLab(t, 3, func(s *lab.Spec) {
			s.Hosts[2].BMC = &bmc.Spec{Address: "198.51.100.13", User: "fence", Password: labkit.Password}
			s.Hosts[0].Packages = []string{"ipmitool"}
		})
		target.Form()
		const remove = "node = \"pve3\"\nconfirm = \"pve3\"\n"
		fence := func(user string) string {
			return remove + "fence {\naddress = \"198.51.100.13\"\nuser = \"" + user + "\"\npassword = secret.root\n}"
		}
		target.Fault(firewallOn)
		target.Fault(lab.Fault{Kind: "corosync-down", Target: "pve3"})
		target.unseen("pve3")
		require.Equal(t, "1", target.on("pve1", "ping -c 1 -W 1 192.0.2.13 >/dev/null; echo $?"))

		target.refused(nodeRemove(), remove+`reused_addresses = ["10.0.1.3", "10.0.2.3"]`, "192.0.2.13 answers on TCP port 22 from pve1")
		target.refused(nodeRemove(), remove+`reused_addresses = ["192.0.2.13"]`, "10.0.1.3 answers ARP from pve1")
		target.refused(nodeRemove(), remove+`reused_addresses = ["192.0.2.13"]`, "plan again in a minute")

		target.Fault(lab.Fault{Kind: "partition", Value: "pve1,pve2|pve3"})
		target.refused(nodeRemove(), remove, "pxrun can log in to it")

		target.Conns["pve3"] = downConn{}
		target.refused(nodeRemove(), fence("fence"), "reports that the power is on")
		target.refused(nodeRemove(), fence("nobody"), "198.51.100.13 cannot be read")

		target.Fault(lab.Fault{Kind: "power-off", Target: "pve3"})
		changes, err := target.Plan(nodeRemove(), fence("fence"))
		require.NoError(t, err)
		require.Len(t, changes, 1)
		require.NotContains(t, target.warned(), "does not respond")
		require.Len(t, target.Converge(nodeRemove(), remove), 1)
		require.Contains(t, target.warned(), "10.0.1.3: no response to ping, TCP or ARP")
		require.Contains(t, target.warned(), `relies only on confirm = "pve3"`)
	})
}

func TestLabLinksBehindTheFirewall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target := newLinkLab(t)
		target.Fault(firewallOn)
		target.wantLinks(1, 2)
		target.during(lab.Fault{Kind: "partition", Value: "pve1,pve2|pve3"}, func() {
			v, err := readLinks(t.Context(), target, corosyncLinkArgs{MaxRTT: pve.FailRTT})
			require.NoError(t, err)
			require.NoError(t, v.measure(t.Context(), target, v.work()))
			require.ErrorContains(t, v.refusals, "pve3 on link 1 (10.0.2.3) is unreachable from 10.0.2.1: no response to ping, TCP or ARP")
		})
		for _, host := range target.In.Nodes {
			target.Eventually(host, `[ "$(grep -c '"online": 1' /etc/pve/.members)" = 3 ] && grep -q '"quorate": 1' /etc/pve/.members`)
		}
		require.Equal(t, []string{"add link 1 to corosync"}, target.Converge(corosyncLink(), ``))
		require.Contains(t, target.warned(), "its latency and loss were not measured")
	})
}

func TestLabPreflightBehindTheFirewall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target := newLab(t, 2, nil)
		target.Fault(firewallOn)
		target.Accepted = []string{"time:*"}
		require.Empty(t, target.Converge(preflight(time.Now), ""))
		require.Contains(t, target.warned(), "pve2: rtt: link 1 works, but pings are dropped")
		target.Fault(lab.Fault{Kind: "link-down", Target: "pve2", Value: "10.0.2.2"})
		target.refused(preflight(time.Now), ``, "pve2 on link 1 (10.0.2.2) is unreachable from 10.0.2.1")
	})
}

func (t *labTarget) report() health.Report {
	return health.Judge(health.Read(t.TB.Context(), t.In.Nodes, t.Conn), pve.WantedCluster(t.In, t.Whole))
}

func TestLabStatusJudgesThePresentLatency(t *testing.T) {
	t.Parallel()
	for name, faults := range map[string][]lab.Fault{"by ping": nil, "by heartbeats": {firewallOn}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				target := newLab(t, 2, nil)
				target.Form()
				for _, f := range faults {
					target.Fault(f)
				}
				slowest := func(links []pve.PeerLink) time.Duration { return max(links[0].RTT, links[1].RTT) }
				target.during(lab.Fault{Kind: "link-down", Target: "pve2", Value: "10.0.2.2"}, func() {})
				require.Less(t, slowest(target.report().Nodes[0].Links), pve.WarnRTT)
				require.Greater(t, slowest(target.states()[0].Links), pve.WarnRTT, "corosync's average")

				target.Fault(lab.Fault{Kind: "rtt", Target: "10.0.1.2", Value: "7ms"})
				require.Greater(t, slowest(target.report().Nodes[0].Links), pve.FailRTT)
			})
		})
	}
}

func TestLabAGuestWithAnOldRowRuns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		target := newLab(t, 1, nil)
		require.NoError(t, target.Lab.AddGuest(t.Context(), "pve1", labguest.Spec{ID: 100, Running: true, MemoryMiB: 512}))
		target.Fault(lab.Fault{Kind: "guest-old-row", Value: "100"})
		target.Eventually("pve1", "grep -q 'pve2.3-vm/100:.*:stopped:' /etc/pve/.rrd && grep -q '9.0/100:.*:running:' /etc/pve/.rrd")
		require.Equal(t, 1, target.report().Guests.Running)
	})
}
