package reach

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/pve"
)

// Port is what became of a TCP connection.
type Port int

// A refusal comes from the machine, so packets reach it; a drop may be a firewall or a machine that is off.
const (
	Untried Port = iota
	Open
	Refused
	Dropped
)

// Result is what a probe found.
type Result struct {
	Probe
	// Answer is the best sign that the address is alive, such as "a ping" or "on TCP port 22"; "" if there is none.
	// It reads well after "answers".
	Answer string
	// Trips are the round trips of pings or, without those, of corosync's heartbeats. Trips.Timed is false if neither
	// came back: then latency and loss are not known, even if the address answers.
	Trips pve.Ping
	// Fits and TooBig say that packets of the probe's size were found to pass, or not to. Where pings are dropped, a
	// padded request of ARP or neighbour discovery tells.
	Fits, TooBig bool
	TCP          map[int]Port
	// LoginError is why the login failed.
	LoginError string
	// Unread is the whole output, if a login was tried and the output does not say how it ended.
	Unread string

	pinged     bool   // pings left the node
	pingOutput string // its end
	neighbour  string // the entries of the neighbour table
}

const allowPing = `allow ping between the nodes: "IN Ping(ACCEPT)" under [RULES] in /etc/pve/firewall/cluster.fw`

const installPing = "install it with apt install iputils-ping"

// lacksPing recognises the messages of dash and bash for a missing program.
func (r Result) lacksPing() bool { return !r.pinged && strings.HasSuffix(r.pingOutput, "not found") }

// Unmeasured is the warning for a link that answers, but has no round trips.
func (r Result) Unmeasured(link int) string {
	switch {
	case r.lacksPing():
		return fmt.Sprintf("link %d works, but ping is not installed, so its latency and loss were not measured; %s",
			link, installPing)
	case !r.pinged:
		return fmt.Sprintf("link %d works, but ping failed, so its latency and loss were not measured: %q",
			link, cmp.Or(r.pingOutput, "no output"))
	}
	return fmt.Sprintf("link %d works, but pings are dropped, so its latency and loss were not measured; "+
		"run network_check after corosync has started to use the link, or %s", link, allowPing)
}

// Asked reports whether any packet left for the address. Without that, its silence means nothing at all.
func (r Result) Asked() bool { return r.pinged || r.absent() }

// Remembered reports whether the answer is only an entry of the neighbour table, which outlives its machine by up to 45 s.
func (r Result) Remembered() bool { return r.Answer == r.discovery() }

// absent reports whether the address is on one of the node's own networks and no machine there claims it.
func (r Result) absent() bool {
	return strings.Contains(r.neighbour, "FAILED") || strings.Contains(r.neighbour, "INCOMPLETE")
}

func (r Result) discovery() string {
	if r.To.Is6() {
		return "neighbour discovery"
	}
	return "ARP"
}

// Silence says what an address without an answer was asked.
func (r Result) Silence() string {
	switch {
	case !r.Asked():
		return "nothing could be sent: " + strconv.Quote(cmp.Or(r.pingOutput, "no output"))
	case r.lacksPing():
		return "no response to TCP or " + r.discovery() + ", and ping is not installed"
	case r.absent():
		return "no response to ping, TCP or " + r.discovery()
	}
	return "no response to ping or TCP (a firewall may drop both), and " + r.discovery() + " gave no clear result"
}

// Cure is the advice for a link without an answer.
func (r Result) Cure() string {
	if r.lacksPing() && !r.absent() {
		return "ping is not installed on the node; " + installPing
	}
	if r.absent() || !r.Asked() {
		return "check addresses, cables and VLANs of this network"
	}
	return "check the routes of this network, and " + allowPing
}

// Parse reads the output of Command.
func Parse(probes []Probe, out string) []Result {
	said := make([]map[string]string, len(probes))
	results := make([]Result, len(probes))
	for i, p := range probes {
		said[i], results[i] = map[string]string{}, Result{Probe: p, TCP: map[int]Port{}}
	}
	for line := range strings.Lines(out) {
		first, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		kind, rest, _ := strings.Cut(rest, " ")
		switch i, err := strconv.Atoi(first); {
		case err != nil || i < 0 || i >= len(probes):
		case kind == "port":
			text, rest, _ := strings.Cut(rest, " ")
			if port, err := strconv.Atoi(text); err == nil {
				results[i].TCP[port] = portOf(rest)
			}
		default:
			said[i][kind] = strings.Join(strings.Fields(rest), " ")
		}
	}
	corosync := ParseCorosync(out)
	for i := range results {
		results[i].read(said[i], corosync)
		if probes[i].Login != "" && said[i]["login"] == "" {
			results[i].Unread = strings.TrimSpace(out)
		}
	}
	return results
}

// portOf reads an exit status and what bash said.
func portOf(said string) Port {
	status, text, _ := strings.Cut(said, " ")
	switch {
	case status == "0":
		return Open
	case strings.Contains(text, "Connection refused"):
		return Refused
	case status == "124" || status == "1":
		return Dropped
	}
	return Untried
}

func (r *Result) read(said map[string]string, corosync Corosync) {
	if status, text, _ := strings.Cut(said["login"], " "); r.Login != "" && status != "0" {
		r.LoginError = cmp.Or(text, "ssh did not finish")
	}
	ping, sent := pve.ParsePing(said["ping"])
	r.pinged, r.pingOutput, r.neighbour = sent, said["ping"], said["neighbour"]
	sized, _ := pve.ParsePing(said["size"])
	r.Fits = sized.Received > 0 || ping.Received == 0 && said["frame"] == "passed"
	r.TooBig = strings.Contains(strings.ToLower(said["size"]), "message too long") || said["frame"] == "dropped"
	if ping.Received > 0 {
		r.Answer, r.Trips, r.TooBig = "a ping", ping, r.Size > 0 && sized.Received == 0
		return
	}
	if l, ok := corosync.connected(r.From, r.To); ok {
		r.Answer, r.Trips, r.TooBig = "corosync's heartbeats", l.trips(), r.TooBig || !r.Fits && l.smallerThan(r.Size, r.To)
		return
	}
	for _, port := range slices.Sorted(maps.Keys(r.TCP)) {
		if r.TCP[port] == Open || r.TCP[port] == Refused {
			r.Answer = fmt.Sprintf("on TCP port %d", port)
			return
		}
	}
	if strings.Contains(r.neighbour, "REACHABLE") {
		r.Answer = r.discovery()
	}
}
