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
	"github.com/pxrun/pxrun/internal/base/shellscan"
	"github.com/pxrun/pxrun/lua"
)

// Check reports the calls that cannot work in the place p. They are only warnings, because the script may never reach
// them.
func Check(uses []lua.Use, p Place) (found diag.List) {
	reported := map[string]bool{}
	for _, u := range uses {
		problem := p.problem(u)
		if problem == "" || reported[problem] {
			continue
		}
		reported[problem] = true
		found = append(found, diag.Warning("Invalid use in this script", problem, u.At)...)
	}
	return found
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

func (p Place) problem(u lua.Use) string {
	if problem := p.describeMisplacedCall(u); problem != "" {
		return problem
	}
	if name, ok := strings.CutPrefix(u.Name, "args."); ok {
		return p.Arguments.describeUnknown(name, "The runbook declares no argument %q, so its value is nil.")
	}
	first := argument(u, 0)
	if u.Missing {
		return fmt.Sprintf("require() finds no module %q, or the module has a syntax error.", first)
	}
	if table, _, inTable := strings.Cut(u.Name, "."); inTable && u.Called {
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

var runbookOnlyFunctions = []string{"task", "step", "notify", "report.save", ":migrate"}

func (p Place) describeMisplacedCall(u lua.Use) string {
	name := strings.TrimPrefix(u.Name, ":")
	switch {
	case p.Kind != Runbook && slices.Contains(runbookOnlyFunctions, u.Name):
		return fmt.Sprintf(`%s works only in a runbook, and this script is used as %s. Declare it as runbook "NAME" { script = "FILE" }.`,
			name, p.Kind)
	case p.Kind == Gate && isCertainChange(u):
		return fmt.Sprintf("%s can make changes, but a gate must be read-only. Use query() for a read-only command. To make changes, use a hook.", name)
	case (p.Kind == Gate || p.Kind == Module) && strings.HasPrefix(u.Name, "undo."):
		return fmt.Sprintf("%s works only in a runbook, a lua task or a hook, and this script is used as %s.", name, p.Kind)
	case p.Kind == Runbook && hasRenewOption(u):
		return "The option \"renew\" of undo.call works only in a lua task or a hook, and this script is used as a runbook."
	case p.Kind != Gate && u.Name == "retry":
		return fmt.Sprintf("retry() works only in a gate, and this script is used as %s. Use wait() instead.", p.Kind)
	case p.Kind == Module && u.Name == "secret":
		return "A module gets its secrets as arguments. Declare an argument of type \"secret\"."
	case !p.HTTP && strings.HasPrefix(u.Name, "http."):
		return fmt.Sprintf("%s needs http = true in the block that declares the script as %s.", name, p.Kind)
	case p.NoCluster && u.Name == "cluster":
		return "The script is used in a runbook that has no cluster. Add cluster = cluster.<name> to the runbook."
	}
	return ""
}

func hasRenewOption(u lua.Use) bool {
	options, _ := argument(u, 2).(map[string]lua.Value)
	_, set := options["renew"]
	return set && u.Name == "undo.call"
}

// isCertainChange reports whether a call of a method is sure to count as a change.
func isCertainChange(u lua.Use) bool {
	switch u.Name {
	case ":write", ":start", ":shutdown", ":reboot", ":set", ":delete_snapshot", ":rollback":
		return true
	case ":snapshot": // a cluster's snapshot method has no argument, and only reads
		return len(u.Args) > 0
	case ":query": // meant for reading, but the command may be a known change such as "systemctl stop"
		command, _ := argument(u, 0).(string)
		return len(u.Args) == 1 && shellscan.Script(command) != ""
	case ":run": // a change by default; options that are computed might say changes = false
		options, written := argument(u, 1).(map[string]lua.Value)
		if !written {
			return len(u.Args) == 1
		}
		value, set := options["changes"]
		return !set || value == true
	}
	return false
}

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
