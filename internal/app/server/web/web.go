// Package web is the server's pages. They are rendered on the server from the HTML report's parts, and work without script. With
// script, a page follows the event stream at its own path below /live.
package web

import (
	"embed"
	"html/template"
	"net/http"
	"time"

	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
)

//go:embed templates
var templateFiles embed.FS

// Pages serves the pages of a fleet. It is an access.Renderer.
type Pages struct {
	fleet     *fleet.Fleet
	audit     *access.Audit
	templates *template.Template
	assets    assets
	hub       hub
}

// New parses the templates. It starts nothing: background work lasts only while a stream is open.
func New(f *fleet.Fleet, audit *access.Audit) *Pages {
	p := &Pages{fleet: f, audit: audit, assets: newAssets()}
	funcs := templateFuncs(p.assets, f != nil && f.Lab())
	p.templates = template.Must(report.PageTemplates().Funcs(funcs).ParseFS(templateFiles, "templates/*.html"))
	return p
}

// A screen reads what a page shows. It may depend on the request's URL and on the person's role, but on nothing else: all who have
// those in common share one rendering.
type screen func(*http.Request) (view, error)

// view is a template with its data.
type view struct {
	Title, Tab string
	Data       any
	// Problem is why a form is shown again.
	Problem string
	// Busy makes a browser without script reload.
	Busy bool
	// Operate and Administer say which forms to offer.
	Operate, Administer bool

	flags    string // complete the commands in its advice
	template string
	follow   string        // a run whose events change the view
	poll     time.Duration // for changes that nothing announces
	static   bool          // it needs no stream
}

// Routes are all pages, their streams, the targets of their forms, and the static files.
func (p *Pages) Routes() []access.Route {
	routes := []access.Route{
		{Pattern: "GET /static/{file}", Role: access.Public, Handler: http.HandlerFunc(p.serveAsset)},
		{Pattern: "GET /audit", Role: access.Administer, Handler: p.page(p.auditLog)},
	}
	show := func(path string, s screen) {
		routes = append(routes,
			access.Route{Pattern: "GET " + path, Role: access.Look, Handler: p.page(s)},
			access.Route{Pattern: "GET " + livePrefix + path, Role: access.Look, Handler: p.stream(s), Stream: true})
	}
	show("/{$}", p.overview)
	show("/clusters/{site}/{name}", p.cluster)
	show("/runs", p.runs)
	show("/runs/{run}", p.run)
	show("/runs/{run}/plan", p.runPlan)
	show("/runs/{run}/logs/{host}", p.log)
	show("/plans", p.plans)
	show("/plans/{plan}", p.plan)
	show("/plans/{plan}/changelogs", p.changelogs)
	show("/runs/{run}/changelogs", p.changelogs)
	show("/runbooks/{site}/{name}", p.runbook)
	show("/schedules", p.schedules)
	show("/schedules/{site}/{name}", p.schedule)

	accept := func(path, name string, role access.Role, a action) {
		routes = append(routes, access.Route{Pattern: "POST " + path, Role: role, Act: name, Handler: p.form(a)})
	}
	accept("/runs/{run}/answer", "run.answer", access.Operate, p.answerRun)
	accept("/runs/{run}/cancel", "run.cancel", access.Operate, p.cancelRun)
	accept("/runs/{run}/resume", "run.resume", access.Operate, p.resumeRun)
	accept("/runs/{run}/rollback", "plan.create", access.Operate, p.planRollback)
	accept("/clusters/{site}/{name}/compare", "site.compare", access.Operate, p.compare)
	accept("/plans", "plan.create", access.Operate, p.createPlan)
	accept("/plans/{plan}", "plan.create", access.Administer, p.planAgain)
	accept("/runs/{run}", "plan.create", access.Administer, p.planAgain)
	accept("/plans/{plan}/apply", "plan.apply", access.Administer, p.applyPlan)
	accept("/plans/{plan}/discard", "plan.discard", access.Operate, p.discardPlan)
	accept("/plans/{plan}/changelogs", "plan.changelogs", access.Operate, p.readChangelogs)
	accept("/runs/{run}/changelogs", "run.changelogs", access.Operate, p.readChangelogs)
	accept("/schedules/{site}/{name}/answer", "schedule.answer", access.Operate, p.answerSchedule)
	accept("/schedules/{site}/{name}/pause", "schedule.pause", access.Operate, p.pauseSchedule)
	accept("/schedules/{site}/{name}/resume", "schedule.resume", access.Operate, p.resumeSchedule)
	accept("/schedules/{site}/{name}/start", "schedule.start", access.Operate, p.startSchedule(false))
	accept("/schedules/{site}/{name}/force", "schedule.start", access.Administer, p.startSchedule(true))
	return routes
}
