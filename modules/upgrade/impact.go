package upgrade

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/rolling"
)

// packageVersions lists what apt would install and remove.
func packageVersions(s packages.Simulation) []module.Version {
	var list []module.Version
	for _, c := range slices.Concat(s.Installs, s.Removes) {
		list = append(list, module.Version{Package: c.Name, Before: c.From, After: c.To})
	}
	return list
}

// impactOf summarizes the migrations, downtimes and warnings of the simulated run p for the end of a plan.
func impactOf(p rolling.Proof, nodes []rolling.Node) module.Impact {
	impact := module.Impact{Takes: rolling.Duration(p.Seconds), Moves: p.Moves, Warnings: slices.Clone(p.Warnings)}
	if p.LosesQuorum {
		impact.Outages = []string{"quorum while a node is down (no guest can start, and backups fail)"}
	}
	var plans []rolling.Plan             // each says what one drain does with one guest
	unknownDowntime := map[string]bool{} // the guests that stay down during manual work
	for _, batch := range p.Rounds {
		for _, drain := range batch.Steps {
			manual := slices.ContainsFunc(nodes, func(n rolling.Node) bool { return n.Name == drain.Node && n.Work.Manual })
			for _, g := range slices.Concat(drain.Guests, drain.Home) { // Home holds the migrations back to the node
				plans = append(plans, g)
				if manual && g.Stopping() && g.Fate != rolling.Moves {
					unknownDowntime[g.Guest] = true
				}
			}
		}
	}
	for _, g := range plans {
		impact.Migrations = append(impact.Migrations, migrationOf(g)...)
		if g.Stopping() && g.StaysDown {
			impact.Outages = append(impact.Outages, g.Guest+" stays down, because it cannot start again.")
		}
	}
	impact.Stops = sumDowntimes(plans, unknownDowntime)
	for _, g := range plans {
		if g.KeepsRunning {
			impact.Stops = append(impact.Stops, module.Stop{Guest: g.Guest, If: "HA becomes active on its node"})
		}
	}
	impact.Warnings = append(impact.Warnings, warningsFromNotes(plans)...)
	return impact
}

// sumDowntimes returns the guests that stop, in the order of their first stop, each with its total downtime if known.
func sumDowntimes(plans []rolling.Plan, unknownDowntime map[string]bool) (stops []module.Stop) {
	secondsDown := map[string]float64{} // by guest
	for _, g := range plans {
		if !g.Stopping() {
			continue
		}
		if secondsDown[g.Guest] == 0 {
			stops = append(stops, module.Stop{Guest: g.Guest})
		}
		secondsDown[g.Guest] += g.Downtime // a container stops for each of its moves
	}
	for i, stop := range stops {
		if !unknownDowntime[stop.Guest] {
			stops[i].For = rolling.Duration(secondsDown[stop.Guest])
		}
	}
	return stops
}

// warningsFromNotes returns one warning for each distinct note about guests, in the order of first appearance.
func warningsFromNotes(plans []rolling.Plan) []string {
	var notes []string
	guestsByNote := map[string][]string{}
	for _, g := range plans {
		for _, note := range g.Notes {
			notes = lists.AppendNew(notes, note)
			guestsByNote[note] = lists.AppendNew(guestsByNote[note], g.Guest)
		}
	}
	return lists.Map(notes, func(note string) string { return warningAbout(guestsByNote[note], note) })
}

// warningAbout turns a note that is worded for one guest into a warning about all guests that share it.
func warningAbout(guests []string, note string) string {
	if rest, ok := strings.CutPrefix(note, "it "); ok && len(guests) > 1 {
		note = "each guest " + rest
	} else if len(guests) > 1 {
		note = strings.Replace(note, "the guest ", "each guest ", 1)
	}
	return humanize.Few(guests, 3) + ": " + note
}

// migrationOf is empty for a guest that stays on its node.
func migrationOf(p rolling.Plan) []module.Moved {
	if p.Fate != rolling.Moves {
		return nil
	}
	return []module.Moved{{Guest: p.Guest, From: p.From, To: p.To}}
}
