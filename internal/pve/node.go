package pve

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// NodeState is what one node says about itself and its cluster, read in one round trip. A node of any kind can be
// read: what it does not have is simply empty. States may share Guests, Conf and LocalConf: copy them before a change.
type NodeState struct {
	// Host is the name in the inventory, Hostname the node's own, which is its name in a cluster.
	Host, Hostname string
	// Err is why nothing could be read: no connection, or no answer that makes sense.
	Err error
	// Unread are reads that failed although the thing is there, with the reason, by the name of the read. A gate that
	// rests on one of them counts as closed.
	frame.Unread
	// NotUnderstood is the output of an unknown form in all answers that came with the state.
	NotUnderstood forms.List

	UID             int
	FQDN            string
	Kernel, Arch    string
	BootID          string
	MachineID       string
	CPUs            int
	Time            time.Time
	OS              OSRelease
	MemoryTotal     int64 // bytes
	MemoryAvailable int64
	Interfaces      []Interface
	HostnameAddrs   []netip.Addr // what the node's own name resolves to, there
	Packages        map[string]string
	Units           map[string]Unit
	Tracking        *Tracking // nil without chrony
	// Clock bounds Time, for the comparison with other nodes. Only the gates time their reads.
	Clock ClockReading `json:"-"`

	Mounted   bool // pmxcfs is mounted on /etc/pve
	Writable  bool // /etc/pve may be written: the node is quorate, or in no cluster
	Members   *Members
	Guests    []Guest
	Conf      *CorosyncConf // /etc/pve/corosync.conf, nil if there is none
	LocalConf *CorosyncConf // /etc/corosync/corosync.conf
	// ConfsEqual says that both files are there and the same, byte by byte.
	ConfsEqual  bool
	ConfSum     string // SHA-256 of /etc/pve/corosync.conf
	Authkey     bool   // /etc/corosync/authkey is there
	DeviceStore bool   // certificates of a QDevice are there
	Certs       []string
	QDeviceNote []byte        // content of the note of a QDevice that was taken off for a while
	Quorum      *QuorumStatus // nil while corosync does not answer
	Links       []PeerLink
	Joining     bool // pvecm add or pvecm create runs
	Creating    bool // it is pvecm create
	Restart     Restart
	// Shutdown is the time for which a reboot or power-off is scheduled, by the node's clock; zero if none is.
	Shutdown time.Time `json:",omitzero"`
	// HandedOverBy is the run that has reserved the node for manual work; "" if none has.
	HandedOverBy string
	// AuthorizedKeys and HostKeys are lines of public keys.
	AuthorizedKeys, HostKeys []string
	// Ahead is the outcome of the caller's own commands (see frame.Ask).
	Ahead frame.Ahead `json:"-"`
}

// Restart is the restart of a node that pxrun asked for last; the zero value if there was none.
type Restart struct {
	Run    string
	BootID string    // of the system that was to go down
	At     time.Time // by the node's clock
}

// restartWithin is how long a node that was told to restart is expected to go down: guests that are shut down with it take minutes.
const restartWithin = 10 * time.Minute

// GoingDown reports whether the node was told to restart and has not gone down yet, by which run and how long ago. One that has been up
// for long after that did not heed it.
func (s NodeState) GoingDown() (run string, since time.Duration, yes bool) {
	r := s.Restart
	if r.BootID == "" || r.BootID != s.BootID || s.Time.IsZero() || r.At.IsZero() {
		return "", 0, false
	}
	since = s.Time.Sub(r.At)
	return r.Run, since, since < restartWithin && since > -restartWithin
}

// ShutsDownWithin reports whether a scheduled shutdown is due within a time. One that is long overdue has failed.
func (s NodeState) ShutsDownWithin(limit time.Duration) bool {
	in := s.Shutdown.Sub(s.Time)
	return !s.Shutdown.IsZero() && in > -restartWithin && in < limit
}

// ReadNode reads a node. It returns a state in every case; Err in it is set when nothing could be read.
func ReadNode(ctx context.Context, host string, conn transport.Conn, o Options) NodeState {
	return readNodeWith(ctx, host, conn, ProbeNode(o))
}

// ReadMembership is ReadNode with only the MembershipReads.
func ReadMembership(ctx context.Context, host string, conn transport.Conn, q CorosyncQuery, ahead ...transport.Command) NodeState {
	return readNodeWith(ctx, host, conn, frame.Command(probeTimeout, MembershipReads(q)...), ahead...)
}

func readNodeWith(ctx context.Context, host string, conn transport.Conn, probe transport.Command, ahead ...transport.Command) NodeState {
	answers, err := AskSettled(ctx, conn, probe, ahead...)
	if err != nil {
		return NodeState{Host: host, Err: fmt.Errorf("cannot read the state of %s: %w", host, err), Ahead: answers.Ahead}
	}
	s := NodeOf(host, answers)
	s.Ahead = answers.Ahead
	return s
}

