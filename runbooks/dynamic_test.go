package runbooks_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/stretchr/testify/require"
)

type wallRule struct {
	Port   int           `hcl:"port" doc:"Its port."`
	Action string        `hcl:"action,optional" oneof:"accept drop" doc:"What it does."`
	Host   inventory.Ref `hcl:"host,optional" doc:"For whom."`
}

type wallGroup struct {
	Name  string     `hcl:"name,label" doc:"Its name."`
	Rules []wallRule `hcl:"rule,block" doc:"Its rules."`
}

type wallLogin struct {
	User     string        `hcl:"user,optional" doc:"Who."`
	Password secret.String `hcl:"password,optional" doc:"With what."`
}

type wallArgs struct {
	Note   string      `hcl:"note,optional" doc:"A note."`
	Rules  []wallRule  `hcl:"rule,block" doc:"Rules."`
	Groups []wallGroup `hcl:"group,block" doc:"Groups."`
	Login  *wallLogin  `hcl:"login,block" doc:"A login."`
}

func (a *wallArgs) String() string {
	ports := func(rules []wallRule) (all []int) {
		for _, r := range rules {
			all = append(all, r.Port)
		}
		return all
	}
	text := fmt.Sprint(ports(a.Rules))
	for _, g := range a.Groups {
		text += fmt.Sprint(" ", g.Name, ports(g.Rules))
	}
	if a.Login != nil {
		text += " " + a.Login.User + ":" + a.Login.Password.Reveal()
	}
	return text
}

// loadWall loads a task with a body. In it, ";" stands for a new line.
func loadWall(t *testing.T, body string) (*engine.Runbook, string) {
	t.Helper()
	command, _ := testModules().Get("command")
	doc, diags := load(t, twoHosts+`
secret "token" { env = "TOKEN" }
locals { zones = { web = [80, 443], db = [5432] } }
runbook "r" {
  hosts = [host.a, host.b]
  task "command" "first" { run = "x" }
  task "command" "many" {
    for_each = ["x"]
    run      = "x"
  }
  task "wall" "w" {
`+strings.ReplaceAll(body, ";", "\n")+"\n}\n}", runbooks.Options{
		Modules:        module.NewRegistry(command, define[wallArgs, none]("wall", module.PerHost)),
		ResolveSecrets: true, Environ: []string{"TOKEN=hunter2"},
	})
	if len(diags) > 0 {
		return nil, show(diags, doc.Files)
	}
	rb, diags := doc.Runbook("r")
	require.Empty(t, diags)
	return rb, ""
}

// repeat writes a dynamic block.
func repeat(block, head, content string) string {
	return fmt.Sprintf("dynamic %q {;%s;content {;%s;};};", block, head, content)
}

func TestDynamicBlocks(t *testing.T) {
	const port = "port = rule.value"
	for _, c := range []struct{ body, want string }{
		{"rule { port = 1 };" + repeat("rule", "for_each = [9, 3]", port) + "rule { port = 2 }", "[1 9 3 2]"},
		{repeat("rule", "for_each = toset([9, 3])", "port = rule.key + rule.value"), "[6 18]"},
		{repeat("rule", "for_each = [9, 3];iterator = r", "port = r.key"), "[0 1]"},
		{repeat("rule", "for_each = []", "port = local.zones.mail[0]"), "[]"},
		{repeat("rule", "for_each = range(self.vars.n)", port), "[0 1]"},
		{repeat("group", `for_each = [1];labels = ["${self.name}${group.value}"]`, ""), "[] b1[]"},
		{repeat("group", "for_each = [7];labels = [group.value]", "rule { port = group.value }"), "[] 7[7]"},
		{`group "g" {;` + repeat("rule", "for_each = [4]", port) + "}", "[] g[4]"},
		{
			repeat("group", "for_each = local.zones;labels = [group.key]",
				repeat("rule", "for_each = group.value", "port = rule.value + length(group.key)")),
			"[] db[5434] web[83 446]",
		},
		{repeat("login", "for_each = []", `user = "u"`), "[]"},
		{repeat("login", `for_each = secret.token == "" ? [] : [1]`, `user = "u";password = secret.token`), "[] u:hunter2"},
		{repeat("login", "for_each = { u = secret.token }", "user = login.key;password = login.value"), "[] u:hunter2"},
	} {
		rb, problems := loadWall(t, c.body)
		require.Empty(t, problems, c.body)
		require.Equal(t, c.want, argsOf[wallArgs](t, rb, "w", "b", nil).String(), c.body)
	}
}

func TestDynamicBlocksWaitForResults(t *testing.T) {
	results := map[string]engine.TaskResult{"first": {Hosts: map[string]engine.HostResult{"a": {Outputs: outputs("5,6", true)}}}}
	const ports = `for_each = split(",", task.first.stdout)`
	for body, want := range map[string]string{
		repeat("rule", ports, "port = tonumber(rule.value)"):                       "[5 6]",
		repeat("group", ports+";labels = [group.value]", ""):                       "[] 5[] 6[]",
		repeat("group", "for_each = [1];labels = [task.first.stdout]", ""):         "[] 5,6[]",
		`group "g" {;` + repeat("rule", ports, "port = 1") + "}":                   "[] g[1 1]",
		repeat("login", `for_each = task.first.stdout == "" ? [] : [1]`, ""):       "[] :",
		repeat("rule", `for_each = toset(["5,6", task.first.stdout])`, "port = 1"): "[1]",
	} {
		rb, problems := loadWall(t, body)
		require.Empty(t, problems, body)
		task := findTask(rb.Steps, "w")
		_, unknown, diags := task.Args(scopeOf(t, rb, "a", nil))
		require.Empty(t, diags, body)
		require.Equal(t, &engine.Unknown{Reason: "uses task.first.stdout, which is known once that task has run"}, unknown, body)
		require.Equal(t, want, argsOf[wallArgs](t, rb, "w", "a", results).String(), body)
		require.False(t, findTask(rb.Steps, "first").ShowsReads)
		require.Empty(t, task.Follows)
	}
}

