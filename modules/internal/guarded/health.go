package guarded

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// health is what works, as one node sees it. What the node lacks or cannot read is empty.
type health struct {
	uptime time.Duration
	quorum *pve.QuorumStatus
	links  []pve.PeerLink
	token  time.Duration
	ports  []port

	ceph *ceph.Status
	// osds has one port of an OSD for each address of Ceph, and reached those that took a connection. Ceph itself takes
	// more than 20 s to notice an OSD that is cut off.
	osds, reached []netip.AddrPort
}

// port is a network interface.
type port struct {
	Name   string   `json:"ifname"`
	Master string   `json:"master"`
	Flags  []string `json:"flags"`
}

var guestPort = lazy.Compile(`^(tap|veth|fwpr|fwln)\d+[ip]\d+$`)

// cephRead prints nothing on a node without Ceph, and fails silently if Ceph does not answer.
func cephRead(name, question string) frame.Read {
	return ceph.Read(name, 4, "exec 2>/dev/null; ("+ceph.IfAble+") || exit 0\n", ceph.Ask("", question))
}

// readHealth reads a node's health, and tries whether it reaches some OSDs. The uptime is read first: nothing else is older.
func readHealth(ctx context.Context, conn transport.Conn, osds []netip.AddrPort) (health, error) {
	reads := []frame.Read{
		{Name: "uptime", Seconds: 5, Command: "cat /proc/uptime"},
		{Name: "quorum", Seconds: 5, Command: "corosync-quorumtool -siH"},
		{Name: "links", Seconds: 5, Command: "corosync-cfgtool -n"},
		{Name: "token", Seconds: 5, Command: "corosync-cmapctl runtime.config.totem.token"},
		{Name: "ports", Seconds: 5, Command: "ip -j link"},
		cephRead("ceph", "status"),
	}
	if osds == nil {
		reads = append(reads, cephRead("osds", "osd dump"))
	}
	for _, osd := range osds {
		reads = append(reads, frame.Read{Name: "osd_" + osd.String(), Seconds: 2, Command: fmt.Sprintf("nc -z -w 1 %s %d", osd.Addr(), osd.Port())})
	}
	answers, err := frame.Ask(ctx, conn, frame.Command(30*time.Second, reads...))
	if err != nil {
		return health{}, err
	}
	return parseHealth(answers, osds)
}

var tokenLine = lazy.Compile(`totem\.token \(u32\) = (\d+)`)

func parseHealth(answers frame.Answers, osds []netip.AddrPort) (health, error) {
	for _, name := range []string{"quorum", "links"} {
		if answers.Get(name).Hung() {
			return health{}, errors.New("corosync does not respond")
		}
	}
	h := health{links: pve.ParseLinks(answers.Get("links").Text), osds: osdAddresses(answers.Get("osds").Text)}
	seconds, _, _ := strings.Cut(string(answers.Get("uptime").Text), " ")
	var err error
	if h.uptime, err = time.ParseDuration(seconds + "s"); err != nil {
		return h, fmt.Errorf("/proc/uptime: %w", err)
	}
	if err := json.Unmarshal(answers.Get("ports").Text, &h.ports); err != nil {
		return h, fmt.Errorf("ip -j link: %w", err)
	}
	if m := tokenLine.FindSubmatch(answers.Get("token").Text); m != nil {
		ms, _ := strconv.Atoi(string(m[1])) // digits
		h.token = time.Duration(ms) * time.Millisecond
	}
	if q, err := pve.ParseQuorum(answers.Get("quorum").Text); err == nil {
		h.quorum = q
	}
	if s, err := ceph.StatusOf(answers.Get("ceph").Text); err == nil {
		h.ceph = s
	}
	for _, osd := range osds {
		if answers.Get("osd_"+osd.String()).RC == 0 {
			h.reached = append(h.reached, osd)
		}
	}
	return h, nil
}

// osdAddresses finds, in the output of ceph osd dump, one port for each address at which OSDs are up.
func osdAddresses(text []byte) []netip.AddrPort {
	dump, err := ceph.ParseDump(text)
	if err != nil {
		return nil
	}
	var found []netip.AddrPort
	for _, osd := range dump.OSDs {
		for _, a := range []netip.AddrPort{osd.Public.AddrPort(), osd.Cluster.AddrPort()} {
			known := slices.ContainsFunc(found, func(b netip.AddrPort) bool { return b.Addr() == a.Addr() })
			if a.IsValid() && osd.Up && !known && a.Addr().Zone() == "" {
				found = append(found, a)
			}
		}
	}
	return found
}

// notice is how long corosync may take to mark a dead link. By default knet pings a link every quarter of the token time, and
// gives it up after half of it without an answer.
func (h health) notice() time.Duration {
	if len(h.links) == 0 {
		return 0
	}
	return cmp.Or(h.token, 5*time.Second)*3/4 + time.Second
}

// worseThan names the first thing that worked before and does not now.
func (h health) worseThan(before health) error {
	return cmp.Or(h.lostVotes(before), h.lostLink(before), h.lostPort(before), h.lostCeph(before))
}

func (h health) lostVotes(before health) error {
	switch was := before.quorum; {
	case was == nil:
	case h.quorum == nil:
		return errors.New("corosync does not respond")
	case was.Quorate && !h.quorum.Quorate:
		return errors.New("quorum is lost")
	case h.quorum.Total < was.Total:
		return fmt.Errorf("the cluster has %d votes (%d before the change)", h.quorum.Total, was.Total)
	}
	return nil
}

func (h health) lostLink(before health) error {
	for _, was := range before.links {
		up := func(l pve.PeerLink) bool { return l.NodeID == was.NodeID && l.Link == was.Link && l.Connected }
		if was.Connected && !slices.ContainsFunc(h.links, up) {
			return fmt.Errorf("corosync link %d to node %d (%s) is down", was.Link, was.NodeID, was.Remote)
		}
	}
	return nil
}

// lostPort checks the guests that still run.
func (h health) lostPort(before health) error {
	for _, was := range before.ports {
		now, found := lists.Find(h.ports, func(p port) bool { return p.Name == was.Name })
		switch {
		case !found || was.Master == "" || !guestPort.MatchString(was.Name):
		case now.Master != was.Master:
			return fmt.Errorf("the guest port %s is no longer on the bridge %s", was.Name, was.Master)
		case before.hasUplink(was.Master) && !h.hasUplink(was.Master):
			return fmt.Errorf("the bridge %s, which the guest port %s uses, has no uplink with a carrier", was.Master, was.Name)
		}
	}
	return nil
}

func (h health) hasUplink(bridge string) bool {
	return slices.ContainsFunc(h.ports, func(p port) bool {
		return p.Master == bridge && !guestPort.MatchString(p.Name) && slices.Contains(p.Flags, "LOWER_UP")
	})
}

func (h health) lostCeph(before health) error {
	for _, osd := range before.reached {
		if !slices.Contains(h.reached, osd) {
			return fmt.Errorf("the Ceph OSD at %s cannot be reached", osd)
		}
	}
	switch was := before.ceph; {
	case was == nil:
	case h.ceph == nil:
		return errors.New("the Ceph monitors do not respond")
	case len(h.ceph.QuorumNames) < len(was.QuorumNames):
		return fmt.Errorf("%d Ceph monitors are in quorum (%d before the change)", len(h.ceph.QuorumNames), len(was.QuorumNames))
	case h.ceph.OSDs.Up < was.OSDs.Up:
		return fmt.Errorf("%d Ceph OSDs are up (%d before the change)", h.ceph.OSDs.Up, was.OSDs.Up)
	}
	return nil
}
