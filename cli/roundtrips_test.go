package cli_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// What a look at a cluster costs in round trips. TCP's handshake takes one. Logging in takes one for each thing that SSH wants
// answered before the next: the algorithms, the key exchange, the service, the methods, the key on offer, the signature. Then
// the server names the session's channel, without which nothing can be said in it, and answers.
const (
	tripsToConnect = 1
	tripsToLogIn   = 6
	tripsToRead    = 2
	tripsToReread  = 1 // in a session that is open
)

// Readiness follows the reading of health, and adds what cannot travel in its first batch.
const (
	tripsForLease   = 1 // whether a run is working on the node
	tripsToCallAPI  = 7 // a ticket, a tunnel and TLS; the batch is answered meanwhile
	tripsForClocks  = 2 // preflight and the gates each time an answer
	tripsToAskCeph  = 1 // whether the OSDs that the batch has listed may stop
	tripsToCheckVMs = 3 // whether the VMs that it has listed can migrate, over further tunnels
	tripsToTryLogin = 3 // whether the nodes can log in to the targets of those migrations
)

func TestStatusTakesTwoRoundTripsOnceItIsLoggedIn(t *testing.T) {
	for _, size := range []farSize{{nodes: 3, osds: 6, guests: 9, updates: true}, {nodes: 32, osds: 200, guests: 1000}} {
		t.Run(fmt.Sprintf("%d nodes", size.nodes), func(t *testing.T) {
			if raceDetector() {
				t.Skip("the race detector's own runtime crashes in large bubbles: make test runs it without it")
			}
			if testing.Short() && size.nodes > 3 {
				t.Skip("32 nodes with 200 OSDs are formed first")
			}
			synctest.Test(t, func(t *testing.T) {
				f := newFaraway(t, size)
				countTripsOfStatus(t, f)
				if size.nodes == 3 {
					countTripsOfReadiness(t, f)
					countTripsOfFailures(t, f)
					countExchangesOfUpgradePlan(t, f)
				}
			})
		})
	}
}

func countTripsOfStatus(t *testing.T, f *faraway) {
	t.Helper()
	const rtt = 5 * time.Millisecond
	status := []string{"status", f.path("site.hcl"), "--no-readiness", "--watch", "--every", "1s"}
	code, out, near := f.pxrun(0, 2*time.Second, status...)
	require.Zero(t, code, out)
	code, out, far := f.pxrun(rtt, 2*time.Second, status...)
	require.Zero(t, code, out)
	for _, h := range f.lab.Spec().Hosts {
		for step, want := range map[string][]time.Duration{
			"connect": {tripsToConnect * rtt}, "authenticate": {tripsToLogIn * rtt}, "exchange": {tripsToRead * rtt, tripsToReread * rtt},
		} {
			more := far.took(step, h.Name)
			for i, own := range near.took(step, h.Name) {
				more[i] -= own
			}
			require.Equal(t, want, more, "%s: %s", h.Name, step)
		}
	}

	_, _, near = f.pxrun(0, 0, status[:3]...)
	_, _, far = f.pxrun(rtt, 0, status[:3]...)
	require.Equal(t, (tripsToConnect+tripsToLogIn+tripsToRead)*rtt, far.took("all", "")[0]-near.took("all", "")[0], "from nothing to the report")
}

// countTripsOfReadiness compares two long distances, at which no round trip hides behind the work of a node.
func countTripsOfReadiness(t *testing.T, f *faraway) {
	t.Helper()
	const rtt = 200 * time.Millisecond
	_, _, near := f.pxrun(rtt, 0, "status", f.path("site.hcl"))
	_, out, far := f.pxrun(2*rtt, 0, "status", f.path("site.hcl"))
	require.Contains(t, out, "would be refused: guest:ct")
	trips := int((far.took("all", "")[0]-near.took("all", "")[0]).Round(rtt)/rtt) - tripsToConnect - tripsToLogIn
	require.LessOrEqual(t, trips, tripsToRead+tripsForLease+tripsToCallAPI+tripsForClocks+tripsToAskCeph+tripsToCheckVMs+tripsToTryLogin)
	require.Len(t, far.took("connect", "pve1"), 1, "the plan uses the connection of the report")
}

// countTripsOfFailures checks that the table repeats no read of the readiness check, and takes one batch without that check.
func countTripsOfFailures(t *testing.T, f *faraway) {
	t.Helper()
	status := []string{"status", f.path("site.hcl"), "--failures", "--json"}
	_, shared, withReadiness := f.pxrun(0, 0, status...)
	_, own, alone := f.pxrun(0, 0, append(status, "--no-readiness")...)
	require.Contains(t, shared, `"failures":[`)
	require.Contains(t, own, `"failures":[`)
	got := map[string]int{}
	for _, h := range f.lab.Spec().Hosts {
		got[h.Name] = len(withReadiness.took("exchange", h.Name))
		require.Len(t, alone.took("exchange", h.Name), 2, h.Name)
	}
	require.Equal(t, map[string]int{"pve1": 11, "pve2": 8, "pve3": 8}, got, "the exchanges of health and readiness, and one for Ceph's placement groups")
	_, plain, withoutTable := f.pxrun(0, 0, "status", f.path("site.hcl"), "--json")
	require.Contains(t, plain, `"failures":[`)
	require.Len(t, withoutTable.took("exchange", "pve1"), 10, "plain status adds none")
}

// countExchangesOfUpgradePlan guards the reads that an upgrade repeats before each node. A new one should travel with another.
// Two are made once: whether an update is unfinished, and the logins between nodes, which depend on the planned migrations.
func countExchangesOfUpgradePlan(t *testing.T, f *faraway) {
	t.Helper()
	_, out, done := f.pxrun(0, 0, "plan", "rolling_upgrade", "-i", f.path("site.hcl"), "--arg", "containers=restart_container")
	got := map[string]int{}
	for _, h := range f.lab.Spec().Hosts {
		got[h.Name] = len(done.took("exchange", h.Name))
	}
	require.Equal(t, map[string]int{"pve1": 13, "pve2": 9, "pve3": 9}, got, out)
}
