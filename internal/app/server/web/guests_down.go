package web

import (
	"cmp"
	"fmt"

	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
)

// The pages do not judge guests. They show the verdict of the cluster's last reading, or that of the last run if it is newer.

// mostGuestsDown keeps the first screen of a phone for the remedy. Further guests are folded.
const mostGuestsDown = 2

// guestsDown are the guests that should run, and do not.
type guestsDown []pve.Finding

// Headline counts them.
func (all guestsDown) Headline() string {
	if len(all) == 1 {
		return "1 guest is down"
	}
	return fmt.Sprintf("%d guests are down", len(all))
}

// First are always shown.
func (all guestsDown) First() guestsDown { return all[:min(len(all), mostGuestsDown)] }

// Rest are the others.
func (all guestsDown) Rest() guestsDown { return all[len(all.First()):] }

func (p *Pages) guestsDownIn(s situation) guestsDown {
	if last := s.lastEnded(); last.ID != "" && !hasSucceeded(last) && !s.Read.After(last.Created.Add(last.Elapsed)) {
		page, err := p.fleet.Report(last.ID) // without its journal, the reading is all that is known
		if err == nil && len(page.Summary().Down) > 0 {
			return lists.Map(page.Summary().Down, findingOfOutage)
		}
	}
	if s.Report == nil {
		return nil
	}
	return lists.Filter(s.Report.Findings, func(f pve.Finding) bool { return checks.CheckOf(f.Name) == "guest_down" && f.Counts() })
}

func findingOfOutage(o summary.Outage) pve.Finding {
	f := pve.Finding{Name: o.Problem, Node: o.Node, Saw: o.Guest + " was down at the end of the last run", Remedy: o.Remedy.String()}
	if why := cmp.Or(o.Why, o.Error); why != "" {
		f.Saw += ": " + why
	}
	return f
}

// lastEnded is the newest run that has ended after it began to work.
func (s situation) lastEnded() fleet.Run {
	return lists.First(s.runs, func(r fleet.Run) bool { return r.State == journal.Over && r.Began })
}
