package summary

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/asfound"
	"github.com/pxrun/pxrun/internal/plan/nodestate"
)

// This file has the guests of a run as all front ends show them. guests_log.go collects them from the events.

// Outage is a guest that was running, and that was down when the run last checked it. Until a verdict has judged the
// guest, it has no Cause, Why or Fix.
type Outage struct {
	module.GuestDown
	// Error says why the guest is down. It is "" for a planned shutdown, unless the guest has then failed to start.
	Error string
	// Returning says that the guest's latest migration was its return to Node.
	Returning bool
	// Remedy is what makes the guest run. Its command is for Node, and is "" if the lead says why that must wait.
	Remedy Remedy
}

// Remedy is a command for a node, with the words that introduce it.
type Remedy struct{ Lead, Command string }

func (r Remedy) String() string { return strings.TrimSpace(r.Lead + " " + r.Command) }

// RemedyOf says how to start a guest on a node in the given state.
func RemedyOf(g module.GuestDown, node nodestate.Node) Remedy {
	switch why := node.ObstacleToStart(); {
	case g.Fix == "":
		return Remedy{}
	case g.Cause == asfound.Offline, node.Silent:
		return Remedy{"If it does not start when its node is back, run on " + g.Node + ":", g.Fix}
	case why != "":
		return Remedy{Lead: "It is not safe to start it yet: " + g.Node + " " + why + "."}
	}
	return Remedy{"To start it, run on " + g.Node + ":", g.Fix}
}

// Reason is Why with the guest's excuse; "" without a verdict.
func (o Outage) Reason() string {
	if o.Excuse == "" {
		return o.Why
	}
	return o.Why + "; tolerated: " + o.Excuse
}

func (o Outage) place() string { return strings.TrimSuffix(o.Guest+" on "+o.Node, " on ") }

// Outages are sorted by ID, with the unplanned ones first.
type Outages []Outage

// Unplanned returns the guests that have crashed, have failed to start, or are down for another reason than a planned shutdown.
func (all Outages) Unplanned() Outages {
	return lists.Filter(all, func(o Outage) bool { return o.Error != "" })
}

// Headline is short enough for a subject; "" if no guest is down.
func (all Outages) Headline() string {
	return all.clause(2, func(o Outage) string { return o.Guest })
}

// Text names all guests with their nodes; "" if no guest is down.
func (all Outages) Text() string { return all.clause(len(all), Outage.place) }

func (all Outages) clause(most int, name func(Outage) string) string {
	switch len(all) {
	case 0:
		return ""
	case 1:
		return name(all[0]) + " is DOWN"
	}
	return humanize.Few(lists.Map(all, name), most) + " are DOWN"
}

// Interruptions has an entry for each guest that a run has affected, in the order of their first events.
type Interruptions []event.Interruption

// Noticeable omits the guests that have only migrated live.
func (all Interruptions) Noticeable() Interruptions {
	return lists.Filter(all, func(g event.Interruption) bool { return g.Down || hasEndedOutage(g) || g.AwayFrom != "" })
}

func hasEndedOutage(g event.Interruption) bool { return g.Crashes+g.Stops+g.Restarts > 0 }

// GuestLines say what else has happened to the guests, besides Down. They name every crash, and shorten the other lists.
func (r Run) GuestLines() (lines []string) {
	add := func(title string, items []string, most int) {
		if len(items) > most+1 {
			items = append(items[:most], fmt.Sprintf("and %d more", len(items)-most))
		}
		if len(items) > 0 {
			lines = append(lines, title+": "+strings.Join(items, "; ")+".")
		}
	}
	ended := lists.Filter(r.Guests, hasEndedOutage)
	slices.SortFunc(ended, func(a, b event.Interruption) int {
		return cmp.Or(min(b.Crashes, 1)-min(a.Crashes, 1), min(b.Stops, 1)-min(a.Stops, 1), guestID(a.Guest)-guestID(b.Guest))
	})
	crashed := lists.Filter(ended, func(g event.Interruption) bool { return g.Crashes > 0 })
	add("Downtime", lists.Map(ended, describeOutages), max(mostNames, len(crashed)))
	add("Not running", lists.Map(r.Mentioned, func(o Outage) string { return o.place() + " (" + o.Reason() + ")" }), mostNames)
	away := lists.Filter(r.Guests, func(g event.Interruption) bool { return g.AwayFrom != "" })
	add("Not returned by HA", lists.Map(away, func(g event.Interruption) string {
		return g.Guest + " runs on " + g.Node + " instead of " + g.AwayFrom
	}), mostNames)
	return lines
}

// describeOutages is a text such as "ct 101 (web) restarted 2 times (41s)".
func describeOutages(g event.Interruption) string {
	var parts []string
	add := func(verb string, times int, took time.Duration, isComplete bool) {
		if times > 1 {
			verb += fmt.Sprintf(" %d times", times)
		}
		span := humanize.Duration(took)
		switch {
		case times == 0:
		case isComplete && took > 0:
			parts = append(parts, verb+" ("+span+")")
		case took > 0:
			parts = append(parts, verb+" (over "+span+")")
		default:
			parts = append(parts, verb)
		}
	}
	add("crashed", g.Crashes, g.Crashed, true)
	add("stopped", g.Stops, g.Stopped, true)
	add("restarted", g.Restarts, g.Restarted, g.Unmeasured == 0)
	return g.Guest + " " + strings.Join(parts, ", ")
}

// GuestsAreFine reports whether no guest needs a person's attention.
func (r Run) GuestsAreFine() bool {
	return len(r.Down) == 0 && !slices.ContainsFunc(r.Mentioned, func(o Outage) bool { return o.Fix != "" }) &&
		!slices.ContainsFunc(r.Guests, func(g event.Interruption) bool { return g.Crashes > 0 || g.AwayFrom != "" })
}

// correctNodes makes the guests that the nodes' states name agree with a verdict. The states come from the drain records,
// which also have the guests that run again, or that their owners have stopped.
func correctNodes(nodes nodestate.Nodes, verdict []module.GuestDown) nodestate.Nodes {
	nodes = slices.Clone(nodes)
	for i, n := range nodes {
		own := lists.Filter(verdict, func(g module.GuestDown) bool {
			return n.Down != "" && g.Fix != "" && (g.Node == n.Name || strings.Contains(n.Down, g.Guest))
		})
		nodes[i].Down = humanize.Few(lists.Map(own, func(g module.GuestDown) string { return g.Guest }), nodestate.MostGuests)
	}
	return nodes
}
