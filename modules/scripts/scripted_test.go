package scripts_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/scripts"
	"github.com/stretchr/testify/require"
)

// declare makes a module of a Lua text, as the file m.lua.
func declare(t *testing.T, src string) (module.Module, error) {
	t.Helper()
	m, wrong := scripts.Scripted(t.Context(), module.Script{Module: "m", Path: "m.lua", Text: []byte(src), Uses: func(string, []byte) {}})
	var told []error
	for _, d := range wrong {
		if d.Subject == nil {
			told = append(told, errors.New(d.Detail))
			continue
		}
		told = append(told, fmt.Errorf("%s:%d: %s", d.Subject.Filename, d.Subject.Start.Line, d.Detail))
	}
	return m, errors.Join(told...)
}

// scripted is declare for a text in which nothing is wrong. What it lacks is filled in.
func scripted(t *testing.T, fields string) module.Module {
	t.Helper()
	for _, name := range []string{"plan", "apply"} {
		if !strings.Contains(fields, name+" =") {
			fields += ", " + name + " = function() end"
		}
	}
	m, err := declare(t, `return { summary = "Do it", `+fields+`}`)
	require.NoError(t, err, fields)
	return m
}

func TestAModuleInLuaConverges(t *testing.T) {
	path := filepath.Join(t.TempDir(), "motd")
	m := scripted(t, `
		args = { path = {doc = "Where."}, text = {doc = "What it says."} },
		plan = function(host, args)
			local now = host:read(args.path)
			if now ~= args.text .. "\n" then
				return {summary = "write " .. args.path, before = now, after = args.text .. "\n"}
			end
		end,
		apply = function(host, args, change) host:write(args.path, change.after) end,
		verify = function(host, args) return host:read(args.path) == args.text .. "\n" end`)
	target := testkit.NewTarget(t, "pve1", testkit.NewLocal(t))
	changes := testkit.Converge(t, m, target, `path = "`+path+`"
text = "hello"`)
	require.Len(t, changes, 1)
	require.Equal(t, "pve1/write "+path, changes[0].ID)
	require.Equal(t, "hello\n", changes[0].After)
	written, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, "hello\n", string(written))
}

func TestArgumentsArriveAsValuesOfLua(t *testing.T) {
	m := scripted(t, `
		args = {
			text = {doc = "x"}, count = {type = "integer", doc = "x"}, ratio = {type = "number", doc = "x", default = 0.5},
			on = {type = "boolean", doc = "x", default = true}, limit = {type = "duration", doc = "x", default = "90s"},
			token = {type = "secret", doc = "x"}, words = {type = "list", doc = "x", default = {}},
			ports = {type = "map", of = "integer", doc = "x", default = {web = 80}}, left = {doc = "x", optional = true},
			waits = {type = "list", of = "duration", doc = "x"}, file = {type = "path", doc = "x"},
		},
		plan = function(host, args)
			assert(host.name == "pve1" and args.text == "a" and args.count == 3 and args.ratio == 0.5 and args.on == true, "single")
			assert(args.limit == 90 and args.waits[2] == 3600 and #args.words == 0 and args.ports.web == 80, "composed")
			assert(args.left == nil and tostring(args.token) == "•••" and args.file == "/x", "others")
			return {summary = "x", before = {token = args.token}, data = args.token}
		end,
		apply = function(host, args, change) host:run({"login"}, {stdin = change.data}) end`)
	conn := testkit.NewConn(t, "pve1").On("login")
	target := testkit.NewTarget(t, "pve1", conn)
	changes := testkit.Plan(t, m, target, `
text  = "a"
count = 3
token = secret.token
waits = ["1m", "1h"]
file  = "/x"`)
	shown, err := json.Marshal(changes)
	require.NoError(t, err)
	require.Contains(t, string(shown), `"before":{"token":"(secret)"}`)
	require.NoError(t, testkit.Apply(t.Context(), target, changes))
	require.Equal(t, "s3cret-token", string(conn.Calls()[0].Stdin))
	require.NotContains(t, fmt.Sprintf("%+v %s", changes, shown), "s3cret")

	_, problems := testkit.TryArgs(t, m, `txt = "a"`)
	require.Contains(t, strings.Join(problems, "\n"), `An argument named "txt" is not expected here. Did you mean "text"?`)
}

