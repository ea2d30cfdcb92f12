package web

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/app/server/httpstatus"
	"github.com/pxrun/pxrun/internal/base/input"
)

const (
	argumentPrefix = "arg."
	// checksKey names the arguments that a form had as checkboxes. A browser sends nothing of those that are not checked.
	checksKey = "checks"
)

// launchForm is the form that plans a runbook.
type launchForm struct {
	fleet.Runbook
	Site   fleet.Site
	Chosen string // cluster
	// Accept are the problems that an earlier plan or run has accepted. Replaces is that plan.
	Accept   []string
	Replaces string
	// Usual has all required arguments, and Groups the others that have a group.
	Usual    []field
	Groups   []fieldGroup
	Required bool
}

type fieldGroup struct {
	Name   string
	Fields []field
	// Open says that one of its fields has a value or a problem.
	Open bool
}

// field is the control of an argument. Value is "" while it has its default.
type field struct {
	fleet.Argument
	Value, Problem string
	Focus          bool
	Options        []optionGroup
}

type optionGroup struct {
	Name   string
	Values []string
}

func (f field) isList() bool {
	return strings.HasPrefix(f.Type, "list(") || strings.HasPrefix(f.Type, "set(")
}

// Control is checkbox, checkboxes, select or text.
func (f field) Control() string {
	switch {
	case f.Type == "bool" && f.Default != "":
		return "checkbox"
	case len(f.Options) > 0 && f.isList():
		return "checkboxes"
	case len(f.Options) > 0:
		return "select"
	}
	return "text"
}

// Checked reports whether the box of a choice is checked.
func (f field) Checked(choice string) bool {
	items := f.DefaultItems
	if f.Value != "" {
		items = nil
		if json.Unmarshal([]byte(f.Value), &items) != nil {
			items = input.List(f.Value)
		}
	}
	return slices.Contains(items, choice)
}

// Format says how a value is typed, unless that is obvious.
func (f field) Format() string {
	switch {
	case f.Control() != "text":
	case f.Type == "list(string)" || f.Type == "set(string)" || f.Type == "list(number)" || f.Type == "set(number)":
		return "Separate items with commas."
	case f.Type == "map(string)":
		return `Write {"key" = "value"}.`
	case strings.Contains(f.Type, "("):
		return "Enter an HCL value of type " + f.Type + "."
	}
	return ""
}

func optionsOf(a fleet.Argument, site fleet.Site, book fleet.Runbook) (groups []optionGroup) {
	switch {
	case a.Type == "bool":
		return []optionGroup{{Values: []string{"true", "false"}}}
	case len(a.Choices) > 0:
		return []optionGroup{{Values: a.Choices}}
	case a.Nodes && book.Cluster != "":
		return []optionGroup{{Values: site.Nodes[book.Cluster]}}
	case a.Nodes && len(site.Clusters) == 1:
		return []optionGroup{{Values: site.Nodes[site.Clusters[0]]}}
	case a.Nodes:
		for _, cluster := range site.Clusters {
			if book.Clusters == nil || slices.Contains(book.Clusters, cluster) {
				groups = append(groups, optionGroup{cluster, site.Nodes[cluster]})
			}
		}
	}
	return groups
}

// launchView lays out a form with values and their problems, both by the argument's name.
func launchView(site fleet.Site, book fleet.Runbook, wanted fleet.PlanRequest, values, problems map[string]string) view {
	form := launchForm{Runbook: book, Site: site, Chosen: wanted.Cluster, Accept: wanted.Accept, Replaces: wanted.Replaces}
	focused := false
	for _, a := range book.Arguments {
		f := field{Argument: a, Value: values[a.Name], Problem: problems[a.Name], Options: optionsOf(a, site, book)}
		f.Focus, focused = f.Problem != "" && !focused, focused || f.Problem != ""
		if a.Required || a.Group == "" {
			form.Usual, form.Required = append(form.Usual, f), form.Required || a.Required
			continue
		}
		i := slices.IndexFunc(form.Groups, func(g fieldGroup) bool { return g.Name == a.Group })
		if i < 0 {
			i, form.Groups = len(form.Groups), append(form.Groups, fieldGroup{Name: a.Group})
		}
		g := &form.Groups[i]
		g.Fields, g.Open = append(g.Fields, f), g.Open || f.Value != "" || f.Problem != ""
	}
	return view{template: "runbook", Tab: "plans", Title: book.Name, Data: form, static: true}
}

// runbook shows the form, with the arguments of the query, and of the plan or run "from".
func (p *Pages) runbook(r *http.Request) (view, error) {
	site, err := p.fleet.Site(r.PathValue("site"))
	if err != nil {
		return view{}, err
	}
	book, ok := site.Runbook(r.PathValue("name"))
	if !ok {
		return view{}, httpstatus.Errorf(http.StatusNotFound, "Site %s has no runbook %q.", site.Name, r.PathValue("name"))
	}
	from, _ := p.fleet.Origin(r.URL.Query().Get("from"))
	values := postedValues(r.URL.Query(), nil)
	maps.Copy(values, from.Values)
	wanted := fleet.PlanRequest{Cluster: cmp.Or(r.URL.Query().Get("cluster"), from.Cluster), Accept: from.Accept}
	if access.PersonOf(r.Context()).May(access.Administer) { // the form of others lacks the arguments of that plan
		wanted.Replaces = from.ID
	}
	return launchView(site, book, wanted, values, withheld(from)), nil
}

// withheld asks for each argument of a plan whose value is not kept, by name.
func withheld(from fleet.Plan) map[string]string {
	problems := map[string]string{}
	for _, text := range from.Arguments {
		if name, value, _ := strings.Cut(text, "="); from.Values[name] == "" && value != "" {
			problems[name] = "Enter the value again: secrets are not stored"
		}
	}
	return problems
}

// postedValues are the arguments that a form sets, by name. An empty field, or checkboxes as they were, set nothing.
func postedValues(form url.Values, declared []fleet.Argument) map[string]string {
	values := map[string]string{}
	for key := range form {
		if name, ok := strings.CutPrefix(key, argumentPrefix); ok {
			values[name] = form.Get(key)
		}
	}
	for _, a := range declared {
		if !slices.Contains(form[checksKey], a.Name) {
			continue
		}
		checked := append([]string{}, form[argumentPrefix+a.Name]...)
		text, _ := json.Marshal(checked) // strings have an encoding
		if a.Type == "bool" {
			checked = []string{cmp.Or(values[a.Name], "false")}
			text = []byte(checked[0])
		}
		values[a.Name] = string(text)
		if !a.Required && slices.Equal(slices.Sorted(slices.Values(checked)), slices.Sorted(slices.Values(a.DefaultItems))) {
			values[a.Name] = ""
		}
	}
	maps.DeleteFunc(values, func(_, value string) bool { return value == "" })
	return values
}
