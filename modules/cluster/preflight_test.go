package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/stretchr/testify/require"
)

func TestPreflightPassesFreshNodesAndTheClusterTheyBecome(t *testing.T) {
	w := newWorld(t, "pve1", "pve2", "pve3")
	m := preflight(time.Now)
	require.Empty(t, testkit.Plan(t, m, w.target(), ``))
	require.Equal(t, preflightOut{Members: []string{}, Fresh: []string{"pve1", "pve2", "pve3"}, Release: "9.1.4"}, testkit.Read(t, m, w.target(), ``))

	testkit.Converge(t, clusterCreate(), w.target(), ``)
	require.Empty(t, testkit.Plan(t, m, w.target(), ``), "in between")
	testkit.Converge(t, nodeJoin(), w.target(), ``)
	require.Empty(t, testkit.Plan(t, m, w.target(), ``))
	require.Empty(t, testkit.Plan(t, m, w.target(), `for = "running"`))
	require.Empty(t, w.ran("ping"))
}

func TestPreflightSaysThatItCannotBuildOnAPlannedJoin(t *testing.T) {
	target := newWorld(t, "pve1", "pve2").target()
	target.Earlier = []module.Planned{traits.Planned("node_join", forecast.Joins, module.Change{})}
	_, err := testkit.TryPlan(t, preflight(time.Now), target, `for = "running"`)
	refusals, _ := errors.AsType[module.Refusals](err)
	require.NotEmpty(t, refusals, err)
	require.Contains(t, refusals[0].Fix, "a separate runbook")
}

func TestPreflightRefuses(t *testing.T) {
	tests := []struct {
		name    string
		args    string
		prepare func(w *world)
		check   string // which refuses, or warns
		saw     string
		warns   bool
	}{
		{"too many nodes", `max_nodes = 2`, func(*world) {}, checkCount, "3 nodes", false},
		{"not root", ``, func(w *world) { w.nodes["pve2"].uid = 1000 }, checkRoot, "user id 1000", false},
		{"no Proxmox VE", ``, func(w *world) { w.nodes["pve2"].release = "" }, checkRelease, "not installed", false},
		{"unknown release", ``, func(w *world) {
			for _, n := range w.nodes {
				n.release = "7.4.1"
			}
		}, checkRelease, "Proxmox VE 7.4.1", false},
		{"newer release", ``, func(w *world) {
			for _, n := range w.nodes {
				n.release = "99.0.1"
			}
		}, checkRelease, "99.0.1 is newer", false},
		{"two majors", ``, func(w *world) { w.nodes["pve2"].release = "8.4.1" }, checkRelease, "8 on pve2; 9 on pve1, pve3", false},
		{"two minors", ``, func(w *world) { w.nodes["pve2"].release = "9.1.5" }, checkRelease, "different versions", true},
		{"other name", ``, func(w *world) { w.nodes["pve2"].hostname = "node2" }, checkHostname, `hostname is "node2"`, false},
		{"loopback name", ``, func(w *world) { w.nodes["pve2"].resolves = []string{"127.0.1.1"} }, checkHostname, "loopback", false},
		{"unresolvable name", ``, func(w *world) { w.nodes["pve2"].resolves = []string{"x"} }, checkHostname, "does not resolve", false},
		{"name of another", ``, func(w *world) { w.nodes["pve2"].resolves = []string{"192.0.2.99"} }, checkHostname, "192.0.2.99, which is not configured on any interface", false},
		{"name and inventory differ", ``, func(w *world) { w.nodes["pve2"].resolves = []string{"10.0.1.2"} }, checkHostname, "its address in the inventory is 192.0.2.12", true},
		{"cloned machine id", ``, func(w *world) { w.nodes["pve2"].machineID = w.nodes["pve1"].machineID }, checkUnique, "the same machine id as on pve1", false},
		{"cloned host key", ``, func(w *world) { w.nodes["pve2"].hostKey = w.nodes["pve1"].hostKey }, checkUnique, "the same SSH host key as on pve1", false},
		{"link not there", ``, func(w *world) { w.nodes["pve2"].addrs[1] = "10.0.9.2/24" }, checkLinks, "no interface has the address 10.0.1.2 of link 0", false},
		{"too few links", `min_links = 2`, func(*world) {}, checkLinks, "the number of corosync links is 1", false},
		{"unequal MTU", ``, func(w *world) { w.nodes["pve2"].mtu = 9000 }, checkMTU, "MTU 9000, but pve1 has 1500", false},
		{"MTU that does not pass", ``, func(w *world) {
			for _, n := range w.nodes {
				n.mtu = 9000
			}
		}, checkMTU, "packets of 9000 bytes cannot be sent from 10.0.1.1 to 10.0.1.2 without fragmentation", false},
		{"slow", ``, func(w *world) { w.pings = answerOf(5, "2.5") }, checkRTT, "has a round-trip time of 2.5ms", true},
		{"too slow", ``, func(w *world) { w.pings = answerOf(5, "7.25") }, checkRTT, "has a round-trip time of 7.25ms", false},
		{"too slow by own limits", "warn_rtt = \"100us\"\nfail_rtt = \"140us\"", func(*world) {}, checkRTT, "has a round-trip time of 145µs", false},
		{"lossy", ``, func(w *world) { w.pings = answerOf(3, "0.2") }, checkRTT, "2 of 5 packets", true},
		{"silent", ``, func(w *world) {
			w.pings = "5 packets transmitted, 0 received, 100% packet loss, time 4100ms"
		}, checkLinks, "no response to ping or TCP", false},
		{"closed port", ``, func(w *world) { w.ports["192.0.2.12:8006"] = true }, checkPorts, "TCP port 8006 of pve2 (192.0.2.12)", false},
		{"clock off", ``, func(w *world) { w.nodes["pve2"].skew = time.Minute }, checkTime, "pve2 is 1m ahead of", false},
		{"no pmxcfs", ``, func(w *world) { w.nodes["pve2"].mounted = false }, checkPmxcfs, "/etc/pve is not mounted", false},
		{"guests on a joiner", ``, func(w *world) { w.nodes["pve2"].guests = []string{"100"} }, checkGuests, "guest 100", false},
		{"left-over key", ``, func(w *world) { w.nodes["pve2"].authkey = true }, checkHalf, "/etc/corosync/authkey", false},
		{"another cluster", ``, func(w *world) { w.form("prod", "pve2") }, checkCluster, `belongs to cluster "prod"`, false},
		{"join that can be finished", ``, func(w *world) { w.form("lab", "pve1"); addedOnly(w, "pve2") }, checkHalf, "a node_join task finishes the join", true},
		{"member away", ``, func(w *world) {
			w.form("lab", "pve1", "pve2", "pve3")
			w.nodes["pve1"].online = []string{"pve1", "pve3"}
		}, checkCluster, "does not see pve2 online", false},
		{"not a member", `for = "running"`, func(w *world) { w.form("lab", "pve1", "pve2") }, checkCluster, "pve3 is not in a cluster", false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { // offsets of clocks are told to the millisecond
				w := newWorld(t, "pve1", "pve2", "pve3")
				tt.prepare(w)
				target := w.target()
				_, err := testkit.TryPlan(t, preflight(time.Now), target, tt.args)
				if tt.warns {
					require.NoError(t, err)
					require.True(t, slices.ContainsFunc(target.Warnings(), func(s string) bool {
						return strings.Contains(s, tt.check+": ") && strings.Contains(s, tt.saw)
					}), "%v", target.Warnings())
					return
				}
				require.ErrorContains(t, err, "refused: preflight "+tt.check)
				require.ErrorContains(t, err, tt.saw)
			})
		})
	}
}