func TestWhatASecretReplacesIsNotShown(t *testing.T) {
	m := scripted(t, `
		args = { token = {type = "secret", doc = "x"} },
		plan = function(host, args)
			local line = "token = " .. args.token
			return {
				{summary = "a", before = "token = old-one", after = line}, {summary = "b", after = line},
				{summary = "c", before = {token = "old-one", port = 1}, after = {token = args.token, port = 2}},
			}
		end`)
	changes := testkit.Plan(t, m, testkit.NewTarget(t, "pve1", testkit.NewConn(t, "pve1")), `token = secret.token`)
	shown, err := json.Marshal(changes)
	require.NoError(t, err)
	require.NotContains(t, string(shown), "old-one")
	require.Equal(t, []any{"(secret)", "(secret, another one)"}, []any{changes[0].Before, changes[0].After})
	require.Equal(t, []any{nil, "(secret)"}, []any{changes[1].Before, changes[1].After})
	require.Equal(t, map[string]any{"token": "(secret)", "port": 1.0}, changes[2].Before)
	require.Equal(t, map[string]any{"token": "(secret, another one)", "port": 2.0}, changes[2].After)
}

func TestWhatAPlanReturnsIsChecked(t *testing.T) {
	for returned, want := range map[string]string{
		`"x"`:                                        "m.lua:1: plan: the function must return a change, a list of changes, or nothing",
		`{"x"}`:                                      `plan: a change must be a table, such as { summary = "write /etc/motd" }`,
		`{sumary = "x"}`:                             `plan: a change: "sumary" is not an argument here. Did you mean "summary"?`,
		`{summary = 5}`:                              "summary must be a string, not a number",
		`{summary = "a\nb"}`:                         "the summary of a change must be one line",
		`{summary = "x", action = "rebot"}`:          `Did you mean "reboot"?`,
		`{summary = "x", data = print}`:              "a change cannot contain a function",
		`{summary = "x", after = 0/0}`:               "a number that is infinite or NaN",
		`{summary = "x", host = "pve9"}`:             `the task does not run on "pve9"`,
		`{{summary = "x"}, {summary = "x"}}`:         `two changes have the id "pve1/x": give each change a unique id`,
		`host:write("/x", "y")`:                      "m.lua:1: host:write: pve1: this script is read-only and cannot write /x",
		`host:run("reboot")`:                         "reboot may change the host",
		`nothing.at.all, function() nothing = 1 end`: `m.lua:1: "nothing" is not defined`,
		`retry("later")`:                             "plan: pass() and retry() are only for gates",
		`secret("x")`:                                "a module gets its secrets as arguments",
		`http.get("http://192.0.2.1")`:               "this script may not make requests",
		`fail("there is no room")`:                   "pve1: refused: the task room\n  saw: there is no room\n  check: read m.lua",
		`{summary = "x", undo = {run = "y"}}`:        `The argument "summary" is required`,
		`{summary = "x", undoes = "y"}`:              `write a list of strings, such as { "a", "b" }`,
		`{summary = "x", id = "a", risk = "x"}`:      `"x" is not one of disruptive, destructive`,
	} {
		target := testkit.NewTarget(t, "pve1", testkit.NewConn(t, "pve1"))
		target.Named = "room"
		m, warned := declare(t, `return { summary = "Do it", apply = function() end, plan = function(host) return `+returned+` end}`)
		misplaced := regexp.MustCompile(`^(retry|secret|http)\b`).MatchString(returned)
		require.Equal(t, misplaced, warned != nil, "%s: %v", returned, warned)
		changes, err := testkit.TryPlan(t, m, target, "")
		require.ErrorContains(t, err, want, returned)
		require.Empty(t, changes)
	}
	for _, nothing := range []string{"", "nil", "false", "{}"} {
		m := scripted(t, `plan = function(host) return `+nothing+` end`)
		require.Empty(t, testkit.Plan(t, m, testkit.NewTarget(t, "pve1", testkit.NewConn(t, "pve1")), ""))
	}
}

func TestAChangeSaysAllThatPlansShow(t *testing.T) {
	m := scripted(t, `risk = "disruptive", plan = function()
		return {
			{summary = "stop it", id = "stop", undo = {summary = "start it", run = "systemctl start it"}},
			{summary = "start it", action = "run", risk = "destructive", imperative = true, undoes = {"stop"}},
		} end`)
	changes := testkit.Plan(t, m, testkit.NewTarget(t, "pve1", testkit.NewConn(t, "pve1")), "")
	require.Equal(t, module.RiskDisruptive, changes[0].Risk)
	require.Equal(t, "pve1/stop", changes[0].ID)
	require.Equal(t, "systemctl start it", changes[0].Undo.Command.Script)
	require.Equal(t, []string{"pve1/stop"}, changes[1].Undoes)
	require.Equal(t, module.Run, changes[1].Action)
	require.Equal(t, module.RiskDestructive, changes[1].Risk)
	require.True(t, changes[1].Imperative)
}

