package runbooks_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// withLocals is a site whose task "use" stands between two other tasks. The locals begin in line 12.
func withLocals(locals, module, body string) string {
	return fmt.Sprintf(`runbook "site" {
  locals {
    %s
  }
  hosts = [host.a, host.b]
  argument "word" { default = "hello" }
  task "command" "first" { run = "x" }
  task %q "use" {
    %s
  }
  task "command" "last" { run = "x" }
  locals { n = self.vars.n }
}
locals {
  n      = 0
  domain = "example"
}
runbook "caller" {
  hosts = host.a
  task "outer" "use" { text = "x" }
}
runbook "outer" {
  argument "text" {}
  locals { own = arg.text }
  task "command" "first" { run = "x" }
  task "inner" "nested" { text = local.own }
}
runbook "inner" {
  argument "text" { type = string }
  argument "wait" { default = "1m" }
  argument "token" {
    default   = null
    sensitive = true
  }
  argument "count" {
    default = 3
    validation {
      condition     = arg.count != 2
      error_message = "Not two."
    }
  }
  task "command" "print" {
    run     = arg.text
    count   = try(arg.count, 1)
    token   = arg.token
    timeout = arg.wait
  }
}
`, locals, module, body)
}

// ranOnA has the result of a task "first" that was skipped on the host b.
var ranOnA = map[string]engine.TaskResult{"first": {Status: event.Changed, Changed: true, Hosts: map[string]engine.HostResult{
	"a": {Status: event.Changed, Changed: true, Outputs: outputs("out", false)},
	"b": {Status: event.Skipped},
}}}

func TestLocalsAndArgumentsHaveAValueForEachHost(t *testing.T) {
	for _, c := range []struct{ locals, expr, a, b string }{
		{`x = "${arg.word}.${local.n}.${local.domain}"`, `local.x`, "hello.1.example", "hello.2.example"},
		{`x = task.first.stdout`, `try(local.x, "none")`, "out", "none"},
		{`x = task.first.stdout`, `coalesce(local.x, "none")`, "out", "none"},
		{`x = task.first`, `local.x.changed ? local.x.stdout : "none"`, "out", "none"},
		{`x = upper(task.first.stdout)`, `task.first.changed ? local.x : "none"`, "OUT", "none"},
		{`unused = [self.vars.missing, task.last.stdout]`, `tostring(local.n)`, "1", "2"},
		{"a = tostring(local.n)\nb = local.domain", `local[self.name]`, "1", "example"},
		{`x = self.name`, `join("", [for self in ["-"] : "${self}${local.x}"])`, "-a", "-b"},
	} {
		for task, site := range map[string]string{
			"use":              withLocals(c.locals, "command", "run = "+c.expr),
			"use.nested.print": withLocals(c.locals, "outer", "text = "+c.expr),
		} {
			rb := runbookOf(t, site)
			assert.Equal(t, c.a, argsOf[commandArgs](t, rb, task, "a", ranOnA).Run, c.expr)
			assert.Equal(t, c.b, argsOf[commandArgs](t, rb, task, "b", ranOnA).Run, c.expr)
		}
	}
}

func TestDependenciesPassThroughLocalsAndArguments(t *testing.T) {
	const locals = "r = task.first\n" + `x = "${local.r.changed} ${task.first.failed} ${task.first.stdout} ${self.facts.kernel}"`
	rb := runbookOf(t, withLocals(locals, "outer", "text = local.x"))
	task := findTask(rb.Steps, "use.nested.print")
	assert.True(t, task.NeedsFacts)
	assert.Equal(t, []string{"site/first"}, task.Follows)
	assert.Equal(t, []string{"site/first"}, task.Handles)
	assert.Equal(t, []engine.Ref{{Path: "site/first"}}, task.Refers(nil))
	assert.False(t, findTask(rb.Steps, "first").ShowsReads)
	assert.True(t, findTask(rb.Steps, "use.first").Unreferenced)
	assert.False(t, findTask(rb.Steps, "use.first").NeedsFacts)
	_, unknown, _ := task.Args(scopeOf(t, rb, "a", nil))
	assert.Contains(t, unknown.Reason, "uses task.first.stdout")
	_, _, diags := task.Args(scopeOf(t, rb, "b", ranOnA))
	assert.ErrorContains(t, diags, `of task "first", which did not run on b`)

	rb = runbookOf(t, withLocals("x = task.first.stdout\nunused = task.first.changed", "command", "run = local.x"))
	assert.Empty(t, findTask(rb.Steps, "use").Follows)
}