// ReadCluster reads hosts at once. The states stand in the order of the hosts.
func ReadCluster(ctx context.Context, hosts []string, o Options, connect func(ctx context.Context, host string) (transport.Conn, error)) []NodeState {
	return wait.All(hosts, 64, func(host string) NodeState {
		conn, err := connect(ctx, host)
		if err != nil {
			return NodeState{Host: host, Err: err}
		}
		return ReadNode(ctx, host, conn, o)
	})
}

// NodeOf makes a state of the answers to NodeReads.
func NodeOf(host string, frames frame.Answers) NodeState {
	s := NodeState{Host: host, Unread: map[string]string{}, NotUnderstood: frames.NotUnderstood()}
	p := parser{frames, &s}
	p.identity()
	p.system()
	p.pmxcfs()
	p.corosync()
	p.access()
	return s
}

// parser fills a state from frames.
type parser struct {
	frames frame.Answers
	*NodeState
}

// text returns the answer of a read that succeeded. It notes why a read failed, unless it failed because there is
// nothing to read.
func (p parser) text(name string, okay ...int) ([]byte, bool) {
	f := p.frames.Get(name)
	switch {
	case !p.frames.Has(name):
		return nil, false
	case f.RC == 0 || slices.Contains(okay, f.RC):
		return f.Text, true
	case p.NotUnderstood.Has(name):
		p.Unread[name] = string(f.Text)
	case f.Hung():
		p.Unread[name] = "no response within the time limit"
	case f.RC == 126:
		p.Unread[name] = firstLine(f.Text)
	case strings.Contains(string(f.Text), "No such file or directory"), f.RC == 127 && name != "addr" && name != "id":
		// It is not there: no cluster, no chrony, no Proxmox VE.
	case name == "addr", name == "members", name == "guests", name == "conf", name == "localconf", name == "certs", name == "here", name == "id":
		p.Unread[name] = firstLine(f.Text)
	}
	return nil, false
}

func (p parser) failed(name string, err error) { p.Unread[name] = err.Error() }

func (p parser) identity() {
	p.UID = -1
	text, _ := p.text("id", 1) // one of its files may be missing
	id := config.ParsePairs(string(text), " ")
	if n, err := strconv.Atoi(id["uid"]); err == nil {
		p.UID = n
	}
	// A host may be called by its full name; Proxmox uses what stands before the first dot.
	p.Hostname, _, _ = strings.Cut(id["hostname"], ".")
	p.Kernel = id["kernel"]
	p.Arch = id["arch"]
	p.CPUs = atoi(id["cpus"])
	p.Time, _ = ParseUnixTime(id["time"])
	p.BootID = id["boot_id"]
	p.MachineID = id["machine_id"]
	p.HandedOverBy = id["handover"]
	p.Restart.Run = id["sent_run"]
	p.Restart.BootID = id["sent_boot_id"]
	p.Restart.At, _ = ParseUnixTime(id["sent_at"])
	onlyWarns := strings.HasPrefix(id["scheduled_MODE"], "dry-") // shutdown -k
	if at, err := strconv.ParseInt(id["scheduled_USEC"], 10, 64); err == nil && !onlyWarns {
		p.Shutdown = time.UnixMicro(at)
	}
	if text, ok := p.text("fqdn"); ok {
		p.FQDN = firstLine(text)
	}
}

func (p parser) system() {
	if text, ok := p.text("os"); ok {
		p.OS = ParseOSRelease(text)
	}
	if text, ok := p.text("mem"); ok {
		p.MemoryTotal, p.MemoryAvailable, _ = ParseMemory(string(text))
	}
	if text, ok := p.text("addr"); ok {
		interfaces, err := ParseInterfaces(text)
		if err != nil {
			p.failed("addr", err)
		}
		p.Interfaces = interfaces
	}
	if text, ok := p.text("resolve"); ok {
		for line := range strings.Lines(string(text)) {
			f := strings.Fields(line)
			if len(f) == 0 {
				continue
			}
			if a, err := netip.ParseAddr(f[0]); err == nil {
				p.HostnameAddrs = lists.AppendNew(p.HostnameAddrs, a.Unmap())
			}
		}
	}
	// dpkg-query exits 1 when one of the packages is not known, and still prints the others.
	if text, ok := p.text("packages", 1); ok {
		p.Packages = ParsePresentPackages(text)
	}
	if text, ok := p.text("units"); ok {
		p.Units = ParseUnits(text)
	}
	if text, ok := p.text("time"); ok {
		if t, err := ParseTracking(text); err == nil {
			p.Tracking = &t
		}
	}
}