func answerOf(received int, avg string) string {
	return fmt.Sprintf("5 packets transmitted, %d received, 0%% packet loss, time 204ms rtt min/avg/max/mdev = 0.034/%s/9.061/0.010 ms", received, avg)
}

func TestPreflightRefusesEverythingAtOnce(t *testing.T) {
	w := newWorld(t, "pve1", "pve2", "pve3")
	w.nodes["pve2"].guests = []string{"100"}
	w.nodes["pve3"].machineID = w.nodes["pve1"].machineID
	w.ports["192.0.2.11:22"] = true
	_, err := testkit.TryPlan(t, preflight(time.Now), w.target(), ``)
	require.Equal(t, []string{"pve3: preflight unique", "pve2: preflight guests", "pve1: preflight ports"}, refusedAt(t, err))
}

func TestFirstNodeKeepsItsGuests(t *testing.T) {
	w := newWorld(t, "pve1", "pve2", "pve3")
	w.nodes["pve1"].guests = []string{"100"}
	require.Empty(t, testkit.Plan(t, preflight(time.Now), w.target(), ``))
}

func TestMembersAreNotMeasuredAgain(t *testing.T) {
	w := newWorld(t, "pve1", "pve2", "pve3")
	w.form("lab", "pve1", "pve2")
	target := w.target()
	v := siteView{cluster: "lab", wanted: pve.WantedCluster(target.In, target.Whole), hosts: target.Whole.Hosts}
	for _, n := range w.order {
		v.states = append(v.states, pve.ReadNode(t.Context(), n, target.Conns[n], pve.Options{}))
	}
	for from, qs := range v.probes() {
		for _, q := range qs {
			require.True(t, from == "pve3" || q.Way.To == "pve3", "%s measures %s", from, q.Way.To)
		}
	}
}
