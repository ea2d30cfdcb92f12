package scripts_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/scripts"
	"github.com/stretchr/testify/require"
	"github.com/zclconf/go-cty/cty"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestModulesAreDeclaredInFull(t *testing.T) { testkit.CheckModules(t, scripts.All()) }

// ask plans a gate of a script for the host pve1.
func ask(t *testing.T, target module.Target, src, more string) ([]module.Change, error) {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, os.MkdirAll(filepath.Join(dir, "lua"), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "lua", "shared.lua"), []byte(`return {word = "shared"}`), 0o600))
	path := filepath.Join(dir, "gates", "g.lua")
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(t, os.WriteFile(path, []byte(src), 0o600))
	gate := labkit.Only(t, scripts.All(), "gate")
	return gate.Plan(t.Context(), target, testkit.Args(t, gate, `script = "`+path+`"`+"\n"+more))
}

// target is a host pve1 that answers uptime, in a plan.
func target(t *testing.T) *testkit.Target {
	t.Helper()
	target := testkit.NewTarget(t, "pve1", testkit.NewConn(t, "pve1").OnOutput("uptime", "up 3 days\n"))
	target.Whole.Hosts[0].Vars = map[string]cty.Value{"tags": cty.TupleVal([]cty.Value{cty.StringVal("canary")}), "site": cty.StringVal("a")}
	return target
}

func TestAGateThatSaysPassIsOpen(t *testing.T) {
	pve1 := target(t)
	changes, err := ask(t, pve1, `
		assert(self.name == "pve1" and self.vars.site == "a" and hosts({tag = "canary"})[1] ~= nil)
		assert(require("shared").word == "shared" and args.lag == "3")
		print("looked")
		pass(self:run("uptime", {changes = false}).stdout)`, `args = { lag = "3" }`)
	require.NoError(t, err)
	require.Empty(t, changes)
	require.Equal(t, []string{"pve1: looked"}, pve1.Logs())
	reading := pve1.Records()[0].(module.Reading)
	require.Positive(t, reading.Took)
	reading.Took = 0
	require.Equal(t, module.Reading{Gate: "g.lua", Saw: "up 3 days", Want: "pass", OK: true}, reading)
}

func TestASecretOfTheTaskReachesTheHostAndNothingElse(t *testing.T) {
	conn := testkit.NewConn(t, "pve1").OnOutput("psql", "ok\n")
	pve1 := testkit.NewTarget(t, "pve1", conn)
	_, err := ask(t, pve1, `
		local token = secret("token")
		print(token)
		self:run({"psql"}, {changes = false, stdin = token, env = {TOKEN = token}})
		fail(tostring(token))`, `secrets = { token = secret.token }`)
	require.ErrorContains(t, err, "saw: •••\n  wanted: the gate passes\n")
	require.Equal(t, "s3cret-token", string(conn.Calls()[0].Stdin))
	require.Equal(t, "s3cret-token", conn.Calls()[0].Env["TOKEN"])
	require.NotContains(t, fmt.Sprintf("%v %v %+v", err, pve1.Logs(), pve1.Records()), "s3cret")
}

func TestEverythingElseClosesAGate(t *testing.T) {
	for src, want := range map[string]string{
		`fail("5 is too much")`: "saw: 5 is too much\n  wanted: the gate passes\n",
		`print("hm")`:           "saw: the script ended without calling pass(), retry() or fail()",
		`return true`:           "saw: the script ended without calling pass(), retry() or fail()",
		"\nerror('broken')":     "g.lua:2: broken",
		`local s = "x" while true do s = s .. s end`: "g.lua:1: the script exceeded its memory limit of 128 MiB",
		`self:run("reboot")`:                         "reboot may change the host, and this script is read-only",
		`self:write("/x", "y")`:                      "is read-only and cannot write /x",
		`pass(secret("none"))`:                       `the task does not pass the secret "none" to the script`,
		`http.get("http://x")`:                       "this script may not make requests: set http = true in the script's task",
		`cluster()`:                                  "the run has no cluster",
		`require("none")`:                            "none.lua does not exist",
	} {
		pve1 := target(t)
		changes, err := ask(t, pve1, src, "")
		require.ErrorContains(t, err, "pve1: refused: the gate g.lua", src)
		require.ErrorContains(t, err, want, src)
		require.Empty(t, changes)
		require.False(t, pve1.Records()[0].(module.Reading).OK)
	}
	_, err := ask(t, target(t), "x = = 1", "")
	require.ErrorContains(t, err, "g.lua:1")
}

// A script asks servers only where its task allows it.
func TestAGateAsksAServer(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "lag %s", r.Header.Get("Authorization"))
	}))
	defer server.Close()
	pve1 := target(t)
	changes, err := ask(t, pve1, `
		local a = http.get("`+server.URL+`", {headers = {Authorization = secret("token")}})
		pass(a.status .. " " .. #a.body)`, "http = true\nsecrets = { token = secret.token }")
	require.NoError(t, err)
	require.Empty(t, changes)
	require.Equal(t, fmt.Sprintf("200 %d", len("lag s3cret-token")), pve1.Records()[0].(module.Reading).Saw)
}