func TestMistakesInLocalsAndArguments(t *testing.T) {
	for _, c := range []struct{ locals, module, body, want string }{
		{"x = local.y\ny = local.x", "command", "run = local.x", "local.x → local.y → local.x"},
		{"n = 1", "command", "run = self.name", "Duplicate local value"},
		{"x = task.last.stdout", "command", "run = local.x", `:12). The task "last" comes later`},
		{"x = task.use.stdout", "command", "run = local.x", "cannot use its own result"},
		{"x = task.frist.stdout", "command", "run = local.x", `Did you mean "first"?`},
		{"x = try(task.first.stdot, self.name)", "command", "run = local.x", `Did you mean "stdout"?`},
		{"x = each.key", "command", "run = local.x", "Loop item not available"},
		{"port = 1", "command", "run = local.prot", `Did you mean "port"?`},
		{"x = self.vars.m", "command", "run = local.x", `"m"`},
		{"x = self.vars.m", "command", "run = jsonencode(local)", `"m"`},
		{"x = sensitive(self.name)", "command", "run = local.x", "secret"},
		{"x = self.name", "command", "run = self.name\nhosts = local.x", "local.x depends on self"},
		{"x = task.first.stdout", "command", "run = self.name\ntimeout = local.x", "needed before any task runs"},
		{"", "command", "run = self.name\nfor_each = self.vars.list", "This applies to a."},
		{"", "command", "run = self.name\nfor_each = [5 * local.n]\ncount = each.value", "This applies to b."},
		{"", "inner", "text = 1\nfor_each = self.facts.addresses", "Items depend on the host"},
		{"", "inner", "text = 1\nfor_each = { a = [1] }[self.name]", "This applies to b."},
		{"", "inner", "text = 1\nfor_each = [local.n]\ncount = each.value", "Not two."},
		{"", "command", "run = self.name\nfor_each = [local.n]\ntimeout = each.value", "Items depend on the host"},
		{"", "inner", "text = 1\nwait = self.name", "arg.wait depends on self"},
		{"", "inner", "text = 1\ncount = local.n", `Not two. (argument "count", from the task) This applies to b.`},
		{"", "inner", "text = [self.name]", "does not match the type string"},
		{"", "inner", "text = try(self.vars.text, null)", "has no default"},
		{"", "inner", "text = task.last.stdout", "Task runs later"},
	} {
		doc, diags := load(t, twoHosts+withLocals(c.locals, c.module, c.body), runbooks.Options{})
		if assert.Len(t, diags, 1, "%v\n%s", c, show(diags, doc.Files)) {
			assert.Contains(t, diags.Error(), c.want)
		}
	}
}

func TestALateArgumentFollowsItsDeclaration(t *testing.T) {
	const body = "text = 1\n" + `count = self.name == "a" ? "5" : null` + "\n" + `token = "password-of-${self.name}"`
	redactor := secret.NewRedactor()
	doc, diags := load(t, twoHosts+withLocals("", "inner", body), runbooks.Options{Redactor: redactor})
	require.Empty(t, diags)
	rb, _ := doc.Runbook("site")
	assert.Equal(t, 5, argsOf[commandArgs](t, rb, "use.print", "a", nil).Count)
	assert.Equal(t, 3, argsOf[commandArgs](t, rb, "use.print", "b", nil).Count)
	assert.NotContains(t, redactor.Redact("it is password-of-b"), "password-of-b")

	rb = runbookOf(t, withLocals("", "inner", "text = 1\ncount = task.first.changed ? 2 : 1"))
	_, _, diags = findTask(rb.Steps, "use.print").Args(scopeOf(t, rb, "a", ranOnA))
	assert.ErrorContains(t, diags, "Not two.")
}

