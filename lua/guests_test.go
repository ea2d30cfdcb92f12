package lua_test

import (
	"context"
	"testing"
	"time"

	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/require"
)

// vm is a guest that exists in memory: its fields.
type vm map[string]lua.Value

func (pve) Guest(fields map[string]lua.Value) lua.Guest { return vm(fields) }

func (pve) API(_ context.Context, _ string, parameters map[string]string) (lua.Value, error) {
	return parameters, nil
}

func (pve) Backups(context.Context, string, string) ([]lua.Value, error) { return []lua.Value{}, nil }

func (g vm) put(field string, v lua.Value) (bool, error) {
	g[field] = v
	return true, nil
}

func (g vm) Fields() map[string]lua.Value                               { return g }
func (g vm) Host() lua.Host                                             { return &machine{name: g["node"].(string)} }
func (vm) Run(context.Context, lua.Command) (lua.Output, error)         { return lua.Output{}, nil }
func (vm) Config(context.Context, bool) (map[string]string, error)      { return nil, nil }
func (vm) Snapshots(context.Context) ([]lua.Value, error)               { return nil, nil }
func (g vm) Start(context.Context) (bool, error)                        { return g.put("status", "running") }
func (vm) Shutdown(context.Context, time.Duration, bool) (bool, error)  { return true, nil }
func (vm) Set(context.Context, map[string]string) (bool, error)         { return true, nil }
func (vm) Snapshot(context.Context, string, string, bool) (bool, error) { return true, nil }
func (vm) DeleteSnapshot(context.Context, string) (bool, error)         { return true, nil }

func (vm) CanSnapshot(context.Context) (bool, error) { return true, nil }

func (vm) Reboot(context.Context, time.Duration, bool, bool) (bool, error) { return true, nil }
func (vm) Rollback(context.Context, string, *bool, bool) (bool, error)     { return true, nil }

func (g vm) Migrate(_ context.Context, node string, _ map[string]lua.Value) (bool, error) {
	return g.put("node", node)
}

func TestGuestsAndHelpers(t *testing.T) {
	for _, tt := range [][2]string{
		{`return #list.keys(g), json.decode(json.encode(g)).id, type(g), g.other`, `{12, 100, "table", nil}`},
		{`g.snapshots = g.snapshots or 0 return g.snapshots`, `{0}`},
		{`local row = {} row.migrate = g:migrate("pve2") return g.node`, `{"pve2"}`},
		{`g.host, g.me = "mine", g g:start() return g.host`, `{"mine"}`},
		{`list.sort({g}, "id")[1]:migrate(host("pve2")) return g.node, g.host == host("pve2")`, `{"pve2", true}`},
		{`return #c:guests({name = "d*", node = host("pve1"), ha = true}), #c:guests({ha = false}), #c:guests({tag = "post"})`, `{1, 0, 0}`},
		{`return c:api("/x", {a = false, b = 4096, c = {"x", "y"}})`, `{{a = "0", b = "4096", c = "x;y"}}`},
		{`text = (text or "") .. "a" local function f() list = list or {} end f() return text, next(list)`, `{"a", nil}`},
		{`return text.split(" a  b"), text.split("a,,b", ","), text.lines("a\r\n\nb")`, `{{"a", "b"}, {"a", "", "b"}, {"a", "", "b"}}`},
		{`return list.sort({10, 9}), list.sum({1, 2}), list.contains(hosts(), host("db1")), list.map({{}, {a = 1}}, "a")`, `{{9, 10}, 3, true, {1}}`},
		{`return list.group({"a", "bb", "c"}, string.len)`, `{{{"a", "c"}, {"bb"}}}`},
		{`return report.table({{"äöü", 1}, {b = "x\ny"}, {nil, false}}, {"a", "b"})`, `{"a    b\näöü  1\n     x y\n     false"}`},
		{`return report.csv({{"x,y", -1}, {"=1+1", g.host}}, {"a", "b"})`, `{"a,b\n\"x,y\",-1\n'=1+1,pve1"}`},
	} {
		env, _ := world()
		result, err := in(t, env, `local c = cluster() local g = c:guest("100") `+tt[0])
		require.NoError(t, err, tt[0])
		require.Equal(t, tt[1], lua.Show(result.Values), tt[0])
	}
}

func TestMistakesWithGuestsAndHelpers(t *testing.T) {
	for _, tt := range [][2]string{
		{`host("pve")`, `no host "pve". Did you mean`},
		{`host = host("pve1")`, "built-in global. Rename your variable or make it local"},
		{`cluster():guest(7)`, `no guest "7"`},
		{`cluster():guests({kind = "lxc"})`, `use "vm" or "ct"`},
		{`cluster():guest(100).start()`, "call it with a colon"},
		{`cluster():guest(100):set({description = secret("db_password")})`, "a secret cannot"},
		{`cluster():guest(100):reboot({allow = {"all"}})`, `unknown value "all"`},
		{`cluster():api("--help")`, "invalid path"},
		{`report.csv({{secret("db_password")}}, {"a"})`, "row 1: a: a secret cannot"},
		{`report.save("a.txt", secret("db_password"))`, "got a secret"},
		{`report.save("a.txt", "")`, "only available in runbooks"},
		{`notify("a")`, "only available in runbooks"},
		{`list.sum({"a"})`, "must be a number"},
	} {
		env, _ := world()
		_, err := in(t, env, tt[0])
		require.ErrorContains(t, err, tt[1], tt[0])
	}
}