func TestDynamicBlocksFollowChanges(t *testing.T) {
	for _, body := range []string{
		repeat("rule", "for_each = task.many.changed ? [1] : []", "port = 1"),
		repeat("rule", "for_each = task.many.items;iterator = i", "port = i.value.changed ? 1 : 2"),
		"for_each = [task.many.items];" + repeat("rule", "for_each = each.value", "port = rule.value.changed ? 1 : 2"),
	} {
		rb, problems := loadWall(t, body)
		require.Empty(t, problems, body)
		require.Equal(t, []string{"r/many"}, findTask(rb.Steps, "w").Follows, body)
	}
}

func TestProblemsOfDynamicBlocks(t *testing.T) {
	const large = `for_each = [replace(format("%1000d", 1), " ", format("%1000d", 1))];`
	const one, port, later = "for_each = [1]", "port = 1", `for_each = split(",", task.first.stdout)`
	for _, c := range []struct{ body, at, want string }{
		{repeat("rule", "for_each = []", "prot = 1"), "prot", `The rule block has no argument "prot". Did you mean "port"?`},
		{repeat("rule", one, "prot = 1"), "prot", `Did you mean "port"?`},
		{repeat("rule", later, port+`;action = "stop"`), `"stop"`, "accept"},
		{repeat("rule", later, ""), "", `"port" is required`},
		{`rule { port = "x" };` + repeat("rule", later, port), `"x"`, "port must be"},
		{repeat("rul", one, port), `"rul"`, `has no block "rul". Did you mean "rule"?`},
		{repeat("note", one, port), `"note"`, "is an argument, not a block"},
		{`dynamic "group" "g" {}`, `dynamic "group" "g"`, "generated blocks, set labels = "},
		{`dynamic "rule" {;for_each = [1];port = 1;}`, `dynamic "rule"`, "a single content"},
		{repeat("rule", "", port), `dynamic "rule"`, `needs the argument "for_each"`},
		{repeat("group", one, ""), `dynamic "group"`, `needs the argument "labels"`},
		{repeat("rule", one+`;labels = ["a"]`, port), "labels", `no argument "labels"`},
		{repeat("group", one+`;labels = ["a", "b"]`, ""), `["a", "b"]`, "with the name of each group"},
		{repeat("group", one+";labels = group.key", ""), "group.key", "labels = [group.key]"},
		{repeat("group", `for_each = { x = "a", y = "a" };labels = [group.value]`, ""), "group.value",
			`group "a" is already defined. Each block needs a unique name. This applies to the element "y" of dynamic "group".`},
		{repeat("group", `for_each = ["a", null];labels = [group.value]`, ""), "group.value",
			`not null. This applies to the element 1 of dynamic "group".`},
		{repeat("group", "for_each = toset([secret.token]);labels = [group.key]", ""), "group.key", "A label must not be secret"},
		{repeat("login", "for_each = toset([secret.token])", "user = login.key"), "login.key", `an element of dynamic "login"`},
		{repeat("login", "for_each = [1, 2]", ""), `"login"`, "Only one block"},
		{repeat("rule", one+`;iterator = "r"`, port), `"r"`, "without quotes"},
		{repeat("rule", one+";iterator = r", "port = rule.value"), "rule", "local, r, secret"},
		{repeat("rule", one, "port = rule.port"), ".port", "Available: key and value."},
		{repeat("rule", one, "port = each.value"), "each.value", "rule.key and rule.value"},
		{repeat("rule", "for_each = rule.value", port), "rule", `"rule" is not defined here`},
		{repeat("rule", "for_each = task.many.items", "port = rule.value.stdot"), ".stdot", `Did you mean "stdout"?`},
		{repeat("rule", "for_each = null", port), "null", ", use an empty list"},
		{repeat("rule", "for_each = 3", port), "3", "not a number"},
		{repeat("rule", `for_each = ["a", "c"]`, port+";host = rule.value"), "rule.value", `the element 1 of dynamic "rule"`},
		{repeat("rule", "for_each = [{ p = 1 }, {}, {}]", "port = rule.value.p"), ".p", `the element 1 of dynamic "rule"`},
		{
			repeat("group", `for_each = { a = [1], b = [2, "x", "y"] };labels = [group.key]`,
				repeat("rule", "for_each = group.value", "port = rule.value")),
			"rule.value", `the element 1 of dynamic "rule" in the element "b" of dynamic "group".`,
		},
		{
			repeat("group", "for_each = range(9);labels = [group.key]",
				repeat("rule", "for_each = flatten([for i in range(10) : range(1000)])", port)),
			"flatten", "up to 10000 blocks",
		},
		{large + repeat("group", "for_each = range(99);labels = [each.value]", ""), "each", "more than 64 MiB"},
		{large + repeat("rule", "for_each = range(99)", port+";action = each.value"), "each", "more than 64 MiB"},
		{`group "g${self.name}" {}`, "", `write dynamic "group"`},
		{"group self.name {}", "", `write dynamic "group"`},
		{`};task "wall" "w${each.key}" {`, "", "name = each.key"},
	} {
		_, problems := loadWall(t, c.body)
		require.Equal(t, 1, strings.Count(problems, "error: "), "%s\n%s", c.body, problems)
		require.Contains(t, strings.Split(problems, "\n")[1], " "+c.at, c.body)
		require.Contains(t, problems, c.want, c.body)
		require.NotContains(t, problems, "hunter2")
	}
}
