// Package reach asks from a node whether an address answers, in every way that Proxmox's default firewall leaves open.
//
// That firewall drops pings. It passes ARP and neighbour discovery, corosync's packets on configured links, and SSH, the
// API and migrations from the management network (pve-firewall 6.0.4, Firewall.pm, enable_host_firewall). So an address
// that answers no ping is looked for in corosync's heartbeats, on TCP port 22 and in the neighbour table.
package reach

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/sourcegraph/conc/pool"
)

// Neighbours is a Python program that sends ARP and neighbour discovery. Its head says how to call it.
//
//go:embed neighbours.py
var Neighbours string

// Probe is what a node is to find out about one address.
type Probe struct {
	// From is the node's own address; the zero value leaves it to the routing table.
	From, To netip.Addr
	// Ping asks whether the address answers at all, and how fast.
	Ping bool
	// Size is that of a whole packet that must pass unfragmented; 0 tries none.
	Size int
	// Ports are TCP ports to connect to.
	Ports []int
	// Login is the name of the node at the address, to log in to it as Proxmox VE does for a migration.
	Login string
	// Way names the nodes, and the corosync link that is measured. Only LinkFindings needs it.
	Way pve.LinkPair
}

// Pace is how many pings are sent, and how far apart.
type Pace struct {
	Count int
	Every time.Duration
}

// Quick is enough to tell whether an address answers, and roughly how fast.
var Quick = Pace{Count: 5, Every: 50 * time.Millisecond}

// Payload is the data of a ping whose whole packet has the probe's size.
func (p Probe) Payload() int {
	if p.To.Is6() {
		return p.Size - 48
	}
	return p.Size - 28
}

// Script reads lines "N OWN PEER PING PAYLOAD LOGIN PORT…", with "-" for what is not asked, and answers all at once with
// lines that begin with N. $1 is the number of pings, $2 the seconds between them, $3 is Neighbours. Lines that begin
// with "link", "before" and "after" are corosync's links, and its counters around the measurement.
//
// The kernel needs up to 8 s to confirm or give up a neighbour that it has known, and only does so while packets are sent.
// Corosync sends four heartbeats in a token timeout, and one at least must fall between the two reads of its counters.
//
//go:embed probe.sh
var Script string

// scriptTime is what Script may take beside its pings.
const scriptTime = 45 * time.Second

// Command runs probes on a node, in one round trip. Parse reads its output.
func Command(probes []Probe, pace Pace) transport.Command {
	var lines strings.Builder
	for n, p := range probes {
		own, ping, payload := "-", "-", "-"
		if p.From.IsValid() {
			own = p.From.String()
		}
		if p.Ping {
			ping = "ping"
		}
		if p.Size > 0 {
			payload = strconv.Itoa(p.Payload())
		}
		fmt.Fprintf(&lines, "%d %s %s %s %s %s", n, own, p.To, ping, payload, cmp.Or(p.Login, "-"))
		for _, port := range p.Ports {
			fmt.Fprintf(&lines, " %d", port)
		}
		lines.WriteByte('\n')
	}
	return transport.Command{
		Script: Script, Argv: []string{strconv.Itoa(pace.Count), strconv.FormatFloat(pace.Every.Seconds(), 'f', -1, 64), Neighbours},
		Stdin: []byte(lines.String()), Timeout: time.Duration(pace.Count)*pace.Every + scriptTime,
	}
}

// Connector gives the connection to a host.
type Connector = func(ctx context.Context, host string) (transport.Conn, error)

// Run lets several nodes run their probes at once. The results of a node are in the order of its probes; a node that
// could not be asked has none, and is named in the error.
func Run(ctx context.Context, connect Connector, probes map[string][]Probe, pace Pace) (map[string][]Result, error) {
	type answer struct {
		host    string
		results []Result
		err     error
	}
	asking := pool.NewWithResults[answer]().WithMaxGoroutines(64)
	for _, host := range slices.Sorted(maps.Keys(probes)) {
		if len(probes[host]) == 0 {
			continue
		}
		asking.Go(func() answer {
			conn, err := connect(ctx, host)
			if err != nil {
				return answer{err: err}
			}
			c := Command(probes[host], pace)
			r, err := conn.Run(ctx, c)
			if err := cmp.Or(err, r.Err(c)); err != nil {
				return answer{err: fmt.Errorf("%s: cannot probe the network: %w", host, err)}
			}
			return answer{host: host, results: Parse(probes[host], string(r.Stdout))}
		})
	}
	results := map[string][]Result{}
	var errs []error
	for _, a := range asking.Wait() {
		if errs = append(errs, a.err); a.err == nil {
			results[a.host] = a.results
		}
	}
	return results, errors.Join(errs...)
}
