package programs_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// scriptPrelude begins each generated script.
//
// Each execution of a statement has an ID: that of its step ("r" for the top level), "n", the number of the statement,
// and the positions in the loops around it. A value that may differ between runs is a token: _KINDid-value_.
const scriptPrelude = `local function token(kind, id, value) return "_" .. kind .. id .. "-" .. value .. "_" end
local function text(s) return (s:gsub("[^%w_-]", function(c) return string.format("%%%02x", c:byte()) end)) end
local function show(...)
  local parts = {}
  for i = 1, select("#", ...) do
    local v = select(i, ...)
    if type(v) == "table" then
      local fields = {}
      for key, field in pairs(v) do fields[#fields + 1] = show(key) .. "=" .. show(field) end
      table.sort(fields)
      parts[i] = "[" .. table.concat(fields, ",") .. "]"
    elseif type(v) == "number" then parts[i] = string.format("%.17g", v)
    elseif type(v) == "string" then parts[i] = "s:" .. text(v)
    elseif type(v) == "userdata" then parts[i] = "object:" .. v.name
    else parts[i] = tostring(v) end
  end
  return table.concat(parts, ",")
end
local function note(h, id, value) h:run("echo " .. id .. " '" .. value .. "' >> /srv/log") end
local function hold(h, name) h:run("touch /srv/held/" .. name) end
local function clear(name) return "rm -f /srv/held/" .. name .. " /srv/held/unselected" end
local all, count, seen, later, current = hosts(), 0, {}, {}, nil
local began, dice = token("T", "r", math.floor(time.now())), token("D", "r", math.random(1000000))
undo.define("values", function(v) host(v.host):run(clear(v.name)) end)
undo.define("variable", function() current.host:run(clear(current.name)) end)
undo.define("table", function(v) if later[v.id] then later[v.id].host:run(clear(later[v.id].name)) end end)
undo.define("hosts", function(v) for _, h in ipairs(hosts()) do h:run(clear(v.id .. "." .. args.env .. began .. dice)) end end)
`

// script is a generated Lua runbook.
type script struct {
	body string
	// limited says that it runs with a --limit, which leaves out the last host.
	limited bool
	// guests says that its first host is a node with guests.
	guests bool
}

// place is what a statement can use.
type place struct {
	// step and loops are Lua expressions for the parts of an ID.
	step, loops string
	// words are expressions for strings that fit into a file's name.
	words []string
	// branch is the variable with the only host that a function of parallel uses.
	branch string
	depth  int
}

// scriptWriter draws a script. Only some scripts have failures or reads of their own changes, which make a plan incomplete.
type scriptWriter struct {
	*rand.Rand
	script
	text              strings.Builder
	statements        int
	failures, rereads bool
}

func drawScript(seed uint64) script {
	w := &scriptWriter{Rand: rand.New(rand.NewPCG(seed, 69))}
	w.limited, w.guests = w.IntN(2) == 0, w.IntN(6) == 0
	w.failures, w.rereads = w.IntN(3) == 0, w.IntN(2) == 0
	top := place{step: `"r"`, words: []string{"args.env", "began", "dice"}}
	if w.IntN(2) == 0 {
		w.writeLine(&top, `local given = token("G", "r", $H:query("cat /srv/given")) note($H, "rn997", given)`)
		top.words = append(top.words, "given")
	}
	w.writeBlock(&top, 3+w.IntN(3))
	w.writeEnding(&top)
	w.body = w.text.String()
	return w.script
}

// failureMark is the line at which checkFixedRun lets a script fail.
const failureMark = "-- a check may fail here"

// writeEnding makes one more kind of value, and reports it after the failureMark.
func (w *scriptWriter) writeEnding(p *place) {
	w.writeLine(p, w.pick(
		`local order = {} parallel(all, function(h, i) h:query("sleep " .. 8 - 2 * i) table.insert(order, i) end)
local last = token("D", "rn996", table.concat(order)) note($H, "rn996", last)`,
		`local keyed, first = step("rn996", function() return {[all[1]] = 1, [all[2]] = 2}, all[1] end)
local last = show(keyed[all[2]], keyed[hosts()[1]], rawequal(first, all[1]))`,
		`local last = show($H:read("/srv/files/rn996")) $H:run("echo made > /srv/files/rn996")`,
	))
	w.writeLine(p, failureMark)
	w.writeLine(p, `note(all[1], "rn999", show(count, seen, last))`)
}

