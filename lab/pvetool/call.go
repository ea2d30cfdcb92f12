package pvetool

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/machine"
)

// ErrNoHandler says that the API has no such method or path.
var ErrNoHandler = errors.New("no handler")

// Page is an answer that is a part of a list. HTTPS tells the total beside it; pvesh does not.
type Page struct {
	Rows  []Object
	Total int
}

// MarshalJSON writes the rows.
func (p Page) MarshalJSON() ([]byte, error) { return encode(p.Rows, "json"), nil }

// Call runs a route with the parameters of an HTTP request. These are checked more strictly than those of pvesh: a
// boolean is 0 or 1, and only an array may be repeated.
func (a *API) Call(ctx context.Context, p *machine.Proc, verb, path string, params map[string][]string) (any, error) {
	route, names, ok := a.find(verb, path)
	if !ok {
		return nil, ErrNoHandler
	}
	values, problems := route.validate(names, params)
	if len(problems) > 0 {
		var lines []string
		for name, problem := range problems {
			lines = append(lines, name+": "+problem)
		}
		slices.Sort(lines)
		return nil, &ParamError{Head: "Parameter verification failed.", Lines: lines}
	}
	return route.Do(ctx, Request{Proc: p, Path: names, Options: Options{Values: values}})
}

// validate reads the parameters of an HTTP request. Both results are by name.
func (r Route) validate(names map[string]string, params map[string][]string) (values, problems map[string]string) {
	values, problems = map[string]string{"output-format": "json"}, map[string]string{}
	for name, given := range params {
		option, known := r.Options[name]
		inPath, repeatsPath := names[name]
		problem := ""
		switch {
		case repeatsPath && !slices.Equal(given, []string{inPath}):
			problem = "duplicate parameter (already defined in URI) with conflicting values!"
		case repeatsPath && !known:
		case !known:
			problem = "property is not defined in schema and the schema does not allow additional properties"
		default:
			problem = option.take(values, name, given)
		}
		if problem != "" {
			problems[name] = problem
		}
	}
	for _, name := range r.Required {
		if len(params[name]) == 0 {
			problems[name] = "property is missing and it is not optional"
		}
	}
	return values, problems
}

// take stores the values of one parameter, or says what is wrong with them.
func (d Option) take(values map[string]string, name string, given []string) (problem string) {
	if len(given) > 1 && !d.Array && name == "delete" { // a list in a string may come as an array too
		given = []string{strings.Join(given, ",")}
	}
	if len(given) > 1 && !d.Array {
		return fmt.Sprintf("type check ('%s') failed - got ARRAY", [...]string{String: "string", Int: "integer", Bool: "boolean"}[d.Kind])
	}
	for _, value := range given {
		if d.Kind == Bool && value != "0" && value != "1" {
			return fmt.Sprintf("type check ('boolean') failed - got '%s'", value)
		}
		if _, problem := d.Normalise(value); problem != "" {
			return problem
		}
		put(values, name, value, d.Array)
	}
	return ""
}
