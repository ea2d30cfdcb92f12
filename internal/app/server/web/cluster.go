package web

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/pve/health"
)

// guestsShown is the length of the list of guests until all are asked for.
const guestsShown = 25

type clusterData struct {
	fleet.Cluster
	Schedules []fleet.Schedule
	Runs      []fleet.Run
	// Maintainable says that the site's runbook maintenance takes a node.
	Maintainable bool
	List         guestList
}

// guestList is the guests that a filter matches. Shown may be only the first.
type guestList struct {
	Text, Node string
	Shown      []health.Guest
	Matches    int
}

// RunOf is the run that has a node out of service; "" if none is known to.
func (d clusterData) RunOf(node string) string {
	for _, left := range d.Left {
		if left.Subject() == node && d.Report.OutOfService[node] {
			return left.Run
		}
	}
	return ""
}

// InMaintenance reports whether HA keeps guests away from a node, or a run has taken it out of service.
func (d clusterData) InMaintenance(node string) bool {
	return d.Report.OutOfService[node] || d.Report.HA != nil && slices.Contains(d.Report.HA.Maintenance, node)
}

func (p *Pages) cluster(r *http.Request) (view, error) {
	c, err := p.fleet.Cluster(r.PathValue("site"), r.PathValue("name"))
	if err != nil {
		return view{}, err
	}
	site, err := p.fleet.Site(c.Site)
	book, _ := site.Runbook("maintenance")
	query := r.URL.Query()
	return view{template: "cluster", Tab: "overview", Title: c.Name, flags: p.fleet.CommandFlags(c.Site, c.Name), Data: clusterData{
		Cluster: c, Runs: p.recentRuns(fleet.RunQuery{Site: c.Site, Cluster: c.Name}),
		Schedules:    slices.DeleteFunc(p.fleet.Schedules(), func(s fleet.Schedule) bool { return s.Site != c.Site || s.Cluster != c.Name }),
		Maintainable: slices.ContainsFunc(book.Arguments, func(a fleet.Argument) bool { return a.Name == "node" }),
		List:         listGuests(c.Guests, query.Get("q"), query.Get("node"), query.Has("all")),
	}}, err
}

// listGuests finds the guests on a node whose ID, name, tag or state contains a text.
func listGuests(guests []health.Guest, text, node string, all bool) guestList {
	list, wanted := guestList{Text: text, Node: node}, strings.ToLower(strings.TrimSpace(text))
	for _, g := range guests {
		words := strings.ToLower(strings.Join([]string{g.Type + " " + strconv.Itoa(g.ID), g.Name, strings.Join(g.Tags, "\n"), g.Status, g.HA, g.Lock}, "\n"))
		if node != "" && g.Node != node || !strings.Contains(words, wanted) {
			continue
		}
		if list.Matches++; all || list.Matches <= guestsShown {
			list.Shown = append(list.Shown, g)
		}
	}
	return list
}

func (p *Pages) compare(r *http.Request, person string) (destination, error) {
	site := r.PathValue("site")
	access.Note(r.Context(), "site", site)
	return destination{path: pathOf("clusters", site, r.PathValue("name")) + "#drift"}, p.fleet.Compare(person, site)
}
