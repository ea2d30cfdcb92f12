package web

import (
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/app/server/httpstatus"
	"github.com/pxrun/pxrun/internal/base/lists"
)

func (p *Pages) schedules(*http.Request) (view, error) {
	rollouts := p.fleet.Rollouts()
	return view{template: "schedules", Tab: "schedules", Title: "Schedules", Data: struct {
		Rollouts []fleet.Rollout
		Others   []fleet.Schedule
		Broken   []fleet.Site
	}{rollouts, outside(rollouts, p.fleet.Schedules()), brokenSites(p.fleet.Sites())}}, nil
}

// brokenSites are those whose files do not load, so that their clusters and schedules are unknown.
func brokenSites(all []fleet.Site) []fleet.Site {
	return lists.Filter(all, func(s fleet.Site) bool { return s.Error != "" })
}

func isPart(s fleet.Schedule, r fleet.Rollout) bool { return r.Site == s.Site && r.Name == s.Rollout }

// outside leaves out the schedules that the waves show. Their next firing is seldom their next run.
func outside(rollouts []fleet.Rollout, all []fleet.Schedule) []fleet.Schedule {
	return slices.DeleteFunc(all, func(s fleet.Schedule) bool {
		return slices.ContainsFunc(rollouts, func(r fleet.Rollout) bool { return isPart(s, r) })
	})
}

type scheduleData struct {
	fleet.Schedule
	Rollouts []fleet.Rollout
	Typed    pauseForm
}

// pauseForm has the fields of a pause that was refused.
type pauseForm struct{ Until, Reason string }

func (p *Pages) schedule(r *http.Request) (view, error) { return p.scheduleView(r, pauseForm{}) }

func (p *Pages) scheduleView(r *http.Request, typed pauseForm) (view, error) {
	site, name, _ := scheduleOf(r)
	s, err := p.fleet.Schedule(site, name)
	own := slices.DeleteFunc(p.fleet.Rollouts(), func(r fleet.Rollout) bool { return !isPart(s, r) })
	return view{template: "schedule", Tab: "schedules", Title: name, Data: scheduleData{s, own, typed}, flags: p.fleet.CommandFlags(site, s.Cluster)}, err
}

func scheduleOf(r *http.Request) (site, name, path string) {
	site, name = r.PathValue("site"), r.PathValue("name")
	return site, name, pathOf("schedules", site, name)
}

func (p *Pages) answerSchedule(r *http.Request, person string) (destination, error) {
	site, name, path := scheduleOf(r)
	due, err := time.Parse(time.RFC3339Nano, r.PostForm.Get("due"))
	if err != nil {
		return destination{path: path}, httpstatus.Errorf(http.StatusBadRequest, "The answer must include the due time of the scheduled run.")
	}
	access.Note(r.Context(), "due", r.PostForm.Get("due"))
	return answer(r, path, func(yes bool) error {
		_, err := p.fleet.AnswerSchedule(r.Context(), person, site, name, due, yes)
		return err
	})
}

func (p *Pages) pauseSchedule(r *http.Request, person string) (destination, error) {
	site, name, path := scheduleOf(r)
	until, reason := strings.TrimSpace(r.PostForm.Get("until")), r.PostForm.Get("reason")
	access.Note(r.Context(), "until", until)
	access.Note(r.Context(), "reason", reason)
	_, err := p.fleet.PauseSchedule(r.Context(), person, site, name, until, reason)
	next := destination{path: path}
	if err == nil {
		return next, nil
	}
	if again, unknown := p.scheduleView(r, pauseForm{until, reason}); unknown == nil {
		again.static = true // an update would remove the error
		next.form = &again
	}
	return next, httpstatus.Errorf(httpstatus.Of(err), "%s", strings.Replace(err.Error(), "--until", "end date", 1)) // the page has no flags
}

func (p *Pages) resumeSchedule(r *http.Request, person string) (destination, error) {
	site, name, path := scheduleOf(r)
	_, err := p.fleet.ResumeSchedule(r.Context(), person, site, name)
	return destination{path: path}, err
}

func (p *Pages) startSchedule(force bool) action {
	return func(r *http.Request, person string) (destination, error) {
		site, name, path := scheduleOf(r)
		if force {
			access.Note(r.Context(), "force", "true")
		}
		started, err := p.fleet.StartSchedule(r.Context(), person, site, name, force)
		return afterStart(r, started, path), err
	}
}
