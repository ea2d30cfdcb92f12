package admin

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/storage"
)

// Baseline is a lab before a run.
type Baseline struct {
	lab *lab.Lab
	// judged is false if there is no lab, or if a fault or a stopped cluster hides what a run does.
	judged   bool
	faults   int
	outages  int
	holdings map[storage.Holding]int
	nodes    map[int]string
}

// Observe records the state of a lab, which may be nil.
func Observe(l *lab.Lab) Baseline {
	if l == nil || len(l.Faults()) > 0 {
		return Baseline{}
	}
	b := Baseline{lab: l, faults: l.FaultsAdded(), outages: len(l.Guests().Outages()), nodes: nodesOfGuests(l)}
	b.holdings, b.judged = l.Holdings()
	return b
}

// runningCommands are those that apply a plan.
var runningCommands = []string{"apply", "resume", "maintenance", "release", "run", "schedule"}

// planTotal is the line that ends the tasks of a plan.
var planTotal = regexp.MustCompile(`(?m)^(Plan: |No changes\.)`)

// disturbedExits end a run that was cut off or interrupted, or that restarts its own controller.
var disturbedExits = []int{engine.ExitUnreachable, engine.ExitRestarting, engine.ExitInterrupted}

// Watch observes labs before a command line. The result takes the command's exit code and output, and fails the test if the run
// has stopped a guest or lost data that its plan did not name. A command that prints no plan is not judged.
func Watch(tb testing.TB, args []string, labs ...*lab.Lab) (judge func(exit int, output string)) {
	if len(args) == 0 || !slices.Contains(runningCommands, args[0]) || slices.Contains(args, "tick") {
		return func(int, string) {}
	}
	baselines := lists.Map(labs, Observe)
	return func(exit int, output string) {
		tb.Helper()
		if slices.Contains(disturbedExits, exit) || !planTotal.MatchString(output) {
			return
		}
		var a Announced
		a.AddPlan(output)
		for _, before := range baselines {
			if len(labs) > 1 && !before.isNamedIn(output) { // another run may work on that cluster
				continue
			}
			if unnamed := a.Unnamed(before); len(unnamed) > 0 {
				tb.Errorf("the plan did not announce this:\n  %s\npxrun %s\n%s", strings.Join(unnamed, "\n  "), strings.Join(args, " "), output)
			}
		}
	}
}

func (b Baseline) isNamedIn(output string) bool {
	return b.judged && slices.ContainsFunc(b.lab.Spec().Hosts, func(h lab.HostSpec) bool { return strings.Contains(output, h.Name) })
}

// Unnamed lists the guests that have stopped and the data that is gone since the baseline, as far as no plan has named them.
// It lists nothing after an injected fault or a raw command, since no plan can know their effects.
func (a *Announced) Unnamed(before Baseline) []string {
	if !before.judged || a.rawCommands || before.lab.FaultsAdded() != before.faults {
		return nil
	}
	existed := func(o guest.Outage) bool { return before.nodes[o.Guest] != "" } // a restore drill stops its own copy
	outages := lists.Filter(before.lab.Guests().Outages()[before.outages:], existed)
	unnamed := a.unnamedStops(outages, nodesOfGuests(before.lab))
	for _, h := range before.Lost() {
		if !a.namesLoss(h) {
			unnamed = append(unnamed, fmt.Sprintf("%s %s of guest %d is gone", h.Kind, h.Name, h.Guest))
		}
	}
	slices.Sort(unnamed)
	return slices.Compact(unnamed)
}

func (a *Announced) unnamedStops(outages []guest.Outage, nodesNow map[int]string) (unnamed []string) {
	for _, o := range outages {
		stopped := o.Ongoing || o.Duration > switchOver
		_, named := a.named[o.Guest]
		destroyed := nodesNow[o.Guest] == "" && a.lossesMention(strconv.Itoa(o.Guest))
		if stopped && !named && !destroyed && !a.allStop {
			unnamed = append(unnamed, fmt.Sprintf("guest %d has stopped", o.Guest))
		}
	}
	slices.Sort(unnamed)
	unnamed = slices.Compact(unnamed)
	if len(unnamed) <= len(a.unnamed) { // a shortened row has counted them
		return nil
	}
	return unnamed
}

// namesLoss wants the guest, the data or its kind in the row, so that an unrelated entry excuses nothing.
func (a *Announced) namesLoss(h storage.Holding) bool {
	name, _, _ := strings.Cut(h.Name, " ")
	owner, _, _ := strings.Cut(strings.Replace(name, "@", ":", 1), ":") // a storage or a data set
	words := []string{h.Kind, h.Kind + "s", name, owner}
	for parent := path.Dir(owner); strings.Contains(parent, "/"); parent = path.Dir(parent) {
		words = append(words, parent)
	}
	if h.Guest != 0 {
		words = append(words, strconv.Itoa(h.Guest))
	}
	return slices.ContainsFunc(words, a.lossesMention)
}

func (a *Announced) lossesMention(word string) bool {
	return regexp.MustCompile(`\b` + regexp.QuoteMeta(word) + `\b`).MatchString(a.losses)
}

// Lost lists the data of the baseline that is gone. A volume that has migrated with its guest may have a new name.
func (b Baseline) Lost() (lost []storage.Holding) {
	now, complete := b.lab.Holdings()
	if !complete {
		return nil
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
	return lost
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
