package lua_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/require"
)

func TestValuesAsStrings(t *testing.T) {
	env, machines := world()
	for expression, want := range map[string]string{
		`1234567.5`: "1234567.5", `0.1 + 0.2`: "0.3", `1/3`: "0.33333333333333", `1e20`: "1e+20", `0.00001`: "1e-05", `2^53`: "9007199254740992",
		`-math.huge`: "-inf", `"a" .. 1234567.5`: "a1234567.5", `table.concat({1234567.5, 1}, ",")`: "1234567.5,1", `string.rep(1234567.5, 1)`: "1234567.5",
		`(("x"):gsub("x", 1234567.5))`: "1234567.5", `("%s %g %.1f"):format(1234567.5, 1/3, 1/0)`: "1234567.5 0.333333 inf",
		`tonumber("1e+3")`: "1000", `tonumber("42\r\n")`: "42", `tonumber("1e3", 16)`: "483", `tonumber("inf")`: "nil",
		`"on " .. hosts()[1] .. "!"`: "on pve1!", `hosts({name = hosts()[2]})[1] == hosts()[2]`: "true", `hosts()[1] == hosts()[2]`: "false",
	} {
		result, err := in(t, env, "return tostring("+expression+")")
		require.NoError(t, err, expression)
		require.Equal(t, []lua.Value{want}, result.Values, expression)
	}
	_, err := in(t, env, `hosts()[1]:run({"echo", 1234567.5, hosts()[2]})`)
	require.NoError(t, err)
	require.Equal(t, []string{"echo", "1234567.5", "pve2"}, machines[0].ran[0].Argv)
	require.Contains(t, lua.Declare(env).Annotations(), "---@param command string|(string|number|host)[]")
}

func TestForeignTimeLayoutsAreRejected(t *testing.T) {
	for src, want := range map[string]string{
		`time.format(0, "snap_%Y%m%d")`: `such as "snap_20060102"`, `time.parse("10:00", "%H:%M")`: `such as "15:04"`, `time.format(0, "YYYY-MM-DD")`: "invalid layout",
	} {
		_, err := in(t, lua.Environment{}, src)
		require.ErrorContains(t, err, want)
	}
}

func TestKnownChangesCountUnlessTrusted(t *testing.T) {
	env, machines := world()
	_, err := in(t, env, `hosts()[1]:run("qm stop 100", {changes = false}) hosts()[1]:run("qm stop 100", {changes = false, trust = true})`)
	require.NoError(t, err)
	require.True(t, machines[0].ran[0].Mutates)
	require.False(t, machines[0].ran[1].Mutates)
}

func TestInterceptedPostsAreNotSent(t *testing.T) {
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		_, _ = io.WriteString(w, "real")
	}))
	defer server.Close()
	env := lua.Environment{HTTP: server.Client(), InterceptPost: func(context.Context, string) error { return nil }}
	result, err := in(t, env, `local url = "`+server.URL+`" return http.post(url, "").body, http.post(url, "", {changes = false}).body, http.get(url).body`)
	require.NoError(t, err)
	require.Equal(t, []lua.Value{"", "real", "real"}, result.Values)
	require.EqualValues(t, 2, requests.Load())
}