func TestAnErrorOfApplyOrVerifyFailsTheChange(t *testing.T) {
	const plan = `plan = function() return {summary = "do it"} end, `
	for functions, want := range map[string]string{
		`apply = function(host) host:run("work") end`:                             "m.lua:1: host:run: pve1: exit 3: no space",
		`apply = function() end, verify = function() end`:                         "verify: the change was applied but did not take effect",
		`apply = function() end, verify = function() return false, "port 80" end`: "did not take effect: port 80",
		`apply = function() end, verify = function(host) host:run("work") end`:    "work may change the host, and this script is read-only",
		`apply = function() fail("no") end`:                                       "saw: no",
	} {
		target := testkit.NewTarget(t, "pve1", testkit.NewConn(t, "pve1").On("work", testkit.Reply{Exit: 3, Stderr: "no space\n"}))
		changes := testkit.Plan(t, scripted(t, plan+functions), target, "")
		require.ErrorContains(t, testkit.Apply(t.Context(), target, changes), want, functions)
	}
}

// What an earlier task is going to install cannot be looked at yet.
func TestAPlanThatCannotLookYetIsMadeInTheRun(t *testing.T) {
	m := scripted(t, `plan = function(host) return host:run("nginx -v", {changes = false}).stdout == "2" end`)
	target := testkit.NewTarget(t, "pve1", testkit.NewConn(t, "pve1").On("nginx", testkit.Reply{Exit: 127, Stderr: "not found"}))
	_, err := testkit.TryPlan(t, m, target, "")
	require.ErrorContains(t, err, "exit 127: not found")

	target.Earlier = []module.Planned{
		traits.Planned("package", forecast.Installs, module.Change{Host: "pve2", Summary: "install nginx"}),
	}
	_, err = testkit.TryPlan(t, m, target, "")
	require.Error(t, err, "that happens elsewhere")

	target.Earlier[0].Host = "pve1"
	changes := testkit.Plan(t, m, target, "")
	require.Equal(t, []string{"see what m has to do"}, testkit.Summaries(changes))
	require.Equal(t, "plan and apply the module m during the run", changes[0].Shown)
	require.Contains(t, changes[0].Predicted, "an earlier task will install nginx; the module currently reports: m.lua:1: host:run: pve1: exit 127")

	knowing := scripted(t, `plan = function(host, args, earlier)
		assert(earlier[1].module == "package" and earlier[1].host == "pve1" and #earlier == 1)
		return {summary = "configure nginx", predicted = "it is installed before: " .. earlier[1].summary}
	end`)
	require.Equal(t, "it is installed before: install nginx", testkit.Plan(t, knowing, target, "")[0].Predicted)

	careless := scripted(t, `plan = function(host) host:run("reboot") end`)
	_, err = testkit.TryPlan(t, careless, target, "")
	require.ErrorContains(t, err, "may change the host")
}

func TestAModuleForTheClusterGetsAllHostsOfItsTask(t *testing.T) {
	m := scripted(t, `scope = "cluster",
		plan = function(hosts)
			assert(#hosts == 2 and hosts[2].name == "pve2")
			return {{summary = "a", host = hosts[2]}, {summary = "a"}}
		end,
		apply = function(hosts_of_task, args, change)
			change.host:run("work")
			hosts({name = "pve3"})[1]:run("work")
		end`)
	require.Equal(t, module.PerCluster, m.Spec().Scope)
	conns := map[string]*testkit.Conn{}
	target := testkit.NewTarget(t, "pve1", nil)
	target.Whole, target.All = &inventory.Site{}, nil
	for _, name := range []string{"pve1", "pve2", "pve3"} {
		conns[name] = testkit.NewConn(t, name).On("work")
		target.Conns[name] = conns[name]
		target.Whole.Hosts = append(target.Whole.Hosts, inventory.Host{Name: name})
	}
	target.All = target.Whole.Hosts[:2]
	changes := testkit.Plan(t, m, target, "")
	require.Equal(t, "pve2/a", changes[0].ID)
	require.Equal(t, "pve1/a", changes[1].ID)
	require.ErrorContains(t, changes[0].Apply(t.Context(), target), "pve3: work may change the host", "it is no host of the task")
	require.Equal(t, []string{"work"}, conns["pve2"].Mutations())
	require.Empty(t, conns["pve1"].Mutations())
}