func TestARunAsksAgainUntilTheTimeIsOver(t *testing.T) {
	pve1 := target(t)
	pve1.RunID = "run"
	_, err := ask(t, pve1, `retry("not yet")`, `within = "10s"`)
	require.ErrorContains(t, err, "saw: not yet\n  wanted: the gate passes within")
	require.InDelta(t, 10, pve1.Elapsed().Seconds(), 5, "1, 2, 4 and the rest")
	require.Contains(t, pve1.Logs(), "pve1: g.lua: not yet; retrying in 1s")

	pve1 = target(t)
	pve1.RunID = "run"
	_, err = ask(t, pve1, `retry("not yet", {after = "7s"})`, `within = "5s"`)
	require.Error(t, err)
	require.LessOrEqual(t, pve1.Elapsed(), 5*time.Second, "a pause is no longer than the time that is left")

	pve1 = target(t)
	pve1.RunID = "run"
	_, err = ask(t, pve1, `fail("never")`, "")
	require.ErrorContains(t, err, "never")
	require.Zero(t, pve1.Elapsed(), "fail is not asked again")
}

// In a lab the run's clock is faster than time: what a script waits for is over when that clock says so.
func TestAScriptWaitsOnTheClockOfTheRun(t *testing.T) {
	pve1 := target(t)
	_, err := ask(t, pve1, `
		local before = time.now()
		time.sleep("1h")
		local slept = time.now() - before
		if slept < 3600 or slept > 3700 then fail("slept " .. slept) end
		wait(function() return false end, {timeout = "2h", every = "5m"})`, "")
	require.ErrorContains(t, err, "wait: timed out after 2h")
}

func TestAPlanTellsOfAGateThatIsClosedForNow(t *testing.T) {
	pve1 := target(t)
	changes, err := ask(t, pve1, `retry("not yet")`, "")
	require.NoError(t, err)
	require.Len(t, changes, 1, "the run is to wait for it")
	require.Equal(t, "the gate does not pass yet", changes[0].Predicted)
	require.Equal(t, []string{"pve1: the gate g.lua does not pass yet: not yet; the run will wait for up to 5m"}, pve1.Warnings())
	require.ErrorContains(t, changes[0].Apply(t.Context(), pve1), "saw: not yet\n  wanted: the gate passes within")
}

func TestAPlanLeavesAGateOpenThatLooksAtWhatWillChange(t *testing.T) {
	pve1 := target(t)
	pve1.Earlier = []module.Planned{
		traits.Planned("service", forecast.Services|forecast.Mounts|forecast.Devices, module.Change{}),
	}
	changes, err := ask(t, pve1, `fail("not asked")`, "")
	require.NoError(t, err)
	require.Len(t, changes, 1)
	require.NotEmpty(t, changes[0].Predicted)
	require.True(t, changes[0].Imperative)
}

// What the cluster tells is what the reference says that it tells.
func TestClusterTellsWhatIsDeclared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := labkit.New(t, 3, nil)
		l.Form()
		l.Must("pve1", "qm create 900 && vzdump 900 --storage local")
		declared := map[string][]lua.Param{}
		for _, class := range lua.Declare(lua.Environment{}).Classes {
			for _, m := range class.Methods {
				if class.Name == "cluster" {
					declared[m.Name] = m.Returns[0].Fields
				}
			}
		}
		require.Len(t, declared, 8)
		script := `local c, wrong = cluster(), {}
		local function check(where, have, fields)
			for name, kind in pairs(fields) do
				if type(have[name]) ~= kind then wrong[#wrong + 1] = where .. "." .. name .. ": " .. type(have[name]) end
			end
			for name in pairs(have) do if not fields[name] then wrong[#wrong + 1] = where .. "." .. name .. " is not declared" end end
		end
		local s = c:snapshot()
		check("votes", c:votes(), ` + kinds(declared["votes"]) + `)
		check("node", s.nodes[1], ` + kinds(declared["snapshot"][1].Fields) + `)
		check("backups", c:backups("pve1", "local")[1], ` + kinds(declared["backups"]) + `)
		if c:ceph() then check("ceph", c:ceph(), ` + kinds(declared["ceph"]) + `) end
		if c:ha() then check("ha", c:ha(), ` + kinds(declared["ha"]) + `) end
		if not (s.votes.quorate and s.votes.bearable == 1 and #s.nodes == 3 and #c:guests() == 1) then fail("the numbers are wrong: " .. json.encode(s.votes)) end
		if #wrong > 0 then fail(table.concat(wrong, ", ")) end
		pass("as declared")`
		_, err := ask(t, l, script, "")
		require.NoError(t, err)
	})
}

// kinds writes fields as a table of Lua: their names and what type() says of them.
func kinds(fields []lua.Param) string {
	text := "{"
	for _, f := range fields {
		kind := f.Type
		if kind != "string" && kind != "number" && kind != "boolean" {
			kind = "table"
		}
		text += f.Name + ` = "` + kind + `", `
	}
	return text + "}"
}
