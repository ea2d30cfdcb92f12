package runbooks

import (
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/internal/plan/rights"
	"github.com/pxrun/pxrun/lua"
)

// findInScript finds the calls task("MODULE", { … }) in a Lua runbook, for Document.Tasks, which lists the objects that
// a site declares. The script is not run, so only literals are known. A call with a computed table gives an opaque
// task, whose arguments are unknown. A call with a computed name gives one for each module that is searched for.
func (s taskSearch) findInScript(script *Script) (all rights.Tasks) {
	if script.Code == nil {
		return s.opaqueTasks(s.modules)
	}
	for _, use := range script.Code.Uses() {
		args := slices.Concat(use.Args, make([]lua.Value, 2)) // missing arguments become nil
		fields, isLiteralTable := args[1].(map[string]lua.Value)
		_, ownHosts := fields["hosts"]
		onOtherHosts := isLiteralTable && !ownHosts && len(s.matchingHosts(script.Hosts)) == 0
		if use.Name != "task" || onOtherHosts {
			continue
		}
		switch name, isLiteralName := args[0].(string); {
		case !isLiteralName:
			all = append(all, s.opaqueTasks(s.modules)...)
		case slices.Contains(s.modules, name):
			all = append(all, withFields(rights.Task{Module: name, Opaque: !isLiteralTable}, fields))
		default:
			all = append(all, s.findInCalledRunbook(name)...)
		}
	}
	return all
}

// withFields returns t with the arguments from a Lua table. A nil value is one that the script computes.
func withFields(t rights.Task, fields map[string]lua.Value) rights.Task {
	t.Values = map[string][]string{}
	for name, field := range fields {
		values, isList := field.([]lua.Value)
		if !isList {
			values = []lua.Value{field}
		}
		for _, v := range values {
			if v == nil {
				t.Unknown = append(t.Unknown, name)
			} else {
				t.Values[name] = append(t.Values[name], fmt.Sprint(v))
			}
		}
	}
	return t
}