func (w *scriptWriter) pick(choices ...string) string { return choices[w.IntN(len(choices))] }

// writeLine writes a line of Lua, in which $H is a host and $W a word.
func (w *scriptWriter) writeLine(p *place, line string) {
	for strings.Contains(line, "$W") {
		recent := p.words[max(0, len(p.words)-4):]
		line = strings.Replace(line, "$W", w.pick(recent...), 1)
	}
	host := p.branch
	if host == "" {
		host = w.pick("all[1]", "all[2]", "all[#all]")
	}
	w.text.WriteString(strings.Repeat("  ", p.depth) + strings.ReplaceAll(line, "$H", host) + "\n")
}

func (w *scriptWriter) writeBlock(p *place, statements int) {
	for range statements {
		w.statements++
		s := statement{w, p, w.statements, fmt.Sprintf(`%s .. "n%d"%s`, p.step, w.statements, p.loops)}
		kinds := []func(){s.writeChange, s.writeStamp, s.writeOuter, s.writeUndo, s.writeUndo}
		if w.rereads {
			kinds = append(kinds, s.writeRead, s.writeRead)
		}
		if w.failures {
			kinds = append(kinds, s.writeFailure)
		}
		if w.guests && p.branch == "" {
			kinds = append(kinds, s.writeGuest, s.writeGuest, s.writeGuest)
		}
		if p.depth < 3 && w.statements < 10 {
			kinds = append(kinds, s.writeStep, s.writeStep, s.writeStep, s.writeLoop, s.writeParallel)
		}
		kinds[w.IntN(len(kinds))]()
	}
}

// statement is one that is being drawn.
type statement struct {
	*scriptWriter
	*place
	number int
	id     string
}

// write writes lines, in which $ID is the statement's ID and $N its number.
func (s statement) write(lines ...string) {
	names := strings.NewReplacer("$ID", s.id, "$N", fmt.Sprint(s.number))
	for _, line := range lines {
		s.writeLine(s.place, names.Replace(line))
	}
}

// offer lets later statements use a word.
func (s statement) offer(variable string) {
	s.words = append(slices.Clone(s.words), fmt.Sprint(variable, s.number))
}

func (s statement) inner() *place {
	inner := *s.place
	inner.depth++
	return &inner
}

func (s statement) writeChange() {
	s.write(s.pick(
		`note($H, $ID, $W)`,
		`note($H, $ID, $W .. $W)`,
		`$H:write("/srv/files/" .. $ID .. "." .. $W, $W .. "\n")`,
		`task("file", {path = "/srv/files/" .. $ID, content = $W .. "\n", hosts = $H})`,
		`local name$N = "/srv/files/" .. $ID .. "." .. $W $H:run({"touch", name$N}) $H:run({"rm", "-f", name$N})`,
	))
}

func (s statement) writeStamp() {
	s.write(s.pick(
		`local stamp$N = token("T", $ID, math.floor(time.now() * 1000))`,
		`local stamp$N = token("T", $ID, os.date("%H%M%S"))`,
		`local stamp$N = token("D", $ID, math.random(1000000))`,
	), `$H:run({"touch", "/srv/files/" .. $ID .. "." .. stamp$N})`)
	s.offer("stamp")
}

// writeOuter changes variables of the top level. The order of parallel functions is open, so they do not read them.
func (s statement) writeOuter() {
	s.write(`count = count + $N`, `seen[$ID] = $W`)
	if s.branch == "" {
		s.write(`seen[#seen + 1] = count`, `note($H, $ID, show(count, #seen))`)
	}
}

// writeRead reads a file that the script then creates.
func (s statement) writeRead() {
	s.write(`local h$N, path$N = $H, "/srv/files/" .. $ID`)
	absent := s.pick(`h$N:read(path$N) == nil`, `h$N:query("cat " .. path$N, {check = false}) == ""`,
		`h$N:run({"test", "-e", path$N}, {changes = false, check = false}).exit ~= 0`)
	if s.IntN(4) == 0 {
		s.write(`if ` + absent + ` then h$N:run("echo made >> " .. path$N) end`)
		return
	}
	s.write(`local read$N = token("R", $ID, tostring(` + absent + `))`)
	if s.IntN(2) == 0 {
		s.write(`note(h$N, $ID .. "a", "between")`)
	}
	s.write(s.pick(`h$N:run("echo made > " .. path$N)`, `h$N:write(path$N, "made\n")`), `note($H, $ID .. "b", read$N)`)
	s.offer("read")
}

