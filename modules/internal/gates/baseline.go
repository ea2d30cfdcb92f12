package gates

import (
	"bytes"
	"slices"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/major"
)

// Baseline is what was wrong with a node before it was taken out of service. Well does not hold that against it. What could not be
// read excuses nothing, and neither does the zero value.
type Baseline struct {
	failedUnits []string
	network     []byte // the output of networkScript
	state       pve.NodeState
	osds        *ceph.OSDMap
	local       health.Local

	unfinished major.Unfinished
}

// BaselineReads are the reads whose answers ParseBaseline takes.
var BaselineReads = slices.Concat(
	systemReads(),
	health.LocalReads(),
	[]frame.Read{clearedRead},
	slices.DeleteFunc(pve.NodeReads(), func(r frame.Read) bool { return r.Name != "links" }),
	[]frame.Read{{
		Name: "osds", Family: forms.Gates, Seconds: readSeconds,
		Command: "sh -c " + shellescape.Quote(`set -- /var/lib/ceph/osd/ceph-*; [ ! -d "$1" ] || `+ceph.Script(readSeconds, ceph.Ask("", "osd dump"))),
	}},
)

// The IDs of systemd's messages that a unit has failed, and that it has started.
const (
	unitFailedID  = "MESSAGE_ID=d9b373ed55a64feb8242e02dbe79a49c"
	unitStartedID = "MESSAGE_ID=39f53479d3a045ac8e11786248231fbf"
)

// clearedRead names the units that have failed in this boot and have not started since, even after systemctl reset-failed.
var clearedRead = frame.Read{Name: "cleared", Seconds: 3, Command: `sh -c '` +
	`log() { journalctl -q --no-pager -b 0 -o cat "$@" ` + unitFailedID + ` 2>/dev/null | sed -n "s/: Failed with result .*//p"; }; ` +
	`log | sort -u | while read -r unit; do log -n 1 "UNIT=$unit" ` + unitStartedID + `; done'`}

// PreviewProbe is the cheap part of BaselineReads, for plans.
var PreviewProbe = probe(lists.Without(systemReads(), major.UnfinishedRead))

// optionalServices are those without which a node still votes and runs guests. Whether HA needs its daemons is for the gate HA.
var optionalServices = []string{"pveproxy", "pvescheduler", "pve-ha-lrm", "pve-ha-crm", "watchdog-mux"}

// ParseBaseline reads the answers to BaselineReads or PreviewProbe.
func ParseBaseline(answers frame.Answers) Baseline {
	b := Baseline{
		state: pve.NodeOf("", answers), local: health.LocalOf("", answers), network: answers.Text("well_network"),
		failedUnits: lists.AppendNew(failedUnits(answers.Text("well_failed")), failedUnits(answers.Text(clearedRead.Name))...),
	}
	b.unfinished, _ = major.ParseUnfinished(answers.Get(major.UnfinishedRead.Name))
	if m, err := ceph.ParseDump(bytes.TrimSpace(answers.Text("osds"))); err == nil {
		b.osds = m
	}
	return b
}

// stopped is false for a unit that is just starting or stopping.
func stopped(u pve.Unit) bool {
	down := u.Active == "inactive" || u.Active == "failed"
	return u.Installed() && down && !u.Starting()
}

// stoppedServices has a finding for each of the units that was stopped.
func (b Baseline) stoppedServices(node string, units ...string) []pve.Finding {
	b.state.Host = node
	return b.state.ServiceFindings(lists.Filter(units, func(unit string) bool { return stopped(b.state.Units[unit]) }))
}

// Since leaves of an unfinished installation what was not so before.
func (b Baseline) Since(u major.Unfinished) major.Unfinished {
	u.Packages = lists.Without(u.Packages, b.unfinished.Packages...)
	u.Interrupted = u.Interrupted && !b.unfinished.Interrupted
	if u.Stage == b.unfinished.Stage {
		u.Stage = major.Old
	}
	return u
}

func (b Baseline) chronyOff() bool { return stopped(b.state.Units["chrony"]) }

func (b Baseline) unsynced() bool {
	return b.chronyOff() || b.state.Tracking != nil && !b.state.Tracking.Synced
}

// offsetLimit is how far the clock may be off: one that was beyond the limit before may be that much worse.
func (b Baseline) offsetLimit(limit time.Duration) time.Duration {
	if t := b.state.Tracking; t != nil && t.Offset.Abs() > limit {
		return t.Offset.Abs() + limit
	}
	return limit
}

func (b Baseline) linkDown(peer, link int) bool {
	for _, l := range b.state.Links {
		if l.NodeID == peer && l.Link == link {
			return !l.Connected
		}
	}
	return false
}

// osdOut reports whether an OSD was out already, so that Ceph did without it.
func (b Baseline) osdOut(id int) bool {
	if b.osds == nil {
		return false
	}
	o, ok := b.osds.OSD(id)
	return ok && !o.In
}

// Findings are the problems that PreviewProbe has found, and that Well will not hold against the node.
func (b Baseline) Findings(node string) []pve.Finding {
	found, _ := missingInterfaces(node, b.network)
	for _, unit := range b.failedUnits {
		found = append(found, pve.FailedUnitFinding(node, unit))
	}
	if b.unsynced() {
		found = append(found, pve.Finding{Fault: pve.TimeProblem(node, 0), Saw: "chrony does not synchronise the clock"})
	}
	return pve.Distinct(append(b.stoppedServices(node, optionalServices...), found...))
}

// StoppedServices are those that Well will hold against a node, although they were stopped before its drain.
func (b Baseline) StoppedServices(node string, policy checks.Policy) []Verdict {
	down := b.stoppedServices(node, "pvedaemon", "pvestatd")
	if len(down) == 0 {
		return nil
	}
	return Decide(node, policy, faultsOf(down).closing(WellServices, "a running service", "", ""))
}
