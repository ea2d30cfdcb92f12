package reach

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/pve"
)

// Corosync is what corosync said of its links around a measurement.
type Corosync struct {
	// Before and After are counters by key, such as stats.knet.node2.link0.down_count.
	Before, After map[string]int

	links []pve.PeerLink
}

// ParseCorosync reads corosync's part of the output of Command.
func ParseCorosync(out string) Corosync {
	c := Corosync{Before: map[string]int{}, After: map[string]int{}}
	moments := map[string]map[string]int{"before": c.Before, "after": c.After}
	var links []byte
	for line := range strings.Lines(out) {
		kind, rest, _ := strings.Cut(line, " ")
		key, value, _ := strings.Cut(rest, " = ")
		key, _, _ = strings.Cut(key, " ")
		if n, err := strconv.Atoi(strings.TrimSpace(value)); err == nil && moments[kind] != nil {
			moments[kind][key] = n
		} else if kind == "link" {
			links = append(links, rest...)
		}
	}
	c.links = pve.ParseLinks(links)
	return c
}

// link is one link to one node.
type link struct {
	Corosync
	prefix string
}

func (l link) now(name string) int  { return l.After[l.prefix+name] }
func (l link) grew(name string) int { return l.now(name) - l.Before[l.prefix+name] }

// connected finds the link between two addresses, if it is connected at the end of the measurement.
func (c Corosync) connected(from, to netip.Addr) (link, bool) {
	for _, p := range c.links {
		if p.Local == from.String() && p.Remote == to.String() {
			l := link{c, fmt.Sprintf("stats.knet.node%d.link%d.", p.NodeID, p.Link)}
			return l, l.now("connected") == 1
		}
	}
	return link{}, false
}

// trips are the heartbeats of the measurement.
//
// knet only tells an average over up to 2048 heartbeats (libknet, threads_heartbeat.c), which a few late ones after an
// outage raise for an hour. Each heartbeat moves it by its distance from the average, divided by the number of samples,
// so the recent ones follow from how far it has moved. knet rounds down, which makes the result up to 2 ms too low
// while the average falls; the lowest average ever seen is the floor.
func (l link) trips() pve.Ping {
	average, received := l.now("latency_ave"), max(0, l.grew("rx_pong_packets"))
	recent := average
	if moved := l.grew("latency_ave"); received > 0 {
		recent = max(average-moved+moved*l.now("latency_samples")/received, min(average, l.now("latency_min")))
	}
	rtt := time.Duration(recent) * time.Microsecond
	sent := max(received, l.grew("tx_ping_packets")-1) // the last one may be on its way
	return pve.Ping{Sent: sent, Received: received, Average: rtt, Max: rtt, Timed: true}
}

// smallerThan reports whether knet has found a path MTU below a size. knet tells what is left for data: its headers,
// padding and the longest hash take up to 150 bytes.
func (l link) smallerThan(size int, to netip.Addr) bool {
	overhead := 150
	if to.Is6() {
		overhead += 20
	}
	return l.now("mtu") > 0 && l.now("mtu")+overhead < size
}
