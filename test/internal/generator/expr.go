package generator

import (
	"fmt"
	"strings"
)

// Expr is an expression, or a text with interpolations, in both languages. Texts contain no double quote or backslash.
type Expr struct{ HCL, Jinja string }

var (
	self      = Expr{"self.name", "inventory_hostname"}
	item      = Expr{"each.value", "item"}
	itemIndex = Expr{"each.key", "index"}
	peer      = Expr{"self.vars.peer", "peers[inventory_hostname]"}
	fileCount = spell("length(%s)", "%s | length", ownFiles)
	ownFiles  = Expr{"self.vars.files", "files[inventory_hostname]"}
)

func (e Expr) isSet() bool { return e != Expr{} }

// spell fills in a format for each language. An Expr among the arguments gives each format its own spelling.
func spell(hcl, jinja string, args ...any) Expr {
	var forHCL, forJinja []any
	for _, arg := range args {
		e, is := arg.(Expr)
		if !is {
			e = Expr{fmt.Sprint(arg), fmt.Sprint(arg)}
		}
		forHCL = append(forHCL, e.HCL)
		forJinja = append(forJinja, e.Jinja)
	}
	return Expr{fmt.Sprintf(hcl, forHCL...), fmt.Sprintf(jinja, forJinja...)}
}

// both fills in a format that is the same in both languages.
func both(format string, args ...any) Expr { return spell(format, format, args...) }

// inText interpolates an expression.
func inText(e Expr) Expr { return spell("${%s}", "{{ %s }}", e) }

func not(e Expr) Expr { return spell("!(%s)", "not (%s)", e) }

func and(a, b Expr) Expr { return spell("(%s) && (%s)", "(%s) and (%s)", a, b) }

func or(a, b Expr) Expr { return spell("(%s) || (%s)", "(%s) or (%s)", a, b) }

func equals(e Expr, text string) Expr { return both(`%s == "%s"`, e, text) }

func list(words []string) string { return `["` + strings.Join(words, `", "`) + `"]` }

// onAnyHost is a Jinja condition on a registered result that holds if it does for one of the hosts.
func onAnyHost(source *Task, condition func(result string) string) string {
	var terms []string
	for _, host := range Hosts {
		terms = append(terms, condition("hostvars."+host+"."+source.Name))
	}
	return "(" + strings.Join(terms, " or ") + ")"
}

// hasEnded makes Jinja conditions for the status "changed" or "failed". As for a handler, a failure is no change.
func hasEnded(status string) func(result string) string {
	return func(result string) string {
		if status == "failed" {
			return fmt.Sprintf("(%[1]s is defined and %[1]s is failed)", result)
		}
		return fmt.Sprintf("(%[1]s is defined and %[1]s is changed and %[1]s is not failed)", result)
	}
}

// ended is task.SOURCE.changed or task.SOURCE.failed, as the task user sees it.
func ended(source, user *Task, status string) Expr {
	hcl := "task." + source.Name + "." + status
	here, anywhere := hasEnded(status)(source.Name), onAnyHost(source, hasEnded(status))
	switch {
	case source.Once || user.Once:
		return Expr{hcl, anywhere}
	case source.hosts() != nil:
		return Expr{hcl, fmt.Sprintf("(%s if inventory_hostname in %s else %s)", here, list(source.hosts()), anywhere)}
	}
	return Expr{hcl, here}
}

// hasStatus says the same as ended, with task.SOURCE.status.
func hasStatus(source, user *Task, status string) Expr {
	return Expr{fmt.Sprintf("task.%s.status == %q", source.Name, status), ended(source, user, status).Jinja}
}

// endedAnywhere is task.SOURCE.any_changed or task.SOURCE.any_failed.
func endedAnywhere(source *Task, status string) Expr {
	return Expr{"task." + source.Name + ".any_" + status, onAnyHost(source, hasEnded(status))}
}

func stdout(source *Task) Expr {
	return spell("task.%s.stdout", "(%s.stdout | trim)", source.Name)
}

func stdoutOn(source *Task, host string) Expr {
	return spell("task.%[1]s.results.%[2]s.stdout", "(hostvars.%[2]s.%[1]s.stdout | trim)", source.Name, host)
}

func exit(source *Task) Expr { return spell("task.%s.exit", "%s.rc", source.Name) }

// itemsOf is a loop over the results of the items of a task.
func itemsOf(source *Task) Expr { return spell("task.%s.items", "%s.results", source.Name) }

// changedItemsOf is a loop over the values of the items that a task has changed.
func changedItemsOf(source *Task) Expr {
	return spell("[for i, value in %[2]s : value if task.%[1]s.items[i].changed]",
		"%[1]s.results | select('changed') | map(attribute='item') | list", source.Name, list(source.Items))
}

// itemChanged says, in a loop over the same list, whether a task has changed the current item.
func itemChanged(source *Task) Expr {
	return spell("task.%s.items[each.key].changed", "%s.results[index] is changed", source.Name)
}

func stdoutLines(source *Task) Expr {
	return spell(`compact(split("\n", task.%s.stdout))`, "%s.stdout_lines | default([])", source.Name)
}

// argumentName ends in a word, so that no name is the beginning of another.
func argumentName(runbook *group) string { return runbook.name + "_word" }

func argumentOf(runbook *group) Expr { return spell("arg.%s", "%s", argumentName(runbook)) }

// runbookEnded is changed or failed of the task that uses a runbook.
func runbookEnded(runbook *group, tasks []*Task, status string) Expr {
	var terms []string
	for _, t := range tasks {
		terms = append(terms, hasEnded(status)(t.Name))
	}
	return Expr{"task." + runbook.name + "." + status, strings.Join(terms, " or ")}
}
