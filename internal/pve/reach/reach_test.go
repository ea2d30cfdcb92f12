package reach_test

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/reach"
	"github.com/stretchr/testify/require"
)

var way = reach.Probe{From: netip.MustParseAddr("10.0.1.1"), To: netip.MustParseAddr("10.0.1.2"), Ping: true, Size: 1500}

const (
	pong    = "0 ping 5 packets transmitted, 5 received, 0% packet loss, time 204ms rtt min/avg/max/mdev = 0.1/0.2/0.3/0.0 ms\n"
	dropped = "0 ping 5 packets transmitted, 0 received, 100% packet loss, time 220ms\n" + lostBig
	lostBig = "0 size 2 packets transmitted, 0 received, 100% packet loss, time 204ms\n"
	links   = "link nodeid: 2 reachable\nlink    LINK: 0 udp (10.0.1.1->10.0.1.2) enabled connected mtu: 1397\n"
)

// knet is what corosync says of the link at one moment.
type knet struct{ connected, mtu, average, lowest, samples, pings, pongs int }

func (k knet) at(moment string) (out string) {
	for name, value := range map[string]int{
		"connected": k.connected, "mtu": k.mtu, "latency_ave": k.average, "latency_min": k.lowest, "latency_samples": k.samples,
		"tx_ping_packets": k.pings, "rx_pong_packets": k.pongs,
	} {
		out += fmt.Sprintf("%s stats.knet.node2.link0.%s (u32) = %d\n", moment, name, value)
	}
	return out
}

// beat is knet's own arithmetic for a heartbeat that took so many microseconds.
func (k knet) beat(micros int) knet {
	k.samples, k.pings, k.pongs = min(k.samples+1, 2048), k.pings+1, k.pongs+1
	k.average = (k.average*(k.samples-1) + micros) / k.samples
	k.lowest = min(k.lowest, k.average)
	return k
}

func TestSignsOfLife(t *testing.T) {
	up := func(mtu int) string { return links + knet{connected: 1, mtu: mtu, average: 200}.at("after") }
	for _, tt := range []struct {
		name, out, answer, silence string
		timed, tooBig              bool
	}{
		{name: "no firewall", out: pong + "0 size 2 packets transmitted, 2 received\n", answer: "a ping", timed: true},
		{name: "small path", out: pong + lostBig, answer: "a ping", timed: true, tooBig: true},
		{name: "corosync", out: dropped + up(1397), answer: "corosync's heartbeats", timed: true},
		{name: "corosync with SHA-512", out: dropped + up(1365), answer: "corosync's heartbeats", timed: true},
		{name: "corosync on a small path", out: dropped + up(1285), answer: "corosync's heartbeats", timed: true, tooBig: true},
		{name: "large ARP is lost", out: dropped + "0 frame dropped\n0 port 22 0\n", answer: "on TCP port 22", tooBig: true},
		{name: "corosync lags behind", out: dropped + "0 frame passed\n" + up(1285), answer: "corosync's heartbeats", timed: true},
		{name: "SSH", out: dropped + "0 port 22 0\n", answer: "on TCP port 22"},
		{name: "sshd stopped", out: dropped + "0 port 22 1 bash: connect: Connection refused\n", answer: "on TCP port 22"},
		{name: "only ARP", out: dropped + "0 port 22 124\n0 neighbour 10.0.1.2 dev eth1 lladdr 52:54:00:00:00:01 REACHABLE\n", answer: "ARP"},
		{name: "own card too small", out: "0 size ping: sendmsg: Message too long\n0 port 22 0\n", answer: "on TCP port 22", tooBig: true},
		{
			name: "off", out: dropped + links + knet{}.at("after") + "0 port 22 1 bash: connect: No route to host\n0 neighbour 10.0.1.2 dev eth1 FAILED\n",
			silence: "no response to ping, TCP or ARP",
		},
		{name: "routed", out: dropped + "0 port 22 124\n0 neighbour\n", silence: "ARP gave no clear result"},
		{name: "static entry", out: dropped + "0 neighbour 10.0.1.2 dev eth1 lladdr 52:54:00:00:00:01 PERMANENT\n", silence: "ARP gave no clear result"},
		{name: "no route", out: "0 ping ping: connect: Network is unreachable\n", silence: `nothing could be sent: "ping: connect: Network is unreachable"`},
		{name: "no output", silence: "nothing could be sent"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := reach.Parse([]reach.Probe{way}, tt.out)[0]
			require.Equal(t, tt.answer, r.Answer)
			require.Equal(t, tt.timed, r.Trips.Timed)
			require.Equal(t, tt.tooBig, r.TooBig)
			require.Contains(t, r.Silence(), tt.silence)
		})
	}
}

func TestPresentLatencyFollowsFromCorosyncsAverage(t *testing.T) {
	for _, tt := range []struct {
		name            string
		before          knet
		micros          int
		atLeast, atMost time.Duration
	}{
		{"after an outage", knet{average: 5072, lowest: 769, samples: 578}, 500, 0, pve.WarnRTT / 2},
		{"after an outage, long running", knet{average: 9000, lowest: 200, samples: 2048}, 250, 0, pve.WarnRTT / 2},
		{"always slow", knet{average: 6000, lowest: 5990, samples: 2048}, 5950, pve.FailRTT, 6 * time.Millisecond},
		{"has become slow", knet{average: 2500, lowest: 200, samples: 2048}, 20000, 17 * time.Millisecond, 20 * time.Millisecond},
	} {
		t.Run(tt.name, func(t *testing.T) {
			tt.before.connected = 1
			after := tt.before.beat(tt.micros).beat(tt.micros)
			trips := reach.Parse([]reach.Probe{way}, dropped+links+tt.before.at("before")+after.at("after"))[0].Trips
			require.GreaterOrEqual(t, trips.Average, tt.atLeast)
			require.LessOrEqual(t, trips.Average, tt.atMost)
		})
	}
}

func TestLostHeartbeats(t *testing.T) {
	for pongs, lost := range map[int]int{20: 0, 19: 0, 15: 4} {
		after := knet{connected: 1, pings: 20, pongs: pongs}
		trips := reach.Parse([]reach.Probe{way}, dropped+links+knet{}.at("before")+after.at("after"))[0].Trips
		require.Equal(t, lost, trips.Sent-trips.Received, "%d of 20 are back", pongs)
	}
}

func FuzzParse(f *testing.F) {
	f.Add(dropped + links + knet{connected: 1, pongs: 1}.at("after") + "0 port 22 124\n7 login 255 x\n")
	f.Fuzz(func(t *testing.T, out string) {
		if r := reach.Parse([]reach.Probe{way}, out)[0]; r.Answer == "" && r.Trips.Timed {
			t.Errorf("round trips without an answer: %+v", r)
		}
	})
}

func TestWhyALinkWasNotMeasured(t *testing.T) {
	for out, want := range map[string]string{
		dropped:                            "pings are dropped",
		"0 ping sh: 12: ping: not found\n": "apt install iputils-ping",
		"0 ping bash: line 12: ping: command not found\n": "apt install iputils-ping",
		"0 ping ping: socket: Operation not permitted\n":  "Operation not permitted",
	} {
		require.Contains(t, reach.Parse([]reach.Probe{way}, out+"0 port 22 0\n")[0].Unmeasured(0), want)
	}
}
