package pvetool

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
)

// Verbs are pvesh's words for the methods of HTTP.
var Verbs = map[string]string{
	http.MethodGet: "get", http.MethodPost: "create", http.MethodPut: "set", http.MethodDelete: "delete",
}

// Judge answers the Perl program that validates calls without making them. It passes a call to a path that is not
// simulated: Proxmox VE may well have it.
func (a *API) Judge(input []byte) ([]byte, error) {
	var calls []struct {
		Method, Path, Type string
		Params             map[string][]string
		Secrets            []string
	}
	if err := json.Unmarshal(input, &calls); err != nil {
		return nil, err
	}
	faults, names := []Object{}, map[string][]string{}
	for i, c := range calls {
		route, inPath, ok := a.find(Verbs[c.Method], c.Path)
		if !ok {
			continue
		}
		values, problems := route.validate(inPath, c.Params)
		if kind, given := values["type"]; given {
			c.Type = kind
		}
		found := route.typeProblems(c.Type, c.Params)
		maps.Copy(found, problems)
		for _, name := range slices.Sorted(maps.Keys(found)) {
			text, among := found[name], route.Verb+" "+route.Path
			if slices.Contains(c.Secrets, name) && !strings.HasPrefix(text, "property ") &&
				!strings.HasPrefix(text, "value m") {
				text = "invalid value"
			}
			if option, known := route.Options[name]; known {
				among += " " + name
				names[among] = option.Keys
			} else {
				names[among] = slices.Sorted(maps.Keys(route.Options))
			}
			faults = append(faults, Object{"call": i, "name": name, "text": text, "among": among})
		}
	}
	return json.Marshal(Object{"faults": faults, "names": names})
}

// typeProblems are what the type of an object has against parameters, by name.
func (r Route) typeProblems(kind string, params map[string][]string) map[string]string {
	problems, own := map[string]string{}, r.Types[kind]
	if own == nil {
		return problems
	}
	for _, options := range r.Types {
		for name, option := range options {
			_, belongs := own[name]
			switch given := params[name]; {
			case option.Secret:
			case given == nil && r.Verb == "create" && own[name].Required && own[name].Default == "":
				problems[name] = "property is missing"
			case given == nil:
			case !belongs:
				problems[name] = fmt.Sprintf("unexpected property '%s'", name)
			case own[name].Fixed && r.Verb == "set":
				problems[name] = "can't change value of fixed parameter"
			case len(given) == 1 && strings.ContainsAny(given[0], "\r\n"):
				problems[name] = "property contains a line feed"
			}
		}
	}
	for name := range strings.SplitSeq(strings.Join(params["delete"], ","), ",") {
		if own[name].Required {
			problems[name] = fmt.Sprintf("unable to delete required option '%s'", name)
		}
	}
	return problems
}