func TestOutputsAreReadAndChecked(t *testing.T) {
	const outputs = `outputs = {version = {doc = "x"}, ports = {type = "list", of = "integer", doc = "x"}}, `
	target := testkit.NewTarget(t, "pve1", testkit.NewConn(t, "pve1"))
	m := scripted(t, outputs+`read = function(host) return {version = host.name, ports = {}} end`)
	v := m.Outputs().Encode(testkit.Read(t, m, target, ""))
	require.Equal(t, "pve1", v.GetAttr("version").AsString())
	require.Zero(t, v.GetAttr("ports").LengthInt())
	for returned, want := range map[string]string{
		`5`:                    "m.lua:1: read: the function must return a table with the outputs",
		`{versoin = "1"}`:      `Did you mean "version"?`,
		`{version = 1}`:        "version must be a string, not a number",
		`{version = {x = 1}}`:  "version must be a string, not an object",
		`{ports = {1.5}}`:      "must be a whole number",
		`{ports = {"a", "b"}}`: "must be a whole number",
	} {
		m := scripted(t, outputs+`read = function() return `+returned+` end`)
		_, err := m.Read(t.Context(), target, m.NewArgs())
		require.ErrorContains(t, err, want, returned)
	}
}

func TestMistakesInADeclarationAreToldWithTheirLine(t *testing.T) {
	_, err := declare(t, `return {
  sumary = "x",
  args = {
    text = { typ = "string", doc = "what" },
    other = { type = "strin", doc = "what" },
    third = { doc = "x", oneof = "a" },
  },
  plan = "x",
}`)
	require.EqualError(t, err, `m.lua:1: The argument "apply" is required: Applies one planned change.
m.lua:2: "sumary" is not an argument here. Did you mean "summary"?
m.lua:4: "typ" is not an argument here. Did you mean "type"?
m.lua:5: args["other"].type: "strin" is not one of string, number, integer, boolean, duration, path, secret, list, map. Did you mean "string"?
m.lua:6: write a list of strings, such as { "a", "b" }.
m.lua:8: this must be a function.`)

	const functions = `plan = function() end, apply = function() end }`
	for src, want := range map[string]string{
		"x = = 1":           `m.lua:1: syntax error near "="`,
		"\nlocal x":         "m.lua: the file must end with return { … }",
		"\nerror('x')":      "m.lua:2: x",
		`while true do end`: "m.lua:1: the script exceeded its limit of 5000000 steps",
		`return { summary = "x", name = "n", ` + functions:                                                 `the module's name is "n" here, but "m" in its module block`,
		`return { summary = "a\nb", ` + functions:                                                          "the summary must be one line",
		`return { summary = "x", outputs = {a = {doc = "x"}}, ` + functions:                                "the module declares outputs, so it needs a \"read\" function that returns them",
		`return { summary = "x", args = {a = {type = "map", of = "map", doc = "x"}}, ` + functions:         `unknown type "map"`,
		`return { summary = "x", args = {a = {default = 5, doc = "x"}}, ` + functions:                      "the default must be a string, in quotes",
		`return { summary = "x", args = {a = {type = "list", default = {print}, doc = "x"}}, ` + functions: "the default is not a valid HCL value",
		`return { summary = "x", args = {a = {type = "number", default = 1/0, doc = "x"}}, ` + functions:   "m.lua:1: a: default:",
		`return { summary = "x", args = {a = {type = "number", default = -1/0, doc = "x"}}, ` + functions:  "m.lua:1: a: ",
		`return { summary = "x", args = {["a b"] = {doc = "x"}}, ` + functions:                             "the name must start with a letter",
		`return { summary = "x", args = {{doc = "x"}}, ` + functions:                                       "args must be a map, not a list",
		`return { summary = "x", args = {a = {min = {}, doc = "x"}}, ` + functions:                         `write a number, or a duration such as "90s"`,
		`return { summary = "x", limit = 5, ` + functions:                                                  "limit must be a duration, not a number",
	} {
		_, err := declare(t, src)
		require.ErrorContains(t, err, want, src)
	}
}

func TestAModuleKeepsWhatItRequired(t *testing.T) {
	site := t.TempDir()
	write := func(name, text string) {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(site, name)), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(site, name), []byte(text), 0o600))
	}
	write("lua/checks/words.lua", `return {word = "first"}`)
	write("lua/notes.txt", "no Lua")
	var uses []string
	m, wrong := scripts.Scripted(t.Context(), module.Script{
		Module: "m", Path: filepath.Join(site, "modules", "m.lua"),
		Text: []byte(`return { summary = "x", apply = function() end, plan = function() return {summary = require("checks.words").word} end }`),
		Uses: func(path string, text []byte) { uses = append(uses, path+" "+string(text)) },
	})
	require.Empty(t, wrong)
	require.Equal(t, []string{filepath.Join(site, "lua", "checks", "words.lua") + ` return {word = "first"}`}, uses)
	write("lua/checks/words.lua", `return {word = "second"}`)
	changes := testkit.Plan(t, m, testkit.NewTarget(t, "pve1", testkit.NewConn(t, "pve1")), "")
	require.Equal(t, []string{"first"}, testkit.Summaries(changes))
}
