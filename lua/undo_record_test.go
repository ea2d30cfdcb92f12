package lua_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/plan/undo"
	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// recordedUndos are keptUndos whose records can be updated.
type recordedUndos struct {
	keptUndos
	warnings []string
	texts    map[string]string
}

func (r *recordedUndos) Update(_ context.Context, id, record string) error {
	for i := range r.all {
		if r.all[i].ID == id {
			r.all[i].Record = record
		}
	}
	return nil
}

func (r *recordedUndos) IsSecret(text string) bool { return strings.Contains(text, password) }
func (r *recordedUndos) Warn(text string)          { r.warnings = append(r.warnings, text) }

func (r *recordedUndos) HasProtectedFile(_ context.Context, _ string, paths []string) bool {
	return paths[0] == "/protected"
}

func (r *recordedUndos) SaveText(name, text string) error {
	r.texts[name] = text
	return nil
}

// poolModule is the source of every module. The string is its pool.
type poolModule string

func (m poolModule) Source(name string) (string, []byte, error) {
	return name, []byte(`local all = {} return {pool = "` + m + `",
		add = function(v) all[#all + 1] = v end, all = function() return table.concat(all) end}`), nil
}

// callOn is a call on a site at some time. word is the value of args.pool and of all variables.
func callOn(word string, seconds int64, undos lua.Undos) (lua.Call, []*machine) {
	env, machines := world(func(e *lua.Environment) {
		e.Undos = undos
		e.Now = func() time.Time { return time.Unix(seconds, 0) }
		e.Variable = func(string) (lua.Value, error) { return word, nil }
	})
	machines[0].vars = map[string]lua.Value{"pool": word, "token": "t0-" + word}
	machines[0].address = word
	machines[0].files = map[string]string{"/protected": "db:opensesame\n", "/public": "limit = 100\n"}
	args := map[string]lua.Value{"pool": word, "token": "t0-" + word}
	return lua.Call{API: lua.Declare(env), Seed: uint64(seconds), Globals: map[string]lua.Value{"args": args}}, machines
}

func registerUndos(t *testing.T, src string) (*recordedUndos, []*machine, error) {
	t.Helper()
	undos := &recordedUndos{texts: map[string]string{}}
	call, machines := callOn("blue", 1000, undos)
	_, err := compile(t, lua.New(poolModule("blue")), "x.lua", src).Run(t.Context(), call)
	return undos, machines, err
}

// runUndo runs an undo later, on an edited site, and gives the commands that it has run.
func runUndo(t *testing.T, src string, u lua.Undo, inputs undo.Inputs) (commands []string, err error) {
	t.Helper()
	call, machines := callOn("green", 9000, nil)
	inputs.Record = u.Record
	err = compile(t, lua.New(poolModule("green")), "x.lua", src).Undo(inputs.In(t.Context()), call, u.Function, u.Values, nil)
	for _, m := range machines {
		for _, c := range m.ran {
			commands = append(commands, c.Script)
		}
	}
	return commands, err
}

var trusted = undo.Inputs{Origin: undo.Origin{Trusted: true}}

func TestAnUndoActsOnTheValuesOfItsRun(t *testing.T) {
	for name, test := range map[string]struct{ top, value, later, want string }{
		"an argument":         {"", `args.pool`, "", "blue"},
		"a name from it":      {`local v = "/root/" .. args.pool`, `v`, "", "/root/blue"},
		"a site's variable":   {"", `var("pool")`, "", "blue"},
		"the clock":           {`local v = time.now()`, `v .. " " .. os.time()`, "", "1000 1000"},
		"through a helper":    {`g = args.pool local function f() return g end`, `f()`, "", "blue"},
		"a table that grows":  {`local t = {}`, `table.concat(t, ",")`, `t[1] = 101 host("db1"):read("/x") t[2] = 102`, "101,102"},
		"a variable set late": {`local id`, `id.n`, `id = {n = 7}`, "7"},
		"a replaced value":    {`local v = 1`, `v`, `v = 2`, "1"},
		"a host's fields":     {"", `host("pve1").vars.pool .. hosts()[1].address`, "", "blueblue"},
		"a module":            {`local m = require("m")`, `require("m").pool .. require("m").all()`, `m.add(1)`, "blue1"},
		"a late module":       {"", `require("m").pool .. require("m").all()`, `require("m").add(1)`, "blue1"},
		"a late alias":        {`local a, b = nil, {f = function() return 1 end}`, `a.f() .. b.f()`, `a = b`, "11"},
		"a name of a secret":  {"", `args.token`, "", "t0-green"},
		"an object":           {`local C = {} C.__index = C function C:get() return self.v end local o = setmetatable({v = args.pool}, C)`, `o:get()`, "", "blue"},
	} {
		src := test.top + ` undo.define("u", function() host("db1"):run("" .. ` + test.value + `) end) undo.call("u") ` + test.later
		undos, _, err := registerUndos(t, src)
		require.NoError(t, err, name)
		assert.NotContains(t, undos.all[0].Record, "t0-", name)
		commands, err := runUndo(t, src, undos.all[0], trusted)
		require.NoError(t, err, name)
		assert.Equal(t, []string{test.want}, commands, name)
	}
}

