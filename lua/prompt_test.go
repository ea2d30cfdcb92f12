package lua_test

import (
	"context"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/require"
)

func prompt(t *testing.T) *lua.Prompt {
	t.Helper()
	env, _ := world()
	p, err := lua.New(nil).Prompt(lua.Call{Limits: limits, API: lua.Declare(env), Globals: map[string]lua.Value{"n": 1}})
	require.NoError(t, err)
	return p
}

func TestPromptKeepsItsVariables(t *testing.T) {
	p := prompt(t)
	for _, line := range []struct{ text, want, err string }{
		{"n + 1", "2", ""},
		{"local h = hosts()[1]", "", ""},
		{"h.name, h", "pve1 pve1", ""},
		{"local function twice(x) return 2 * x end", "", ""},
		{"local a, b = twice(2)", "", ""},
		{"a, b", "4 nil", ""},
		{"for i = 1, 3 do local a = i end", "", ""},
		{"a", "4", ""},
		{"for i = 1, 3 do", "", "incomplete input"},
		{"hosts(", "", "incomplete input"},
		{"[[a", "", "incomplete input"},
		{"x = = 2", "", `input:1: syntax error near "="`},
		{"error('no')", "", "input:1: no"},
		{"while true do end", "", "the script exceeded its limit of 5000000 steps"},
		{"a", "4", ""},
		{"pass('fine')", "", ""},
		{"{name = 'x', list = {1, 2}, [7] = true}", `{["7"] = true, list = {1, 2}, name = "x"}`, ""},
		{"secret('db_password')", "•••", ""},
	} {
		result, err := p.Run(t.Context(), line.text)
		if line.err != "" {
			require.ErrorContains(t, err, line.err, line.text)
			continue
		}
		require.NoError(t, err, line.text)
		var shown []string
		for _, v := range result.Values {
			shown = append(shown, lua.Show(v))
		}
		require.Equal(t, line.want, strings.Join(shown, " "), line.text)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := p.Run(ctx, "time.sleep(100)")
	require.ErrorIs(t, err, context.Canceled)
	_, err = p.Run(t.Context(), "a = 1")
	require.NoError(t, err, "an interrupt ends the line, not the session")
}

func TestPromptCompletes(t *testing.T) {
	p := prompt(t)
	_, err := p.Run(t.Context(), "host = hosts()[1] site = {rack = {unit = 1}} text = 'x'")
	require.NoError(t, err)
	for text, want := range map[string]string{
		"ho":                   "0 host hosts",
		"print(json.":          "11 decode encode",
		"host:r":               "5 read run",
		"host.na":              "5 name",
		"local x = site.rack.": "20 unit",
		"hosts()[1]:w":         "11 write",
		"cluster():v":          "10 votes",
		"hosts()[1].addr":      "11 address",
		"text:gs":              "5 gsub",
		"nothing.at.a":         "11",
		"xyz":                  "0",
		"func":                 "0 function",
	} {
		from, words := p.Complete(text)
		require.Equal(t, want, strings.TrimSpace(strings.Join(append([]string{number(from)}, words...), " ")), text)
	}
}

func number(n int) string { return lua.Show(float64(n)) }

func TestLongTablesSpanLines(t *testing.T) {
	long := strings.Repeat("x", 60)
	require.Equal(t, "{\n  a = \""+long+"\",\n  b = {\""+long+"\"},\n  c = {}\n}", lua.Show(map[string]lua.Value{"a": long, "b": list(long), "c": map[string]lua.Value{}}))
}

func TestHelpIsThatOfTheReference(t *testing.T) {
	env, _ := world()
	api := lua.Declare(env)
	require.Contains(t, api.Help("host:run"), "host:run(command, [options]) -> result\nRuns a command on the host")
	require.Contains(t, api.Help("hosts"), "\n    group  a group that the host is in\n")
	require.Empty(t, api.Help("n"))
}
