// Package calls finds the calls in a script's text that cannot work where the site uses the script.
//
// For example, a gate must not write a file, and host("x") needs a host of that name. The Lua script is not executed: a
// lua.Use is a call as it is written, with those arguments that are literals. A name such as ":write" is a method.
package calls

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/lua"
)

// Check reports the calls that cannot work in the place p. They are only warnings, because the script may never reach
// them. A removed argument is an error: a script that has worked so far would otherwise fail halfway through an upgrade.
func Check(uses []lua.Use, p Place) (found diag.List) {
	reported := map[string]bool{}
	for _, u := range uses {
		name, _ := argument(u, 0).(string)
		if given, ok := argument(u, 1).(map[string]lua.Value); ok && u.Name == "task" && slices.Contains(p.Tasks, name) {
			if problem := DescribeRemoved(name, given, p.ArgumentsOf(name)); problem != "" {
				found = append(found, diag.Error(diag.UnknownArgument, problem, u.At)...)
				continue
			}
		}
		problem := p.describeMisplacedCall(u)
		if problem == "" {
			problem = p.describeUnknownName(u)
		}
		if problem == "" || reported[problem] {
			continue
		}
		reported[problem] = true
		found = append(found, diag.Warning("Invalid use in this script", problem, u.At)...)
	}
	return found
}

// DescribeRemoved returns the error text if a task is given an argument that acceptances have replaced, or else "".
func DescribeRemoved(task string, given map[string]lua.Value, declared Names) string {
	for _, key := range lists.Without(KeysOf(given), declared...) {
		if text := checks.DescribeRemoved(task, key, wordsOf(given[key])); text != "" {
			return text
		}
	}
	return checks.DescribeBootWarnings(task, "decided", wordsOf(given["decided"]))
}

// wordsOf returns the items of a list, or the keys of a table.
func wordsOf(v lua.Value) []string {
	switch v := v.(type) {
	case string, bool:
		return []string{fmt.Sprint(v)}
	case []lua.Value:
		return slices.Concat(lists.Map(v, wordsOf)...)
	case map[string]lua.Value:
		return KeysOf(v)
	}
	return []string{checks.UnknownWord}
}

// Kind is the role in which a site uses a script. The values appear in messages.
type Kind string

// The kinds.
const (
	Runbook Kind = "a runbook"
	Task    Kind = "a lua task or hook"
	Gate    Kind = "a gate"
	Module  Kind = "a module"
)

// Names lists the valid names of one kind, such as the site's hosts. nil means that the names are not known.
type Names []string

// KeysOf returns the sorted keys of a map. The result is never nil.
func KeysOf[V any](m map[string]V) Names {
	return append(Names{}, slices.Sorted(maps.Keys(m))...)
}

// describeUnknown returns a message if written is a string literal that is missing from n. It returns "" if the name
// is valid or cannot be checked.
func (n Names) describeUnknown(written lua.Value, format string) string {
	name, ok := written.(string)
	if !ok || n == nil || slices.Contains(n, name) {
		return ""
	}
	return fmt.Sprintf(format, name) + diag.DidYouMean(name, n)
}

// Place describes where a script is used, and which features and names are available there.
type Place struct {
	Kind      Kind
	HTTP      bool // the block of the script has http = true
	NoCluster bool // the runbook has no cluster

	Secrets, Variables, Arguments, Hosts Names
	// Tasks are the names of the modules and runbooks. ArgumentsOf returns the argument names of one of them.
	Tasks       Names
	ArgumentsOf func(task string) Names
}

// Tasks are the modules and runbooks that a script names.
func Tasks(uses []lua.Use) (names []string) {
	for _, u := range uses {
		if name, ok := argument(u, 0).(string); ok && u.Name == "task" {
			names = append(names, name)
		}
	}
	return names
}

func argument(u lua.Use, i int) lua.Value {
	if i >= len(u.Args) {
		return nil
	}
	return u.Args[i]
}

// describeUnknownName returns a message if the use names something that does not exist, or else "".
func (p Place) describeUnknownName(u lua.Use) string {
	if name, ok := strings.CutPrefix(u.Name, "args."); ok {
		return p.Arguments.describeUnknown(name, "The runbook declares no argument %q, so its value is nil.")
	}
	first := argument(u, 0)
	if u.Missing {
		return fmt.Sprintf("require() finds no module %q, or the module has a syntax error.", first)
	}
	if table, _, inTable := strings.Cut(u.Name, "."); inTable && u.Called { // such as http.get(…)
		return functionsByTable()[table].describeUnknown(u.Name, "There is no function %s.")
	}
	switch u.Name {
	case "task":
		return p.describeInvalidTask(u)
	case "var":
		return p.Variables.describeUnknown(first, "The site has no variable %q.")
	case "host":
		return p.Hosts.describeUnknown(first, "The site has no host %q.")
	case "secret":
		if p.Kind == Runbook {
			return p.Secrets.describeUnknown(first, "The site has no secret %q.")
		}
		return p.Secrets.describeUnknown(first, "The secret %q is not passed to the script. Add secrets = { %[1]s = secret.%[1]s } next to the \"script\" argument.")
	}
	return ""
}

// functionsByTable returns the names of pxrun's Lua functions, by the Lua table that contains them.
var functionsByTable = sync.OnceValue(func() map[string]Names {
	tables := map[string]Names{}
	for _, f := range lua.Declare(lua.Environment{}).Funcs {
		if table, _, ok := strings.Cut(f.Name, "."); ok {
			tables[table] = append(tables[table], f.Name)
		}
	}
	return tables
})

// describeInvalidTask checks the name and the argument names in task("name", { argument = … }).
func (p Place) describeInvalidTask(u lua.Use) string {
	name, written := argument(u, 0).(string)
	if !written || !slices.Contains(p.Tasks, name) {
		return p.Tasks.describeUnknown(argument(u, 0), "%q is neither a module nor a runbook.")
	}
	given, _ := argument(u, 1).(map[string]lua.Value)
	for _, key := range KeysOf(given) {
		if problem := p.ArgumentsOf(name).describeUnknown(key, name+" takes no argument %q."); problem != "" {
			return problem
		}
	}
	return ""
}
