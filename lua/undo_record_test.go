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

// callOn is a call on a site at some time. word is the value of args.pool and of all variables.
func callOn(word string, seconds int64, undos lua.Undos) (lua.Call, []*machine) {
	env, machines := world(func(e *lua.Environment) {
		e.Undos = undos
		e.Now = func() time.Time { return time.Unix(seconds, 0) }
		e.Variable = func(string) (lua.Value, error) { return word, nil }
	})
	args := map[string]lua.Value{"pool": word, "token": "t0-" + word}
	return lua.Call{API: lua.Declare(env), Seed: uint64(seconds), Globals: map[string]lua.Value{"args": args}}, machines
}

func registerUndos(t *testing.T, src string) (*recordedUndos, []*machine, error) {
	t.Helper()
	undos := &recordedUndos{}
	call, machines := callOn("blue", 1000, undos)
	_, err := compile(t, lua.New(nil), "x.lua", src).Run(t.Context(), call)
	return undos, machines, err
}

// runUndo runs an undo later, on an edited site, and gives the commands that it has run.
func runUndo(t *testing.T, src string, u lua.Undo, inputs undo.Inputs) (commands []string, err error) {
	t.Helper()
	call, machines := callOn("green", 9000, nil)
	inputs.Record = u.Record
	err = compile(t, lua.New(nil), "x.lua", src).Undo(inputs.In(t.Context()), call, u.Function, u.Values, nil)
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
	assert.Equal(t, []string{`the script has changed name since it registered the undo "u", which uses the earlier value`}, undos.warnings)
}

func TestAnUndoThatCannotBeRecordedFailsBeforeTheChange(t *testing.T) {
	for _, late := range []string{
		`v = function() end undo.call("u")`, `v = secret("db_password") undo.call("u")`, `undo.call("u") v = {"` + password + `"}`,
		`v = string.rep("x", 300000) undo.call("u")`,
	} {
		undos, machines, err := registerUndos(t, `local v undo.define("u", function() print(v) end) host("db1"):read("/x") `+late+` host("db1"):run("change")`)
		require.ErrorContains(t, err, `the function of "u" uses`, late)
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
		{nodes, `host("db1"):query(path)`, "comes from the nodes"},
		{nodes, `http.get("http://127.0.0.1" .. path)`, "comes from the nodes"},
		{nodes, `http.get("http://" .. args.pool)`, "may only ask servers that the site names"},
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
