package runbooks

import (
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/internal/plan/rights"
	"github.com/pxrun/pxrun/lua"
)

// A taskSearch answers questions such as "which users does the site declare on pve1?" by finding the tasks of some modules
// (s.modules) on some hosts. This file searches a Lua runbook. The script is not run, so only its literals are known:
//
//	task("user", { name = "ann" })  gives a task with that argument.
//	task("user", options)           gives an opaque task, which is one whose arguments are unknown.
//	task(kind, options)             gives an opaque task for each module that is searched for.

func (s taskSearch) findInScript(script *Script) (all rights.Tasks) {
	if isCompiled := script.Code != nil; !isCompiled {
		return s.opaqueTasks(s.modules)
	}
	for _, use := range script.Code.Uses() {
		if use.Name == "task" {
			all = append(all, s.findInTaskCall(script, use)...)
		}
	}
	return all
}

// findInTaskCall returns the tasks that one call of task(NAME, FIELDS) may run.
func (s taskSearch) findInTaskCall(script *Script, call lua.Use) rights.Tasks {
	var args [2]lua.Value // An argument is nil if it is missing or computed.
	copy(args[:], call.Args)
	name, isLiteralName := args[0].(string)
	fields, isLiteralTable := args[1].(map[string]lua.Value)
	_, hasOwnHosts := fields["hosts"]
	usesHostsOfScript := isLiteralTable && !hasOwnHosts
	switch {
	case usesHostsOfScript && len(s.matchingHosts(script.Hosts)) == 0: // It runs on none of the searched hosts.
		return nil
	case !isLiteralName:
		return s.opaqueTasks(s.modules)
	case slices.Contains(s.modules, name):
		return rights.Tasks{withFields(rights.Task{Module: name, Opaque: !isLiteralTable}, fields)}
	default: // The name may be that of a runbook.
		return s.findInCalledRunbook(name)
	}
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
			block, _ := v.(map[string]lua.Value)
			for argument, value := range block { // as in addBlockValues
				key := name + "." + argument
				t.Values[key] = append(t.Values[key], fmt.Sprint(value))
			}
		}
	}
	return t
}
