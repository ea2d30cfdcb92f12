package web

import (
	"cmp"
	"net/http"
	"strings"

	"github.com/pxrun/pxrun/internal/app/server/fleet"
)

// subjectOf gives the ID and the page of the plan or run that a request is about.
func subjectOf(r *http.Request) (id, page string) {
	if run := r.PathValue("run"); run != "" {
		return run, pathOf("runs", run)
	}
	return r.PathValue("plan"), pathOf("plans", r.PathValue("plan"))
}

func (p *Pages) changelogs(r *http.Request) (view, error) {
	id, page := subjectOf(r)
	origin, err := p.fleet.Origin(id)
	if err != nil {
		return view{}, err
	}
	logs, err := p.fleet.Changelogs(id)
	tab, _, _ := strings.Cut(page[1:], "/")
	subject := origin.Runbook + " on " + cmp.Or(origin.Cluster, origin.Site)
	return view{template: "changelogs", Tab: tab, Title: "Changelogs of " + subject, Busy: logs.Reading, Data: struct {
		fleet.Changelogs
		Subject, Back string
	}{logs, subject, page}}, err
}

func (p *Pages) readChangelogs(r *http.Request, _ string) (destination, error) {
	id, page := subjectOf(r)
	_, err := p.fleet.ReadChangelogs(id)
	return destination{path: page + "/changelogs"}, err
}
