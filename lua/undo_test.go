package lua_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/require"
)

type keptUndos struct{ all []lua.Undo }

func (k *keptUndos) Register(_ context.Context, u lua.Undo) error {
	k.all = append(k.all, u)
	return nil
}

func (k *keptUndos) Drop(context.Context, string) error { return nil }

func TestUndoRefusesWhatCouldNotBePaid(t *testing.T) {
	const define = `undo.define("back", function() end) `
	for src, want := range map[string]string{
		`undo.run(host("pve1"), "")`:                               "is empty",
		`undo.run(host("pve1"), {"login", secret("db_password")})`: "is a secret",
		`host("pve1"):read("/etc/hostname") ` + define:             "above the first call of host:read",
		define + define:             "already defined",
		define + `undo.call("bak")`: `Did you mean "back"?`,
		define + `undo.call("back", {key = secret("db_password")})`: "got a secret",
		define + `undo.call("back", {url = "http://192.0.2.80"})`:   "url must be a single word",
		define + `undo.call("back", {n = 1/0})`:                     "finite",
		define + `undo.call("back", {}, {renew = 0})`:               "at least 1s",
		define + `undo.drop("back")`:                                "not a result of",
	} {
		kept := &keptUndos{}
		env, _ := world(func(e *lua.Environment) { e.Undos = kept })
		_, err := in(t, env, src)
		require.ErrorContains(t, err, want, src)
		require.Empty(t, kept.all, src)
	}
}

func TestUndoIsKnownByWhatItDoes(t *testing.T) {
	env, _ := world(func(e *lua.Environment) { e.Undos = &keptUndos{} })
	result, err := in(t, env, `local id = undo.run(host("pve1"), "a")
return id == undo.run(host("pve1"), "a"), id == undo.run(host("pve2"), "a"), id == undo.run(host("pve1"), "b")`)
	require.NoError(t, err)
	require.Equal(t, []lua.Value{true, false, false}, result.Values)
}

func TestUndoMayBeAScriptsOwnGlobal(t *testing.T) {
	result, err := in(t, lua.Environment{}, `undo = (undo or 0) + 1 return undo`)
	require.NoError(t, err)
	require.Equal(t, []lua.Value{1.0}, result.Values)
}

func TestUndoRunsOnlyThePreambleAndItsFunction(t *testing.T) {
	const rest = `
function later(word) print(word) end
pcall(function() host("pve1"):write("/etc/hostname", "changed") end)
print("went on")`
	for body, want := range map[string]string{
		`later(v.word)`:                 "",
		`later(v.word) pass("fine")`:    "",
		`later(v.word) fail("stuck")`:   "x.lua: stuck",
		`later(v.word) error("broken")`: "x.lua:1: broken",
	} {
		env, machines := world()
		var printed []string
		call := lua.Call{API: lua.Declare(env), Print: func(line string) { printed = append(printed, line) }}
		script := compile(t, lua.New(nil), "x.lua", `undo.define("back", function(v) `+body+` end)`+rest)
		err := script.Undo(t.Context(), call, "back", map[string]lua.Value{"word": "paid"}, nil)
		if want == "" {
			require.NoError(t, err, body)
		} else {
			require.EqualError(t, err, want)
		}
		require.ErrorContains(t, script.Undo(t.Context(), call, "later", nil, nil), `the script does not define the undo "later"`)
		require.ErrorContains(t, script.Undo(t.Context(), call, "back", map[string]lua.Value{"word": "a; b"}, nil), "single word")
		require.Equal(t, []string{"paid"}, printed)
		require.Equal(t, "pve1\n", machines[0].files["/etc/hostname"])
	}
}

func TestUndoAsksOnlyServersThatTheSiteNames(t *testing.T) {
	var asked atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { asked.Add(1) }))
	defer server.Close()
	call := lua.Call{API: lua.Declare(lua.Environment{HTTP: server.Client()})}
	script := compile(t, lua.New(nil), "x.lua", `undo.define("back", function(v) http.get("http://" .. v.at) end)`)
	values := map[string]lua.Value{"at": strings.TrimPrefix(server.URL, "http://")}

	err := script.Undo(t.Context(), call, "back", values, []string{"http://127.0.0.10"})
	require.ErrorContains(t, err, "servers that are named in the site")
	require.Zero(t, asked.Load())
	require.NoError(t, script.Undo(t.Context(), call, "back", values, []string{server.URL + "/api"}))
	require.EqualValues(t, 1, asked.Load())
}