func TestEachRegistrationKeepsItsVariables(t *testing.T) {
	const src = `local name undo.define("u", function() host("db1"):run(name) end)
		for i = 1, 2 do name = "n" .. math.random(1e9) undo.call("u") host("db1"):run(name) end
		name = "other" error("failed")`
	undos, machines, err := registerUndos(t, src)
	require.ErrorContains(t, err, "failed")
	require.Len(t, undos.all, 2)
	assert.NotEqual(t, undos.all[0].ID, undos.all[1].ID)
	for i, u := range undos.all {
		commands, err := runUndo(t, src, u, trusted)
		require.NoError(t, err)
		assert.Equal(t, []string{machines[2].ran[i].Script}, commands)
	}
	assert.Equal(t, []string{`the script has changed name since it registered the undo "u", but the undo uses the earlier value`}, undos.warnings)
}

func TestAnUndoThatCannotBeRecordedFailsBeforeTheChange(t *testing.T) {
	for _, late := range []string{
		`v = function() end undo.call("u")`, `v = secret("db_password") undo.call("u")`, `undo.call("u") v = {"` + password + `"}`,
		`v = string.rep("x", 300000) undo.call("u")`,
	} {
		undos, machines, err := registerUndos(t, `local v undo.define("u", function() print(v) end) host("db1"):read("/x") `+late+` host("db1"):run("change")`)
		require.Regexp(t, `the undo function "u" uses|used by the undo function "u"`, err, late)
		assert.Empty(t, machines[2].ran, late)
		for _, u := range undos.all {
			assert.NotContains(t, u.Record, password, late)
		}
	}
}

func TestWhatAnUndoMayReach(t *testing.T) {
	nodes := undo.Inputs{Keepers: []string{"pve1", "pve2"}}
	limited := undo.Inputs{Origin: undo.Origin{Trusted: true, Limit: []string{"pve2"}}}
	for _, test := range []struct {
		inputs        undo.Inputs
		body, refusal string
	}{
		{nodes, `host("pve2"):run(path)`, ""},
		{nodes, `host("db1"):run(dated)`, ""},
		{nodes, `host("db1"):query(path)`, "may access only the nodes"},
		{nodes, `http.get("http://127.0.0.1" .. path)`, "may access only the nodes"},
		{nodes, `http.get("http://" .. args.pool)`, "may only send requests to servers that are named in the site"},
		{limited, `host("pve2"):run(path) host("pve1"):query("true")`, ""},
		{limited, `host("pve1"):run(path)`, "excludes pve1"},
		{limited, `cluster():guest(100):start()`, "excludes pve1"},
	} {
		src := `local path, dated = "/" .. args.pool, "/" .. time.now() .. math.random(1e9)
			undo.define("u", function() ` + test.body + ` end) undo.call("u")`
		undos, _, err := registerUndos(t, src)
		require.NoError(t, err)
		_, err = runUndo(t, src, undos.all[0], test.inputs)
		if test.refusal == "" {
			require.NoError(t, err, test.body)
		} else {
			require.ErrorContains(t, err, test.refusal, test.body)
		}
	}
}

func TestStoredUndoRecord(t *testing.T) {
	const src = `local t, word = {}, "now" undo.define("u", function() host("db1"):run(word .. #t .. args.pool .. var("v") .. time.now()) end)`
	for record, want := range map[string]string{
		"": "now0greengreen9000",
		`{"function":{"upvalues":["word","then","t",{"id":1,"items":[101]}]},"globals":["args",{"id":2,"pairs":["pool","blue","token",{"preamble":true}]}],` +
			`"lookups":{"var\ntext\nv":"red"},"seed":"7","now":12}`: "then1bluered12",
	} {
		commands, err := runUndo(t, src, lua.Undo{Function: "u", Record: record}, trusted)
		require.NoError(t, err)
		assert.Equal(t, []string{want}, commands)
	}
}

func TestStoredUndoInputs(t *testing.T) {
	const src = `local v undo.define("u", function() host("db1"):run(v .. require("m").pool .. host("pve1").address) end)`
	const record = `{"function":{"upvalues":["v",{"private":0}]},"modules":["m",{"id":1,"pairs":["pool","b"]}],` +
		`"private":{"0":"F"},"lookups":{"address\nhost pve1":"c"},"seed":"7","now":12}`
	inputs := undo.Inputs{LoadText: func(name string) string { return map[string]string{"F": `"a"`}[name] }}
	commands, err := runUndo(t, src, lua.Undo{Function: "u", Record: record}, inputs)
	require.NoError(t, err)
	assert.Equal(t, []string{"abc"}, commands)
}

