package lua_test

import (
	"context"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/plan/preview"
	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/require"
)

// plannedHost skips its changes, as the hosts of a preview do.
type plannedHost struct{ *lua.Remote }

func (h plannedHost) Run(ctx context.Context, c lua.Command) (lua.Output, error) {
	if c.Mutates {
		preview.Skip(ctx, preview.Effect{Hosts: []string{h.Name()}})
	}
	return lua.Output{}, nil
}

func previewed(t *testing.T, text string) (lines []int, err error) {
	t.Helper()
	env := lua.Environment{
		Sleep: func(context.Context, time.Duration) error { return nil },
		Task: func(ctx context.Context, module string, _ map[string]lua.Value) (map[string]lua.Value, error) {
			if module != "idle" {
				preview.Skip(ctx, preview.Effect{Hosts: []string{"a"}, MayChangeNothing: module == "forecast"})
			}
			return map[string]lua.Value{"changed": module != "idle"}, nil
		},
	}
	for _, name := range []string{"a", "b"} {
		env.Hosts = append(env.Hosts, plannedHost{&lua.Remote{Info: lua.HostInfo{Name: name}}})
	}
	script, problems := lua.New(nil).Compile("s.lua", []byte(`local a, b = host("a"), host("b") `+text))
	require.Empty(t, problems)
	var tracker preview.Tracker
	_, err = script.Run(tracker.In(t.Context()), lua.Call{API: lua.Declare(env)})
	for _, gap := range tracker.Gaps() {
		require.Equal(t, "s.lua", gap.File)
		lines = append(lines, gap.Line)
	}
	return lines, err
}

func TestAPreviewNamesTheLinesThatUseWhatItCannotKnow(t *testing.T) {
	for name, c := range map[string]struct {
		text  string
		lines []int
	}{
		"results that nothing reads":   {"local r = a:run('x') task('file')", nil},
		"whether a task changes":       {"assert(task('file').changed)", nil},
		"outputs of an idle task":      {"local _ = task('idle').size", nil},
		"each host before its change":  {"for _, h in ipairs(hosts()) do h:query('x') h:run('y') end", []int{1}},
		"a wait that is over":          {"wait(function() return true end)", nil},
		"a caught read":                {"pcall(a.query, a, 'x')", nil},
		"an output":                    {"local r = task('upgrade')\nif r.reboot_required then end", []int{2}},
		"whether a forecast changes":   {"local r = task('forecast')\nassert(r.changed)", []int{2}},
		"an exit status":               {"local r = a:run('x')\nassert(r.exit == 0 and r.stdout == '')", []int{2}},
		"pairs":                        {"local r = a:run('x')\nfor _ in pairs(r) do end", []int{2}},
		"rawget":                       {"local r = a:run('x')\nassert(rawget(r, 'exit') == 0)", []int{2}},
		"encoding":                     {"local r = a:run('x')\nassert(json.encode({r}):find('exit'))", []int{2}},
		"results of parallel":          {"local r = parallel(hosts(), function(h) return h:run('x') end)\nlist.map(r, 'exit')", []int{2}},
		"inside parallel":              {"parallel(hosts(), function(h)\nreturn h:run('x').exit end)", []int{2}},
		"a caught change":              {"\nif not pcall(a.run, a, 'x') then end", []int{2}},
		"a query that changes":         {"\na:query('systemctl stop nginx')", []int{2}},
		"a read after a change":        {"a:run('x')\na:query('y')", []int{2}},
		"the cluster from elsewhere":   {"a:run('x')\nb:query('qm list')", []int{2}},
		"a read after a pause":         {"time.sleep('1m')\na:query('y')", []int{2}},
		"the time that a change takes": {"local t = time.now() a:run('x')\nif time.now() > t then end", nil},
		"a wait":                       {"\nwait(function() return false end)", []int{2}},
		"a long loop":                  {"for i = 1, 500 do\nprint(a:run('x' .. i).exit) end", []int{2}},
		"each line once":               {"for _ = 1, 3 do\nprint(a:run('x').exit)\nprint(b:run('x').exit) end", []int{2, 3}},
	} {
		t.Run(name, func(t *testing.T) {
			lines, err := previewed(t, c.text)
			require.NoError(t, err)
			require.Equal(t, c.lines, lines)
		})
	}
}

func TestAPreviewLeavesALoopThatWaitsForAChange(t *testing.T) {
	for _, text := range []string{
		"repeat until a:run('x').stdout == 'done'",
		"a:run('x') while a:query('y') == '' do end",
		"while true do pcall(time.sleep, '1s') end",
	} {
		lines, err := previewed(t, text)
		require.ErrorIs(t, err, preview.ErrEndless, text)
		require.Equal(t, []int{1}, lines)
	}
}
