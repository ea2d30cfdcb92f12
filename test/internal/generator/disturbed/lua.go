package disturbed

import (
	"fmt"
	"strings"
)

// luaSpelling has the formats of the statements that can be written in more than one way.
type luaSpelling struct{ prelude, run, read, assert, when, unless, comment string }

var directLua = luaSpelling{
	run:    `h:run("%s")`,
	read:   `h:query("%s")`,
	assert: `if %s ~= %q then fail("the check has failed") end`,
	when:   `if %s == %q then %s end`,
	unless: `if not h:read(%q) then %s end`,
}

var indirectLua = luaSpelling{
	prelude: `local function execute(h, command) return h:run(command) end
local function ask(h, command) local answers = {h:query(command)} return answers[1] end
local function expect(got, want) return got == want or fail("the check has failed") end
local function when(got, want, action) if got == want then action() end end
local function exists(h, path) local content = h:read(path) return content ~= nil end
`,
	run:     `execute(h, "%s")`,
	read:    `ask(h, "%s")`,
	assert:  `expect(%s, %q)`,
	when:    `when(%s, %q, function() %s end)`,
	unless:  `when(exists(h, %q), false, function() %s end)`,
	comment: " -- if this is not so then fail() or error()",
}

// Lua writes the program as a script.
func (p Program) Lua(form Form) string {
	spelling := directLua
	if form.Respelled {
		spelling = indirectLua
	}
	text := `for _, h in ipairs({host("h1"), host("h2")}) do` + "\n" + spelling.block(p.operations(form), form) + "end\n"
	if p.Guest {
		text = `local guests = cluster():guests({tag = "scratch"})` + "\n" + text +
			`for _, g in ipairs(guests) do g.host:run("qm guest exec " .. g.id .. " -- touch ` + GuestMark + `") end` + "\n"
	}
	if form.Edited && p.Disturbance == EditComment {
		text = "-- The host was repaired.\n" + text
	}
	return spelling.prelude + text
}

func (s luaSpelling) block(ops []operation, form Form) string {
	var lines []string
	for _, op := range ops {
		lines = append(lines, s.statement(op, form)+s.comment)
	}
	return indent(lines...)
}

func (s luaSpelling) statement(op operation, form Form) string {
	part := func(i int) string { return s.statement(op.body[i], form) }
	switch op.verb {
	case read:
		return "local " + op.name + " = " + fmt.Sprintf(s.read, op.command(form, ""))
	case write:
		return fmt.Sprintf("h:write(%q, %q)", op.path, op.value+"\n")
	case assert:
		return fmt.Sprintf(s.assert, op.source, op.equals)
	case group:
		return fmt.Sprintf("step(%q .. h.name, function()\n%send)", op.name+" ", s.block(op.body, form))
	case finally:
		return fmt.Sprintf("local ok = pcall(function() %s end)\n%s\n", part(0), part(1)) + fmt.Sprintf(s.assert, "tostring(ok)", "true")
	case withUndo:
		register := fmt.Sprintf("local restore = undo.run(h, %q)", op.body[2].command(form, ""))
		return strings.Join([]string{register, part(0), part(1), part(2), "undo.drop(restore)"}, "\n")
	default:
		return s.change(op, form)
	}
}

func (s luaSpelling) change(op operation, form Form) string {
	call := fmt.Sprintf(s.run, op.command(form, `" .. `+op.source+` .. "`))
	switch {
	case op.equals != "":
		return fmt.Sprintf(s.when, op.source, op.equals, call)
	case op.path != "":
		return fmt.Sprintf(s.unless, op.path, call)
	case op.value == "" && op.source == "": // a command without an argument is run for its output
		return "local " + op.name + " = " + call + `.stdout:match("%a*")`
	}
	return call
}