func TestWhichAssignmentsAnUndoFollows(t *testing.T) {
	for name, test := range map[string]struct{ initial, body, want, warning, refusal string }{
		"a flag":                {initial: `false`, body: `U() v = true C()`, want: `true`},
		"a flag set afterwards": {initial: `false`, body: `U() C() v = true`, want: `true`},
		"nested flags":          {initial: `{{false}, {false}}`, body: `U() v[1][1] = true C() v[2][1] = true C()`, want: `[[true],[true]]`},
		"a counter":             {initial: `0`, body: `U() v = 1 C() v = 2 C()`, want: `2`},
		"a stack":               {initial: `{}`, body: `U() v[1] = 1 C() v[1] = nil R() v[1] = 2 C()`, want: `[2]`},
		"a replaced list":       {initial: `{}`, body: `U() v = {1} C() v[2] = 2 C()`, want: `[1,2]`},
		"set before each call":  {initial: `nil`, body: `for i = 0, 2 do v = i R() U() C() end`, want: `0 1 2`},
		"set after each call":   {initial: `nil`, body: `for i = 1, 2 do U() v = i C() v = nil R() end U()`, want: `1 2 null`},
		"all calls first":       {initial: `0`, body: `for i = 0, 2 do v = i U() end C()`, want: `0 1 2`},
		"an absent old value":   {initial: `nil`, body: `w = 1 U() C() w, v = 2, 5 R() U() C()`, want: `null 5`},
		"a reused variable":     {initial: `1`, body: `U() C() v = 2 C() C()`, want: `1`, warning: "x.lua:2: the script has changed v"},
		"replaced too early":    {initial: `1`, body: `U() v = 2 C()`, refusal: "v has changed since undo.call"},
		"reuse and progress":    {initial: `false`, body: `w = 1 U() C() w, v = 2, true C()`, refusal: "v has changed since undo.call"},
	} {
		src := `local v, w = ` + test.initial + ` undo.define("u", function() local _ = w host("db1"):run(v == nil and "null" or json.encode(v)) end)
			local function C() host("pve1"):run("change") end
			local function R() host("pve1"):read("/x") end
			local function U() undo.call("u") end ` + test.body
		undos, machines, err := registerUndos(t, src)
		if test.refusal != "" {
			require.ErrorContains(t, err, test.refusal, name)
			assert.Len(t, machines[0].ran, strings.Count(test.body, "C()")-1, name)
			continue
		}
		require.NoError(t, err, name)
		var all []string
		for _, u := range undos.all {
			commands, err := runUndo(t, src, u, trusted)
			require.NoError(t, err, name)
			all = append(all, commands...)
		}
		assert.Equal(t, test.want, strings.Join(all, " "), name)
		assert.Len(t, undos.warnings, min(len(test.warning), 1), name)
		assert.Contains(t, strings.Join(undos.warnings, ""), test.warning, name)
	}
}

func TestAnUndoRefusesARenamedVariable(t *testing.T) {
	for _, scope := range []string{"local ", ""} {
		src := scope + `pool = "a" undo.define("u", function() host("db1"):run(pool) end) undo.call("u")`
		undos, _, err := registerUndos(t, src)
		require.NoError(t, err)
		commands, err := runUndo(t, strings.ReplaceAll(src, "pool", "target"), undos.all[0], trusted)
		require.ErrorContains(t, err, "now uses target")
		assert.Empty(t, commands)
	}
}

func TestTextOfAProtectedFileStaysOnTheController(t *testing.T) {
	for value, want := range map[string]string{
		`h:read("/protected")`:                         "db:opensesame\n",
		`"x " .. h:read("/protected"):match(":(%w+)")`: "x opensesame",
		`h:read("/public")`:                            "limit = 100\n",
	} {
		src := `local h, old = host("pve1") undo.define("u", function() h:run(old) end) old = ` + value + ` undo.call("u")`
		undos, _, err := registerUndos(t, src)
		require.NoError(t, err)
		assert.NotContains(t, undos.all[0].Record, "opensesame")
		inputs := undo.Inputs{Keepers: []string{"pve1"}}
		if strings.Contains(value, "protected") {
			_, err = runUndo(t, src, undos.all[0], inputs)
			require.ErrorContains(t, err, "run pxrun release there")
			inputs.LoadText = func(name string) string { return undos.texts[name] }
		}
		commands, err := runUndo(t, src, undos.all[0], inputs)
		require.NoError(t, err)
		assert.Equal(t, []string{want}, commands)
	}
}
