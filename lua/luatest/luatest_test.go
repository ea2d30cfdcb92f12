package luatest_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/lua"
	"github.com/pxrun/pxrun/lua/luatest"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// bench makes labs that only remember what they are asked for.
type bench struct {
	built []luatest.Options
	asked []string
	slept time.Duration
}

func (b *bench) Build(_ context.Context, o luatest.Options) (luatest.Lab, error) {
	if o.Site == "broken" {
		return nil, errors.New("site.hcl:1: unknown block")
	}
	b.built = append(b.built, o)
	return b, nil
}

func (b *bench) Environment() lua.Environment {
	host := &lua.Remote{Info: lua.HostInfo{Name: "pve1"}}
	return lua.Environment{Hosts: []lua.Host{host}, Now: func() time.Time { return time.Unix(0, 0).Add(b.slept) }, Sleep: func(_ context.Context, d time.Duration) error {
		b.slept += d
		return nil
	}}
}

func (b *bench) Command(_ context.Context, words []string) (luatest.Outcome, error) {
	b.asked = append(b.asked, strings.Join(words, " "))
	return luatest.Outcome{Exit: 6, Output: "refused: lag\n", Changes: []string{"pve1: a"}, Readings: []luatest.Reading{{Gate: "g.lua", Saw: "lag"}}}, nil
}

func (b *bench) Task(_ context.Context, t luatest.Task) (luatest.Outcome, error) {
	b.asked = append(b.asked, fmt.Sprintf("%+v", t))
	return luatest.Outcome{}, nil
}

func (b *bench) AddFault(_ context.Context, f luatest.Fault) (luatest.Planned, error) {
	b.asked = append(b.asked, fmt.Sprintf("%+v", f))
	return struck{}, nil
}

func (b *bench) AddGuest(_ context.Context, guest map[string]lua.Value) error {
	b.asked = append(b.asked, fmt.Sprint(guest))
	return nil
}

func (b *bench) Power(host string, on bool) error {
	b.asked = append(b.asked, fmt.Sprintf("%s %v", host, on))
	return nil
}

type struck struct{}

func (struck) Hits() int    { return 2 }
func (struck) Clear() error { return errors.New("the fault is already cleared") }

func compile(t *testing.T, src string) *lua.Script {
	t.Helper()
	script, problems := lua.New(nil).Compile("x_test.lua", []byte(src))
	require.Empty(t, problems)
	return script
}

// try runs the only test of a file that consists of a body.
func try(t *testing.T, b *bench, body string) error {
	t.Helper()
	return luatest.Run(t.Context(), compile(t, "test('it', function()\n"+body+"\nend)"), 0, luatest.Call{Bench: b, Limits: lua.Limits{Time: time.Minute}})
}

func TestTestsAreFoundWithoutRunningThem(t *testing.T) {
	found, err := luatest.Tests(t.Context(), compile(t, "test('one', function() error('ran') end)\n\ntest('two', function() end)"), lua.Limits{})
	require.NoError(t, err)
	require.Equal(t, []luatest.Test{{Name: "one", Line: 1}, {Name: "two", Line: 3}}, found)
}

func TestWhatIsWrongWithAFileIsToldWithItsPlace(t *testing.T) {
	for src, want := range map[string]string{
		"test('a', function() end) test('a', function() end)": "x_test.lua:1: test: line 1 already declares the test \"a\"",
		"test('', function() end)":                            "x_test.lua:1: test: the test's name must be a single, non-empty line",
		"lab {nodes = 3}":                                     "x_test.lua:1: lab: a lab belongs to one test: build it inside the test's function",
		"test('a')":                                           "x_test.lua:1: test: argument 2 (fn): is missing",
	} {
		_, err := luatest.Tests(t.Context(), compile(t, src), lua.Limits{})
		require.ErrorContains(t, err, want, src)
	}
}

func TestEachTestRunsAlone(t *testing.T) {
	script := compile(t, "n = 0\ntest('one', function() n = n + 1 expect.equal(n, 1) end)\ntest('two', function() n = n + 1 expect.equal(n, 1) end)")
	for i := range 2 {
		require.NoError(t, luatest.Run(t.Context(), script, i, luatest.Call{}))
	}
}