func (s statement) writeUndo() {
	s.write(`local h$N, name$N = $H, $ID .. "." .. $W`)
	const change = `hold(h$N, name$N)`
	s.write(s.pick(
		`undo.run(h$N, clear(name$N)) `+change,
		`undo.call("values", {host = h$N.name, name = name$N}) `+change,
		`current = {host = h$N, name = name$N} undo.call("variable", {id = $ID}) `+change,
		`current = {host = h$N, name = name$N} undo.call("variable") `+change,
		`undo.call("table", {id = $ID}) later[$ID] = {host = h$N, name = name$N} `+change,
		`undo.call("hosts", {id = $ID}) hold(h$N, $ID .. "." .. args.env .. began .. dice)`,
	))
}

func (s statement) writeFailure() {
	s.write(`local ok$N = tostring((pcall(function() $H:run({"false", $ID}) end)))`)
	s.offer("ok")
}

func (s statement) writeGuest() {
	s.write(
		`local guests$N = step($ID, function() return list.group(cluster():guests(), "id") end)`,
		`guests$N[`+s.pick("101", "999999999")+`][1]:set({description = $ID .. "." .. $W})`,
	)
}

func (s statement) writeLoop() {
	s.write(`for i$N = 1, 2 do`)
	inner := s.inner()
	inner.loops += fmt.Sprintf(` .. "i" .. i%d`, s.number)
	s.writeBlock(inner, 1+s.IntN(2))
	s.write(`end`)
}

func (s statement) writeParallel() {
	if s.branch != "" {
		s.writeStep()
		return
	}
	s.write(`local results$N = parallel(all, function(h$N, i$N)`)
	inner := s.inner()
	inner.loops += fmt.Sprintf(` .. "p" .. i%d`, s.number)
	inner.branch = fmt.Sprint("h", s.number)
	s.writeBlock(inner, 1+s.IntN(2))
	s.writeLine(inner, `return $W`)
	s.write(`end)`, `note($H, $ID, show(results$N))`)
}

func (s statement) writeStep() {
	inner := s.inner()
	inner.step, inner.loops = fmt.Sprint("id", s.number), ""
	s.write(`local id$N = $ID`)
	if s.failures && s.IntN(3) == 0 {
		s.write(`local ok$N = tostring((pcall(step, id$N, function()`)
		s.writeBlock(inner, 1+s.IntN(2))
		raise := fmt.Sprintf(`note($H, %s .. "n0", "raises") error("raised")`, inner.step)
		s.writeLine(inner, s.pick(raise, fmt.Sprintf(`$H:run({"false", %s .. "n998"})`, inner.step)))
		s.write(`end)))`)
		s.offer("ok")
		return
	}
	s.write(`local word$N, host$N, a$N, b$N, c$N = step(id$N, function()`)
	s.writeBlock(inner, 1+s.IntN(3))
	results := []string{"$W", "$H"}
	for range s.IntN(4) {
		results = append(results, s.drawValue(2))
	}
	s.writeLine(inner, "return "+strings.Join(results, ", "))
	s.write(`end)`, `note(host$N, id$N, show(word$N, a$N, b$N, c$N))`)
	s.offer("word")
}

func (s statement) drawValue(depth int) string {
	if depth == 0 || s.IntN(3) == 0 {
		return s.pick("nil", "false", "true", "0.1", "-7", "2^53", "1e300", `""`, `"101"`, `"\0\255\n\195("`, "{}", "$H", "$W")
	}
	keys := []string{"", "", "[101] = ", `["101"] = `, "[999999999] = ", "[0] = ", "[1.5] = ", "[true] = ", "name = ", `["\255"] = `}
	var fields []string
	for _, i := range s.Perm(len(keys))[:1+s.IntN(4)] {
		fields = append(fields, keys[i]+s.drawValue(depth-1))
	}
	return "{" + strings.Join(fields, ", ") + "}"
}