func (p parser) pmxcfs() {
	// Outside of the mount both programs fail: status 1 is an answer here.
	text, _ := p.text("pmxcfs", 1)
	for line := range strings.Lines(string(text)) {
		switch line = strings.TrimSpace(line); {
		case strings.HasPrefix(line, "nodes/"):
			p.Mounted = true
		case line == "755":
			p.Writable = p.Mounted
		}
	}
	if text, ok := p.text("members"); ok {
		m, err := ParseMembers(text)
		if err != nil {
			p.failed("members", err)
		}
		p.Members = m
	}
	if text, ok := p.text("guests"); ok {
		guests, err := sharedGuests(text)
		if err != nil {
			p.failed("guests", err)
		}
		p.Guests = guests
	}
	if text, ok := p.text("certs"); ok {
		for line := range strings.Lines(string(text)) {
			if parts := strings.Split(strings.TrimSpace(line), "/"); len(parts) == 6 {
				p.Certs = append(p.Certs, parts[4])
			}
		}
	}
	p.QDeviceNote, _ = p.text("qdevice_note")
}

func (p parser) corosync() {
	shared, hasShared := p.conf("conf")
	local, hasLocal := shared, hasShared // the same text, on a node that is well
	if !hasShared || !bytes.Equal(p.frames.Get("conf").Text, p.frames.Get("localconf").Text) || p.frames.Get("localconf").RC != 0 {
		local, hasLocal = p.conf("localconf")
	}
	p.Conf, p.LocalConf = shared, local
	if hasShared {
		sum := sha256.Sum256(p.frames.Get("conf").Text)
		p.ConfSum = hex.EncodeToString(sum[:])
	}
	p.ConfsEqual = hasShared && hasLocal && bytes.Equal(bytes.TrimSpace(p.frames.Get("conf").Text), bytes.TrimSpace(p.frames.Get("localconf").Text))
	text, _ := p.text("here")
	for line := range strings.Lines(string(text)) {
		switch strings.TrimSpace(line) {
		case "/etc/corosync/authkey":
			p.Authkey = true
		case "/etc/corosync/qdevice/net/nssdb":
			p.DeviceStore = true
		}
	}
	if text, ok := p.text("quorum", 2); ok {
		q, err := ParseQuorum(text)
		if err != nil {
			p.failed("quorum", err)
		}
		p.Quorum = q
	}
	if text, ok := p.text("links"); ok {
		p.Links = ParseLinks(text)
	}
	if text, ok := p.text("stats"); ok && p.Quorum != nil {
		p.Links = AddKnetStats(p.Links, text, p.Quorum.NodeID)
	}
	if text, ok := p.text("joining"); ok {
		pid, command, _ := strings.Cut(firstLine(text), " ")
		p.Joining, p.Creating = atoi(pid) > 0, strings.Contains(command, "pvecm create ")
	}
}

func (p parser) conf(name string) (*CorosyncConf, bool) {
	text, ok := p.text(name)
	if !ok {
		return nil, false
	}
	c, err := sharedConf(text)
	if err != nil {
		p.failed(name, err)
		return nil, false
	}
	return c, true
}

func (p parser) access() {
	if text, ok := p.text("keys"); ok {
		p.AuthorizedKeys = KeyLines(text)
	}
	if text, ok := p.text("hostkeys"); ok {
		p.HostKeys = KeyLines(text)
	}
}

// KeyLines returns the lines of a file of public keys that hold one.
func KeyLines(text []byte) []string {
	var keys []string
	for line := range strings.Lines(string(text)) {
		line = strings.TrimSpace(line)
		if line != "" && !strings.HasPrefix(line, "#") && strings.Contains(line, " ") {
			keys = append(keys, line)
		}
	}
	return keys
}

// IsPVE reports whether the node has Proxmox VE.
func (s NodeState) IsPVE() bool { return s.Packages["pve-manager"] != "" }

// Version is the version of pve-manager, "" if there is none.
func (s NodeState) Version() string { return s.Packages["pve-manager"] }

// ClusterName is the cluster that the node's own files name, "" if none do.
func (s NodeState) ClusterName() string {
	switch {
	case s.Conf != nil:
		return s.Conf.ClusterName
	case s.LocalConf != nil:
		return s.LocalConf.ClusterName
	}
	return ""
}

// HasAddress reports whether an interface of the node carries the address.
func (s NodeState) HasAddress(a netip.Addr) bool {
	_, ok := InterfaceOf(s.Interfaces, a)
	return ok
}

// HostnameAddr is the address that the node's name stands for: the first that is not loopback.
func (s NodeState) HostnameAddr() (netip.Addr, bool) {
	return lists.Find(s.HostnameAddrs, func(a netip.Addr) bool { return !a.IsLoopback() && !a.IsLinkLocalUnicast() })
}
