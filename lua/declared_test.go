package lua_test

import (
	"testing"

	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/require"
)

const motd = `local path = "/etc/motd"
return {
  name = "motd",
  args = {
    text = { doc = "what it says" },
  },
  apply = function(host, args)
    host:write(path, args.text)
    return host.name, args.text
  end,
  broken = function(host)
    host:run("x", 5)
  end,
  decided = function() fail("no") end,
}`

func TestAFileDeclaresATable(t *testing.T) {
	script := compile(t, lua.New(nil), "motd.lua", motd)
	table, err := script.Declared(t.Context(), lua.Call{})
	require.NoError(t, err)
	require.Equal(t, "motd", table["name"])
	require.IsType(t, &lua.Function{}, table["apply"])

	for src, want := range map[string]string{
		`local x = 1`:    "x.lua: the file must end with return { … }",
		`return 5`:       "x.lua: the file must end with return { … }",
		`return {}, {}`:  "x.lua: the file must end with return { … }",
		"\nreturn x.y":   `x.lua:2: "x" is not defined`,
		`return {"one"}`: "x.lua: the file must end with return { … }",
	} {
		_, err := compile(t, lua.New(nil), "x.lua", src).Declared(t.Context(), lua.Call{})
		require.ErrorContains(t, err, want, src)
	}
}

func TestAFunctionOfATableIsCalled(t *testing.T) {
	env, machines := world()
	script := compile(t, lua.New(nil), "motd.lua", motd)
	call := lua.Call{API: lua.Declare(env)}
	host, args := lua.HostValue(machines[0]), map[string]lua.Value{"text": "hello"}
	result, err := script.Invoke(t.Context(), call, "apply", host, args)
	require.NoError(t, err)
	require.Equal(t, []lua.Value{"pve1", "hello"}, result.Values)
	require.Equal(t, "hello", machines[0].files["/etc/motd"])

	_, err = script.Invoke(t.Context(), call, "broken", host)
	require.ErrorContains(t, err, "motd.lua:12: host:run: argument 2 (options)")
	_, err = script.Invoke(t.Context(), call, "none", host)
	require.ErrorContains(t, err, "motd.lua: the file declares no function none")

	result, err = script.Invoke(t.Context(), call, "decided")
	require.NoError(t, err)
	require.Equal(t, lua.Fail, result.Verdict.Outcome)
}

// What a file declares must be the same each time, so it may not look at hosts or change them before it is asked to.
func TestAFileAsksNoHostWhileItDeclares(t *testing.T) {
	env, machines := world()
	script := compile(t, lua.New(nil), "x.lua", `
		for _, host in ipairs(hosts()) do host:run("reboot") end
		return { f = function() end }`)
	_, err := script.Invoke(t.Context(), lua.Call{API: lua.Declare(env)}, "f")
	require.ErrorContains(t, err, "x.lua:2: host:run: a host can only be used in the functions that the file declares")
	require.Empty(t, machines[0].ran)
}

func TestLinesOfFollowsATableAsFarAsItIsWritten(t *testing.T) {
	for _, c := range []struct {
		names []string
		line  int
	}{
		{nil, 2},
		{[]string{"name"}, 3},
		{[]string{"args", "text"}, 5},
		{[]string{"args", "text", "default"}, 5},
		{[]string{"args", "none"}, 4},
		{[]string{"none", "name"}, 2},
	} {
		require.Equal(t, c.line, lua.LinesOf([]byte(motd))(c.names...), c.names)
	}
	require.Zero(t, lua.LinesOf([]byte("return"))("x"))
	require.Zero(t, lua.LinesOf([]byte("x = = 1"))("x"))
	for name, line := range map[string]int{"name": 2, "x": 4, "plan": 5, "deep": 6, "none": 7} {
		src := "local m = {\n  name = 1,\n}\nm.x = 1\nfunction m.plan() end\nm.deep = {\n} return m"
		require.Equal(t, line, lua.LinesOf([]byte(src))(name), name)
	}
	require.Equal(t, 2, lua.LinesOf([]byte("local m = {}\nm.args = {text = {}}\nreturn m"))("args", "text"))
}
