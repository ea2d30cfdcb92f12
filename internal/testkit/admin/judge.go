package admin

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/storage"
)

// outcome says how far a run was judged. The judge skips nothing for a reason that is not listed here.
type outcome string

const (
	judged outcome = "judged"
	// withoutPlan is a command that has applied no plan, such as one that was refused. It may stop and lose nothing.
	withoutPlan outcome = "judged/without-plan"
	// exceptRawHosts leaves out the guests of the hosts on which the plan has raw commands.
	exceptRawHosts outcome = "partly/raw-command"
	// onlyStops leaves out the data, which the lab cannot list because the run has stopped all nodes.
	onlyStops outcome = "partly/cluster-ends-stopped"

	// injectedFault exempts a run, because no plan can know what a fault does.
	injectedFault outcome = "exempt/injected-fault"
	// stoppedByTest is a run during which the test itself stops a guest.
	stoppedByTest outcome = "exempt/stopped-by-test"
	// clusterStopped is a run before which no node has mounted /etc/pve, so that the lab can list neither guests nor data.
	clusterStopped outcome = "exempt/cluster-begins-stopped"
	// ownLab is a command that works on a lab of its own, such as a rehearsal.
	ownLab outcome = "exempt/own-lab"
	// noLab is a test without a lab.
	noLab outcome = "exempt/no-lab"
)

// The kinds of runs.
const (
	commandLine = "command"
	moduleAlone = "module"
)

// countRun prints a line for each run and lab in the output of `go test -v`.
func countRun(tb testing.TB, kind string, o outcome) { tb.Attr("plan-judge", kind+" "+string(o)) }

// Baseline is a lab before a run.
type Baseline struct {
	lab       *lab.Lab
	exemption outcome // "" if there is none
	faults    int
	outages   int
	holdings  map[storage.Holding]int
	nodes     map[int]string
}

// Observe records the state of a lab, which may be nil.
func Observe(l *lab.Lab) Baseline {
	if l == nil {
		return Baseline{exemption: noLab}
	}
	if len(l.Faults()) > 0 {
		return Baseline{lab: l, exemption: injectedFault}
	}
	holdings, complete := l.Holdings()
	if !complete {
		return Baseline{lab: l, exemption: clusterStopped}
	}
	return Baseline{lab: l, faults: l.FaultsAdded(), outages: len(l.Guests().Outages()), holdings: holdings, nodes: nodesOfGuests(l)}
}

// JudgeChanges fails the test if the changes of one module have stopped a guest or lost data that they did not name.
// excused says that the test itself has stopped guests meanwhile.
func (b Baseline) JudgeChanges(tb testing.TB, changes []module.Change, excused bool) {
	tb.Helper()
	if excused {
		b.exemption = stoppedByTest
	}
	announced := Announced{plans: 1}
	announced.addChanges("", changes)
	outcome, unnamed := announced.judge(b)
	countRun(tb, moduleAlone, outcome)
	if len(unnamed) > 0 {
		tb.Errorf("the plan did not announce this:\n  %s\nannounced: %s", strings.Join(unnamed, "\n  "), announced)
	}
}

// Unnamed lists the guests that have stopped and the data that is gone since the baseline, as far as no plan has named them.
// It is for a test that relies on the judge, and so also lists an exemption.
func (a Announced) Unnamed(before Baseline) []string {
	outcome, unnamed := a.judge(before)
	if outcome != judged {
		return append(unnamed, string(outcome))
	}
	return unnamed
}

func (a Announced) judge(before Baseline) (o outcome, unnamed []string) {
	if before.exemption != "" {
		return before.exemption, nil
	}
	if before.lab.FaultsAdded() != before.faults {
		return injectedFault, nil
	}
	existed := func(o guest.Outage) bool { return before.nodes[o.Guest] != "" } // a restore drill stops its own copy
	outages := lists.Filter(before.lab.Guests().Outages()[before.outages:], existed)
	nodes := nodesOfGuests(before.lab)
	unnamed = a.unnamedStops(outages, nodes)
	lost, complete := before.Lost()
	for _, h := range lost {
		onRawHost := h.Guest != 0 && slices.Contains(a.rawHosts, before.nodes[h.Guest])
		if !onRawHost && !a.namesLoss(h) {
			unnamed = append(unnamed, fmt.Sprintf("%s %s of guest %d is gone", h.Kind, h.Name, h.Guest))
		}
	}
	slices.Sort(unnamed)
	unnamed = slices.Compact(unnamed)
	switch {
	case len(a.rawHosts) > 0:
		return exceptRawHosts, unnamed
	case !complete:
		return onlyStops, unnamed
	case a.plans == 0:
		return withoutPlan, unnamed
	}
	return judged, unnamed
}

func (a Announced) unnamedStops(outages []guest.Outage, nodesNow map[int]string) (unnamed []string) {
	for _, o := range outages {
		stopped := o.Ongoing || o.Duration > switchOver
		_, named := a.stops[o.Guest]
		destroyed := nodesNow[o.Guest] == "" && a.lossNamesGuest(o.Guest)
		if stopped && !named && !destroyed && !a.allStop && !slices.Contains(a.rawHosts, o.Node) {
			unnamed = append(unnamed, fmt.Sprintf("guest %d has stopped on %s", o.Guest, o.Node))
		}
	}
	return unnamed
}

// namesLoss wants the guest or the data itself in a loss. The kind of data or its storage excuses nothing.
func (a Announced) namesLoss(h storage.Holding) bool {
	name, _, _ := strings.Cut(h.Name, " ") // an OSD has its UUID after the name
	if h.Guest != 0 {
		isUnique := h.Kind != "snapshot" && h.Kind != "newest data" // many guests have a snapshot "daily"
		return a.lossNamesGuest(h.Guest) || (isUnique && a.lossHasWord(name))
	}
	names := []string{name}
	for set, _, _ := strings.Cut(name, "@"); strings.Contains(strings.Trim(set, "/"), "/"); set = path.Dir(set) {
		names = append(names, set) // a data set goes with its snapshots and children
	}
	return slices.ContainsFunc(names, a.lossHasWord)
}

// Lost lists the data of the baseline that is gone. A volume that has migrated with its guest may have a new name.
// complete is false if the lab cannot list its data.
func (b Baseline) Lost() (lost []storage.Holding, complete bool) {
	now, complete := b.lab.Holdings()
	if !complete {
		return nil, false
	}
	nodes := nodesOfGuests(b.lab)
	outages := b.lab.Guests().Outages()[b.outages:]
	for h, copies := range b.holdings {
		switchedOver := slices.ContainsFunc(outages, func(o guest.Outage) bool { return o.Guest == h.Guest && o.Node != nodes[h.Guest] })
		migrated := switchedOver || nodes[h.Guest] != b.nodes[h.Guest]
		renamed := h.Kind == "volume" && migrated && countVolumes(now, h.Guest) >= countVolumes(b.holdings, h.Guest)
		generated := strings.Contains(h.Name, "-cloudinit") // from the guest's config, at each start
		if now[h] < copies && !renamed && !generated {
			lost = append(lost, h)
		}
	}
	return lost, true
}

// countVolumes counts a volume once, although a disk image is also listed by the name of its file.
func countVolumes(all map[storage.Holding]int, id int) (n int) {
	for h := range all {
		if h.Kind == "volume" && h.Guest == id && strings.Contains(h.Name, ":") {
			n++
		}
	}
	return n
}

func nodesOfGuests(l *lab.Lab) map[int]string {
	nodes := map[int]string{}
	for _, g := range l.Guests().List() {
		nodes[g.ID] = g.Node
	}
	return nodes
}
