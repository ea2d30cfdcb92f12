package ceph

import (
	"cmp"
	_ "embed"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/pve/frame"
)

// This file says why an OSD is down, what follows from that, and what to do. Status, plans and gates share the answers.

// OSDStatesRead prints the folder and the OSDState of each OSD of a node. The folder is empty until ceph-volume has found the
// disk, for which it tries up to 150 seconds after the boot.
var OSDStatesRead = frame.Read{Name: "h_osds", Seconds: 10, EmptyIf: "[ ! -e /var/lib/ceph ]", Command: "sh -c " + shellescape.Quote(
	shellfile.Fill(osdStatesFile))}

//go:embed osd_states.sh
var osdStatesFile string

// OSDState is what an OSD's node says of it: the state of its unit, or "missing" if the node does not find its disk. "" is unknown.
type OSDState string

// StateOfOSD finds an OSD in a node's answer to OSDStatesRead.
func StateOfOSD(answers frame.Answers, id int) (state OSDState, found bool) {
	for line := range strings.Lines(string(answers.Text(OSDStatesRead.Name))) {
		name, word, _ := strings.Cut(strings.TrimSpace(line), " ")
		if name == "ceph-"+strconv.Itoa(id) {
			return OSDState(word), true
		}
	}
	return "", false
}

// Dead reports whether the OSD will not start again by itself, although nobody has stopped it.
func (s OSDState) Dead() bool { return s == "failed" || s == "missing" }

// Unit is the name of the OSD's service.
func (o OSD) Unit() string { return fmt.Sprintf("ceph-osd@%d.service", o.ID) }

// StatusCommand tells a person how to check the OSD's service.
func (o OSD) StatusCommand(node string) string {
	return "on " + node + ": systemctl status " + o.Unit()
}

// Diagnose describes an OSD that is down on a running node.
func (o OSD) Diagnose(node string, state OSDState) module.Diagnosis {
	d := module.Diagnosis{
		Saw:  fmt.Sprintf("osd.%d is down on %s", o.ID, node),
		Look: o.StatusCommand(node),
		Fix:  ReplaceCommand(o.ID),
	}
	if disks := strings.Join(o.disks(), ", "); disks != "" {
		d.Saw += " (disk " + disks + ")"
	}
	start := "on " + node + ": systemctl start " + o.Unit()
	switch state {
	case "failed":
		d.Saw += ": its service has failed"
	case "missing":
		d.Saw += ": the node does not find its disk"
	case "inactive":
		d.Saw += ": its service is stopped"
		d.Fix = start
	case "active", "activating":
		d.Saw += ": it is starting, or cannot reach the other daemons"
		d.Fix = "wait for the OSD to start; if it stays down, check the node's Ceph network and firewall"
	default:
		d.Fix = start + "; if the OSD does not start because its disk has failed: " + d.Fix
	}
	return d
}

// Node is the node on which the OSD last ran. An OSD that never ran is known only by its bucket.
func (o OSD) Node() string { return cmp.Or(o.NodeName, o.Host) }

// Misses reports whether an OSD that is down can explain missing copies. One that is out can only do so while Ceph restores its
// copies, or if too few hosts or OSDs are left for that.
func (s *Status) Misses(m *OSDMap, o OSD) bool {
	if o.Up || o.In || o.Host == "" {
		return !o.Up && o.In
	}
	hosts := m.Hosts(o.Class)
	lacksPlace := func(p Pool) bool { return s.OSDs.In < p.Size || (hosts[o.Host] == 0 && len(hosts) < p.Size) }
	refills := func(p PGState) bool { return p.has("undersized") && p.Recovers() }
	return slices.ContainsFunc(s.PGs.States, refills) || slices.ContainsFunc(m.Pools, lacksPlace)
}

// restingStates are those of a placement group that has all the copies that its remaining OSDs can hold.
const restingStates = "active clean undersized degraded remapped scrubbing deep snaptrim snaptrim_wait"

// Recovers reports whether the placement groups have work to do, or a fault, apart from copies that have no place.
func (p PGState) Recovers() bool { return !p.isWithin(restingStates) }

// OnlyLacksCopies reports whether lost OSDs can explain the state of all placement groups, including the making of new copies.
func (s *Status) OnlyLacksCopies() bool {
	return s.Serving() == "" && !slices.ContainsFunc(s.PGs.States, func(p PGState) bool {
		return !p.isWithin(restingStates + " backfilling backfill_wait recovering recovery_wait")
	})
}

// isWithin reports whether the groups have only the given states, and none of their OSDs has an outdated copy.
func (p PGState) isWithin(states string) bool {
	behind := p.has("degraded") && !p.has("undersized")
	return !behind && lists.ContainsAll(strings.Fields(states), strings.Split(p.Name, "+"))
}

func (p PGState) has(state string) bool { return slices.Contains(strings.Split(p.Name, "+"), state) }
