package web

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/app/server/httpstatus"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/rollbacks"
)

func (p *Pages) plans(r *http.Request) (view, error) {
	query := r.URL.Query()
	sites := slices.DeleteFunc(p.fleet.Sites(), func(s fleet.Site) bool { return query.Has("site") && s.Name != query.Get("site") })
	isUpgrade := func(book fleet.Runbook) bool { return book.Name == rollbacks.UpgradeRunbook }
	for i, s := range sites {
		sites[i].Runbooks = append(lists.Filter(s.Runbooks, isUpgrade), slices.DeleteFunc(slices.Clone(s.Runbooks), isUpgrade)...)
	}
	return view{template: "plans", Tab: "plans", Title: "Plans", Data: struct {
		Plans   []fleet.Plan
		Sites   []fleet.Site
		Cluster string
	}{p.fleet.Plans(), sites, query.Get("cluster")}}, nil
}

func (p *Pages) plan(r *http.Request) (view, error) {
	plan, err := p.fleet.Plan(r.PathValue("plan"))
	return view{
		template: "plan", Tab: "plans", Title: fmt.Sprintf("%s: plan for %s", plan.State, plan.Runbook), Data: plan, Busy: plan.State.Busy(),
		flags: p.fleet.CommandFlags(plan.Site, plan.Cluster),
	}, err
}

// blank is the part of a choice's arguments that a person has to fill in.
var blank = lazy.Compile(`"your \w+"|"ADDRESS"|"OTHER"|=$`)

// planAgain plans with the arguments of an earlier plan or run, and those of a refusal's choice or of the remedy.
func (p *Pages) planAgain(r *http.Request, person string) (destination, error) {
	from, err := p.fleet.Origin(cmp.Or(r.PathValue("plan"), r.PathValue("run")))
	if err != nil {
		return destination{path: "/plans"}, err
	}
	form := url.Values{
		"site": {from.Site}, "runbook": {from.Runbook}, "cluster": {from.Cluster}, "schedule": {from.Schedule}, "replaces": {from.ID},
		"accept": lists.AppendNew(slices.Clone(from.Accept), r.PostForm["accept"]...), "argument": r.PostForm["argument"],
	}
	for name, value := range from.Values {
		form.Set(argumentPrefix+name, value)
	}
	chosen := blank.ReplaceAllStringFunc(r.PostForm.Get("choice"), func(placeholder string) string {
		if placeholder == "=" {
			return "=" + r.PostForm.Get("words")
		}
		return strconv.Quote(r.PostForm.Get("words"))
	})
	name, value, _ := strings.Cut(chosen, "=")
	form.Set(argumentPrefix+name, value)
	return p.startPlan(r, person, form, withheld(from))
}

func (p *Pages) createPlan(r *http.Request, person string) (destination, error) {
	return p.startPlan(r, person, r.PostForm, nil)
}

// startPlan shows the form again if an argument is wrong, or is among the missing ones.
func (p *Pages) startPlan(r *http.Request, person string, form url.Values, missing map[string]string) (destination, error) {
	noted := func(field string) string {
		value := form.Get(field)
		if value != "" {
			access.Note(r.Context(), field, value)
		}
		return value
	}
	wanted := fleet.PlanRequest{Site: noted("site"), Runbook: noted("runbook"), Cluster: noted("cluster"), Schedule: noted("schedule")}
	site, _ := p.fleet.Site(wanted.Site) // the fleet refuses what does not exist
	book, _ := site.Runbook(wanted.Runbook)
	values := postedValues(form, book.Arguments)
	for _, argument := range form["argument"] { // of a remedy
		name, value, _ := strings.Cut(argument, "=")
		values[name] = value
	}
	wanted.Accept, wanted.Replaces = form["accept"], noted("replaces")
	for _, name := range slices.Sorted(maps.Keys(values)) {
		wanted.Arguments = append(wanted.Arguments, name+"="+values[name])
	}
	if err := admitOverrides(r, fleet.Overrides{Arguments: wanted.Arguments, Accept: wanted.Accept}); err != nil {
		return destination{path: "/plans"}, err
	}
	again := func(problems map[string]string, err error) (destination, error) {
		if book.Name == "" {
			return destination{path: "/plans"}, err
		}
		return destination{form: new(launchView(site, book, wanted, values, problems))}, err
	}
	problems, err := p.fleet.CheckArguments(r.Context(), wanted)
	if len(missing) > 0 {
		problems = missing
	}
	if err == nil && len(problems) > 0 {
		err = httpstatus.Errorf(http.StatusBadRequest, "Nothing was planned. Correct %s.", strings.Join(slices.Sorted(maps.Keys(problems)), ", "))
	}
	if err != nil {
		return again(problems, err)
	}
	plan, err := p.fleet.StartPlan(person, wanted)
	if err != nil {
		return again(nil, err)
	}
	access.Note(r.Context(), "plan", plan.ID)
	if len(plan.Arguments) > 0 {
		access.Note(r.Context(), "arguments", strings.Join(plan.Arguments, " ")) // without their values
	}
	return destination{path: pathOf("plans", plan.ID)}, nil
}

// admitOverrides checks the person's role, and notes the overrides in the audit log.
func admitOverrides(r *http.Request, o fleet.Overrides) error {
	for field, text := range o.Notes() {
		if !access.PersonOf(r.Context()).May(access.Administer) {
			return httpstatus.Errorf(http.StatusForbidden, "Passing %s needs the role administer.", field)
		}
		access.Note(r.Context(), field, text)
	}
	return nil
}

func (p *Pages) applyPlan(r *http.Request, person string) (destination, error) {
	plan, err := p.fleet.Apply(person, r.PathValue("plan"))
	if err == nil {
		access.Note(r.Context(), "site", plan.Site)
		access.Note(r.Context(), "runbook", plan.Runbook)
	}
	return destination{path: pathOf("plans", r.PathValue("plan"))}, err
}

func (p *Pages) discardPlan(r *http.Request, _ string) (destination, error) {
	_, err := p.fleet.DiscardPlan(r.PathValue("plan"))
	return destination{path: pathOf("plans", r.PathValue("plan"))}, err
}
