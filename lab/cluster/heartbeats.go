package cluster

import "time"

// knet averages the round trips of the last 2048 heartbeats, in whole microseconds. Heartbeats that were held up by an
// outage are answered seconds late when it ends, and raise that average for a long time (libknet, threads_heartbeat.c).
const (
	latencySamples = 2048
	outageMicros   = 5000 // what the late heartbeats add to the average
)

// linkKey is one link to one peer.
type linkKey struct{ peer, link int }

// outage is the last time that the network of a link was down; ended is 0 while it still is.
type outage struct{ ended time.Duration }

// noteOutages records which links between running corosyncs have been cut, or have come back. The caller holds the lock.
func (w *World) noteOutages() {
	for _, n := range w.nodes {
		c := &n.coro
		if !c.running {
			continue
		}
		own, _ := c.conf.NodeByID(c.id)
		for _, peer := range c.conf.Nodes() {
			other := w.nodes[peer.Name]
			if other == nil || other == n || !other.coro.running || !other.m.Up() {
				continue
			}
			for link := range peer.Rings {
				key := linkKey{peer.ID, link}
				switch last, known := c.outages[key]; {
				case !w.linkUp(own, peer, link):
					c.outages[key] = outage{}
				case known && last.ended == 0:
					c.outages[key] = outage{ended: w.clock.Elapsed()}
				}
			}
		}
	}
}

// heartbeats is how many a link has had at a time: four in each token timeout. The caller holds the lock.
func (n *Node) heartbeats(at time.Duration) int64 {
	return 4 * at.Milliseconds() / int64(max(1, n.coro.conf.Token()))
}

// averageRTT is latency_ave of a link whose heartbeats take rtt. The caller holds the lock.
func (n *Node) averageRTT(key linkKey, rtt time.Duration) int64 {
	micros := max(1, rtt.Microseconds())
	last := n.coro.outages[key]
	if last.ended == 0 {
		return micros
	}
	average := micros + outageMicros
	for beats := n.heartbeats(n.w.clock.Elapsed()) - n.heartbeats(last.ended); beats > 0 && average > micros; beats-- {
		average = (average*(latencySamples-1) + micros) / latencySamples
	}
	return average
}
