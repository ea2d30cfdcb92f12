package runbooks_test

import (
	"strconv"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/zclconf/go-cty/cty"
)

// evaluateOn gives the value of an expression in a task after the task "first", or the detail of its error.
func evaluateOn(t *testing.T, host, first, expression string, result engine.TaskResult, allHosts bool) string {
	t.Helper()
	rb := runbookOf(t, `
host "c" { address = "192.0.2.3" }
runbook "r" {
  hosts = [host.a, host.b, host.c]
  task "command" "first" {
    run = "x"
    `+first+`
  }
  task "command" "second" { run = tostring(`+expression+`) }
}`)
	scope := scopeOf(t, rb, host, map[string]engine.TaskResult{"first": result})
	scope.AllHosts = allHosts
	args, unknown, diags := findTask(rb.Steps, "second").Args(scope)
	require.Nil(t, unknown)
	if diags.HasErrors() {
		return diags[0].Detail
	}
	return args.(*commandArgs).Run
}

// The task has changed a, was skipped on b, and does not run on c.
var changedOnA = engine.TaskResult{Status: event.Changed, Changed: true, Hosts: map[string]engine.HostResult{
	"a": {Status: event.Changed, Changed: true, Outputs: outputs("from a", false)},
	"b": {Status: event.Skipped},
}}

func TestTheStatusOfATaskIsThatOfTheHost(t *testing.T) {
	const status = `"${task.first.changed} ${task.first.status} ${task.first.any_changed} ${task.first.any_failed}"`
	assert.Equal(t, "true changed true false", evaluateOn(t, "a", "", status, changedOnA, false))
	assert.Equal(t, "false skipped true false", evaluateOn(t, "b", "", status, changedOnA, false))
	assert.Equal(t, "true changed true false", evaluateOn(t, "c", "", status, changedOnA, false), "it does not run on c")
	assert.Equal(t, "true changed true false", evaluateOn(t, "b", "", status, changedOnA, true), "b stands for all hosts")
	assert.Equal(t, "true changed true false", evaluateOn(t, "b", "run_once = true", status, changedOnA, false))
}

func TestAMissingOutputIsAnErrorUnlessTheExpressionExpectsIt(t *testing.T) {
	const missing = `Task "second" uses the output "stdout" of task "first", which did not run`
	for expression, want := range map[string]string{
		`task.first.stdout`:                                                       missing + " on b",
		`task.first.results["b"].stdout`:                                          missing,
		`join(",", [for r in task.first.results : r.stdout])`:                     missing,
		`try(task.first.stdout, "none")`:                                          "none",
		`coalesce(task.first.stdout, "none")`:                                     "none",
		`task.first.stdout == null ? "none" : task.first.stdout`:                  "none",
		`task.first.changed ? task.first.stdout : "none"`:                         "none",
		`join(",", compact([for r in task.first.results : r.stdout]))`:            "from a",
		`join(",", [for r in task.first.results : r.stdout if r.stdout != null])`: "from a",
	} {
		assert.Contains(t, evaluateOn(t, "b", "", expression, changedOnA, false), want, expression)
	}
	assert.Contains(t, evaluateOn(t, "c", "", "task.first.stdout", changedOnA, false), `ran on several other hosts. Specify the host: task.first.results["HOST"].stdout`)
}

func withItems(ran map[string]cty.Value, others map[string]cty.Value) engine.TaskResult {
	result := engine.HostResult{Status: event.Changed, Changed: true, Items: cty.ObjectVal(ran), OtherItems: cty.ObjectVal(others)}
	return engine.TaskResult{Status: event.Changed, Changed: true, Hosts: map[string]engine.HostResult{"a": result, "b": {Status: event.Skipped}}}
}

func itemThatPrinted(text string) cty.Value {
	return cty.ObjectVal(map[string]cty.Value{"changed": cty.True, "stdout": cty.StringVal(text)})
}

func TestItemsThatDidNotRun(t *testing.T) {
	result := withItems(map[string]cty.Value{"p": itemThatPrinted("P")}, map[string]cty.Value{
		"q": cty.ObjectVal(map[string]cty.Value{"changed": cty.False, "status": cty.StringVal("skipped")}),
		"r": cty.ObjectVal(map[string]cty.Value{"changed": cty.False, "status": cty.StringVal("failed")}),
	})
	for expression, want := range map[string]string{
		`task.first.items["q"].changed`:                                  "false",
		`task.first.items.r.failed`:                                      "true",
		`task.first.items["q"].stdout`:                                   `uses the output "stdout" of task "first", which did not run`,
		`join(",", [for k, v in task.first.items : "${k}=${v.status}"])`: "p=changed,q=skipped,r=failed",
		`"<${join(",", [for v in task.first.items : v.stdout])}>"`:       "<P>",
		`"<${join(",", keys(task.first.items))}>"`:                       "<p>",
	} {
		assert.Contains(t, evaluateOn(t, "a", `for_each = toset(["p", "q", "r"])`, expression, result, false), want, expression)
	}
	assert.Equal(t, "true", evaluateOn(t, "c", `for_each = toset(["p"])`, `task.first.items.p.changed`, result, false), "on any host")
}

func TestTheItemsOfAListKeepTheirOrder(t *testing.T) {
	ran := map[string]cty.Value{}
	for i := range 12 {
		ran[strconv.Itoa(i)] = itemThatPrinted(strconv.Itoa(i))
	}
	result := withItems(ran, nil)
	assert.Equal(t, "0 1 2 3 4 5 6 7 8 9 10 11",
		evaluateOn(t, "a", "for_each = range(12)", `join(" ", [for k, v in task.first.items : v.stdout if k != ""])`, result, false))

	rb := runbookOf(t, `
runbook "r" {
  hosts = [host.a]
  task "command" "first" {
    for_each = range(12)
    run      = "x"
  }
  task "command" "second" {
    for_each = task.first.items
    run      = each.value.stdout
  }
}`)
	items, _, diags := findTask(rb.Steps, "second").Items(scopeOf(t, rb, "a", map[string]engine.TaskResult{"first": result}))
	require.Empty(t, diags)
	for i, item := range items {
		assert.Equal(t, strconv.Itoa(i), item.Key)
	}
	assert.Len(t, items, 12)
}

func TestAnItemForAnotherHostIsNoChangeOfThisOne(t *testing.T) {
	rb := runbookOf(t, `
runbook "r" {
  hosts = [host.a, host.b]
  task "command" "first" {
    for_each = toset(["a", "b"])
    hosts    = [each.key]
    run      = "x"
  }
  task "command" "second" { run = "${task.first.changed} ${task.first.any_changed}" }
}`)
	results := map[string]engine.TaskResult{
		"first[a]": {Status: event.Changed, Changed: true, Hosts: map[string]engine.HostResult{"a": {Status: event.Changed, Changed: true}}},
		"first[b]": {Status: event.OK, Hosts: map[string]engine.HostResult{"b": {Status: event.OK}}},
	}
	assert.Equal(t, "true true", argsOf[commandArgs](t, rb, "second", "a", results).Run)
	assert.Equal(t, "false true", argsOf[commandArgs](t, rb, "second", "b", results).Run)
}

func TestASensitiveOutputInAPlainArgumentIsReportedBeforeTheRun(t *testing.T) {
	_, diags := load(t, twoHosts+`
runbook "r" {
  hosts = [host.a]
  task "command" "first" {
    run       = "x"
    sensitive = true
  }
  task "command" "second" { run = "echo ${task.first.stdout}" }
}`, runbooks.Options{})
	require.Len(t, diags, 1)
	assert.Equal(t, "Secret in a plain argument", diags[0].Summary)
}