func TestItemsNeedNotBeValidWhereATaskIsSkipped(t *testing.T) {
	for _, body := range []string{
		"for_each = { a = [1] }[self.name]\nwhen = local.n == 1",
		"for_each = { a = [1] }[self.name]\nwhen = task.first.changed && each.value > 0",
		"for_each = toset([task.first.stdout])\nwhen = task.first.changed",
	} {
		rb := runbookOf(t, withLocals("", "command", "run = tostring(each.value)\n"+body))
		for host, count := range map[string]int{"a": 1, "b": 0} {
			items, unknown, diags := findTask(rb.Steps, "use").Items(scopeOf(t, rb, host, ranOnA))
			require.Empty(t, diags, body)
			require.Nil(t, unknown, body)
			require.Len(t, items, count, body)
		}
	}
}

func TestAUsedRunbookLoopsOverTheItemsOfEachHost(t *testing.T) {
	for body, want := range map[string][]string{
		`for_each = { a = ["x"], b = ["y", "z"] }[self.name]`:                         {"a x", "b y", "b z"},
		"for_each = { b = [1, 2] }[self.name]\nwhen = local.n == 2 && each.value > 1": {"b 2"},
		"for_each = { b = { k = 1 } }[self.name]\nhosts = host.b":                     {"b 1"},
		"for_each = try(self.vars.list, [])":                                          nil,
	} {
		rb := runbookOf(t, withLocals("", "inner", "text = each.value\n"+body))
		var got []string
		tasks := rb.Tasks()
		for _, task := range tasks[1 : len(tasks)-1] {
			for _, host := range []string{"a", "b"} {
				if runs, _, _ := task.When(scopeOf(t, rb, host, nil)); runs {
					got = append(got, host+" "+argsOf[commandArgs](t, rb, task.Name, host, nil).Run)
				}
			}
		}
		assert.Equal(t, want, got, body)
	}
}

// Evaluating each reference by itself would take 2^200 steps.
func TestALocalIsEvaluatedOnceForEachUse(t *testing.T) {
	var locals strings.Builder
	for i := range 200 {
		fmt.Fprintf(&locals, "x%d = coalesce(local.x%d, local.x%[2]d)\n", i, i+1)
	}
	rb := runbookOf(t, withLocals(locals.String()+"x200 = upper(task.first.stdout)", "command", `run = try(local.x0, "none")`))
	assert.Equal(t, "OUT", argsOf[commandArgs](t, rb, "use", "a", ranOnA).Run)
	assert.Equal(t, "none", argsOf[commandArgs](t, rb, "use", "b", ranOnA).Run)
}

func TestLocalsAreInTheFingerprint(t *testing.T) {
	sources := func(value string) map[string]string {
		doc, diags := load(t, twoHosts+withLocals("host_key = tostring("+value+")", "command", "run = local.host_key"), runbooks.Options{})
		require.Empty(t, diags)
		rb, _ := doc.Runbook("site")
		return doc.Sources(rb, "salt")
	}
	assert.NotEqual(t, sources("1"), sources("2"))
	assert.Contains(t, sources("local.domain"), "local.domain")
}

func TestALocalOfTheSiteIsInTheFingerprintWhateverItsName(t *testing.T) {
	sources := func(value string) map[string]string {
		locals := fmt.Sprintf("locals { host_key = %q }\n", value)
		doc, diags := load(t, twoHosts+locals+withLocals("", "command", "run = local.host_key"), runbooks.Options{})
		require.Empty(t, diags)
		rb, _ := doc.Runbook("site")
		return doc.Sources(rb, "salt")
	}
	assert.NotEqual(t, sources("a"), sources("b"))
}
