package calls_test

import (
	"io/fs"
	"testing"

	"github.com/pxrun/pxrun/internal/plan/calls"
	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/require"
)

type library struct{}

func (library) Source(name string) (string, []byte, error) {
	if name != "lib" {
		return "", nil, fs.ErrNotExist
	}
	return "lib.lua", []byte(`local M = {}
local function send() notify("x") end
function M.tell() send() end
function M.look() return hosts() end
return M`), nil
}

func TestCallsThatCannotWorkAreNamedWithTheirLine(t *testing.T) {
	for _, c := range []struct {
		kind       calls.Kind
		text, want string
	}{
		{calls.Task, `step("a", print)`, "s.lua:2,1-5.*step works only in a runbook"},
		{calls.Task, `pcall(task, "file")`, "task works only in a runbook"},
		{calls.Gate, `local save = report.save`, "report.save works only in a runbook"},
		{calls.Module, `g:migrate("pve2")`, "migrate works only in a runbook"},
		{calls.Task, `require("lib").tell()`, "lib.lua:2.*notify works only"},
		{calls.Task, `require("lib").look()`, ""},
		{calls.Task, `for _, task in ipairs({}) do task() end`, ""},
		{calls.Task, `function notify() end notify()`, ""},
		{calls.Task, `print(report.table({}, {})) -- step()`, ""},
		{calls.Gate, `undo.run(self, "true")`, "undo.run works only"},
		{calls.Runbook, `undo.call("f", {}, {renew = "1m"})`, "option \"renew"},
		{calls.Task, `require("nope")`, `no module "nope"`},
		{calls.Task, `text.strip("a")`, "no function text.strip"},
		{calls.Task, `pcall(require, "nope") function text.strip() end text.strip()`, ""},
		{calls.Gate, `self:query("systemctl stop cron")`, "a gate must be read-only"},
		{calls.Task, `retry("later")`, "retry[(][)] works only in a gate"},
		{calls.Task, `http.put("u", "")`, "http.put needs http = true"},
		{calls.Task, `secret("other")`, `secret "other" is not passed to the script`},
		{calls.Module, `secret("token")`, "gets its secrets as arguments"},
		{calls.Gate, `self:run("uptime")`, "a gate must be read-only"},
		{calls.Gate, `self:run("uptime", {check = false})`, "a gate must be read-only"},
		{calls.Gate, `g:snapshot("a")`, "a gate must be read-only"},
		{calls.Gate, `self:run("uptime", {changes = false}) self:run("uptime", options) c:snapshot() retry("x")`, ""},
		{calls.Gate, `local t = {} function t:start() end t:start()`, ""},
		{calls.Runbook, `task("fil")`, `Did you mean "file"`},
		{calls.Runbook, `task("file", {pth = 1})`, `file takes no argument "pth"`},
		{calls.Runbook, `print(args.kep)`, `no argument "kep"`},
		{calls.Runbook, `var("sise")`, `no variable "sise"`},
		{calls.Runbook, `cluster()`, "has no cluster"},
		{calls.Runbook, `task("file", {path = args.keep}) task(name, {x = var("size")}) secret("token") step("a", notify)`, ""},
	} {
		t.Run(c.text, func(t *testing.T) {
			script, problems := lua.New(library{}).Compile("s.lua", []byte("#!/usr/bin/env pxrun\n"+c.text))
			require.Empty(t, problems)
			found := calls.Check(script.Uses(), calls.Place{
				Kind: c.kind, NoCluster: true,
				Secrets: calls.Names{"token"}, Variables: calls.Names{"size"}, Arguments: calls.Names{"keep"},
				Tasks: calls.Names{"file"}, ArgumentsOf: func(string) calls.Names { return calls.Names{"path"} },
			})
			if c.want == "" {
				require.Empty(t, found)
				return
			}
			require.Len(t, found, 1)
			require.Regexp(t, c.want, found.Error())
		})
	}
}