func TestFailuresShowWhatThereWas(t *testing.T) {
	for body, want := range map[string]string{
		`expect.equal(1, 2)`: "x_test.lua:2: expect.equal: the values differ\n  have: 1\n  want: 2",
		`expect.equal({a = {1, "x"}}, {a = {1}}, "votes")`:                       "expect.equal: votes: the values differ\n  have: {\"a\":[1,\"x\"]}\n  want: {\"a\":[1]}",
		`expect.contains("pve1 failed", "pve2")`:                                 `"pve2" is not in "pve1 failed"`,
		`expect.contains({"a", "b"}, "c")`:                                       `"c" is not in ["a","b"]`,
		`expect.contains("text", "")`:                                            "must be a non-empty string",
		`expect.lacks("pve1 failed", "failed")`:                                  `"failed" is in "pve1 failed"`,
		`expect.matches("lag", "^x")`:                                            `^x does not match "lag"`,
		`local r = lab {nodes = 1}:apply("x") expect.contains(r.output, "done")`: `"done" is not in the output of the last run`,
		`assert(false, "as in Lua")`:                                             "as in Lua",
		"\nlocal x = nil + 1":                                                    "x_test.lua:3: ",
		`fail("a reason")`:                                                       "x_test.lua:1: a reason",
		`pass("too early") expect.equal(1, 2)`:                                   `pass("too early") ended the test: use this function only in gates`,
		`test("inner", function() end)`:                                          "test: cannot be nested in another test",
		`lab {nodes = 0}`:                                                        "nodes: 0 must be a whole number, at least 1",
		`lab {nodes = 99}`:                                                       "nodes: 99 exceeds the limit of 32",
		`lab {nodes = 3, site = "x"}`:                                            "nodes\" cannot be combined",
		`lab {node = 3}`:                                                         `unknown field "node". Did you mean "nodes"?`,
		`lab {site = "broken"}`:                                                  "lab: site.hcl:1: unknown block",
		`lab {nodes = 1}:host("pve2")`:                                           `lab:host: the lab has no host "pve2". Did you mean "pve1"?`,
		`lab {nodes = 1}:fault("fail", {where = "pve1"})`:                        `unknown field "where"`,
		`local f = lab {nodes = 1}:fault("fail") expect.equal(f:hits(), 2) f:clear()`:     "fault:clear: the fault is already cleared",
		`local h = hosts() expect.equal(#h, 0) lab {nodes = 1} expect.equal(#hosts(), 0)`: "have: 1",
	} {
		err := try(t, &bench{}, body)
		require.ErrorContains(t, err, want, body)
		_, ok := errors.AsType[*lua.Error](err)
		require.True(t, ok, body)
	}
}

func TestALabIsAskedForWhatTheTestSays(t *testing.T) {
	b := &bench{}
	require.NoError(t, try(t, b, `
		local c = lab {nodes = 3, pve = 8, ceph = true, qdevice = true, guests = {{id = 100, node = "pve1"}}, files = {["datacenter.cfg"] = "x"}, updates = {}}
		local r = c:apply("rolling_upgrade", {args = {soak = "1s", canary = 1, tagged = {db = "leave"}}, words = {"--limit", "pve1"}})
		expect.equal(r.exit, 6)
		expect.contains(r.output, "lag")
		expect.equal(r.changes, {"pve1: a"})
		expect.equal(r.gates, {{gate = "g.lua", host = "", saw = "lag", open = false}})
		c:plan()
		c:run("check.lua", {"a", 1})
		c:pxrun {"status"}
		c:task("gate", {script = "g.lua"}, {hosts = {"pve1"}, plan = true})
		c:fault("fail", {host = "pve1", match = "qm", nth = 2, value = 3, after = "5s"})
		c:power("pve2", false)
		local before = time.now()
		c:advance("10m")
		expect.equal(time.now() - before, 600)
		wait(function() return time.now() - before > 630 end, {timeout = "1m"})`))
	require.Equal(t, []luatest.Options{{
		Nodes: 3, PVE: "8", Ceph: true, QDevice: "arbiter", Guests: []map[string]lua.Value{{"id": 100.0, "node": "pve1"}},
		Files: map[string]string{"datacenter.cfg": "x"}, Env: map[string]string{}, Updates: []string{}, Seed: 1,
	}}, b.built)
	require.Equal(t, []string{
		`apply --auto-approve rolling_upgrade --arg canary=1 --arg soak=1s --arg tagged={"db":"leave"} --limit pve1`,
		"plan --detailed-exitcode", "run --auto-approve check.lua -- a 1", "status",
		"{Module:gate Args:map[script:g.lua] Hosts:[pve1] Plan:true}",
		"{Kind:fail Host:pve1 Value:3 Match:qm Phase: Nth:2 Every:false Chance:0 After:5s Package:}",
		"pve2 false",
	}, b.asked)
}

func TestATestThatRunsAwayIsEnded(t *testing.T) {
	err := luatest.Run(t.Context(), compile(t, "test('it', function() while true do pcall(error) end end)"), 0, luatest.Call{Limits: lua.Limits{Steps: 100_000}})
	limit, ok := errors.AsType[*lua.LimitError](err)
	require.True(t, ok, "%v", err)
	require.Equal(t, "steps", limit.Limit)
}

// The examples of the reference are Lua that uses the functions as they are.
func TestExamplesCompile(t *testing.T) {
	api := luatest.Declare()
	funcs := api.Funcs
	for _, c := range api.Classes {
		funcs = append(funcs, c.Methods...)
	}
	for _, f := range funcs {
		require.NotEmpty(t, f.Doc, f.Name)
		_, problems := lua.New(nil).Compile(f.Name, []byte(f.Example))
		require.Empty(t, problems, f.Name)
	}
}
