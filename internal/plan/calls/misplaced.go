package calls

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/shellscan"
	"github.com/pxrun/pxrun/lua"
)

// A site uses a Lua script as a runbook, a task, a gate or a module (Place.Kind), and not every function works in each
// role. This file has one independent rule for each restriction. A lua.Use is a call as the script's text shows it: its
// name, such as "http.get" or the method ":write", and those arguments that are literals.

var runbookOnlyFunctions = []string{"task", "step", "notify", "report.save", ":migrate"}

// describeMisplacedCall returns a message if the function is not allowed in this place, or else "".
func (p Place) describeMisplacedCall(u lua.Use) string {
	name := strings.TrimPrefix(u.Name, ":")
	switch {
	case p.Kind != Runbook && slices.Contains(runbookOnlyFunctions, u.Name):
		return fmt.Sprintf(`%s works only in a runbook, and this script is used as %s. Declare it as runbook "NAME" { script = "FILE" }.`,
			name, p.Kind)
	case p.Kind == Gate && isCertainChange(u):
		return fmt.Sprintf("%s can make changes, but a gate must be read-only. "+
			"Use query() for a read-only command. To make changes, use a hook.", name)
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
	hasNoOptions := len(u.Args) == 1 // query and run take a command, and then a table of options
	switch u.Name {
	case ":write", ":start", ":shutdown", ":reboot", ":set", ":delete_snapshot", ":rollback":
		return true
	case ":snapshot": // a cluster's snapshot method has no argument, and only reads
		return len(u.Args) > 0
	case ":query": // meant for reading, but shellscan may find a known change such as "systemctl stop"
		command, _ := argument(u, 0).(string)
		return hasNoOptions && shellscan.Script(command) != ""
	case ":run": // a change, unless its options say changes = false
		options, isLiteral := argument(u, 1).(map[string]lua.Value)
		if !isLiteral {
			return hasNoOptions // computed options might say so
		}
		changes, set := options["changes"]
		return !set || changes == true
	}
	return false
}
