package lua_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/require"
)

func TestAPI(t *testing.T) {
	for src, want := range map[string][]lua.Value{
		`return #hosts(), hosts()[1].name, tostring(hosts()[2])`:                                                                                list(3.0, "pve1", "pve2"),
		`return #hosts({cluster = "lab"}), hosts({group = "databases"})[1].name`:                                                                list(2.0, "db1"),
		`return hosts({tag = "canary"})[1].name, hosts({var = {site = "a", rack = 1}})[1].name, #hosts({var = {site = "c"}})`:                   list("pve1", "pve1", 0.0),
		`return hosts({name = "pve*", var = {site = "b"}})[1].address, #hosts(nil)`:                                                             list("192.0.2.12", 3.0),
		`local h = hosts()[1] return h.cluster, h.tags[1], h.vars.site, #h.groups, h == h`:                                                      list("lab", "canary", "a", 0.0, true),
		`local r = hosts()[1]:run("uptime") return r.stdout, r.stderr, r.exit`:                                                                  list("ok", "", 0.0),
		`return hosts()[1]:read("/etc/hostname"), hosts()[1]:read("/none")`:                                                                     list("pve1\n", nil),
		`local h = hosts()[1] h:write("/a", "text", {mode = "0600"}) return h:read("/a")`:                                                       list("text"),
		`return hosts()[3]:facts().hostname, hosts()[3]:facts().cpus`:                                                                           list("db1", 8.0),
		`local c = cluster() return c.name, tostring(c), c:votes().bearable, c:guests()[1].tags[1], c:ceph(), c:ha(), c:snapshot().votes.total`: list("lab", "lab", 1.0, "postgres", nil, nil, 3.0),
		`return parallel({3, 1, 2}, function(x, i) return x * 10 + i end)`:                                                                      list(list(31.0, 12.0, 23.0)),
		`local n = 0 parallel(hosts(), function(h) local r = h:run("x") n = n + #r.stdout end, {limit = 2}) return n`:                           list(6.0),
		`return parallel({}, print)`:                                                                                                                    list(map[string]lua.Value{}),
		`return #parallel({1, 2}, function() end)`:                                                                                                      list(0.0),
		`return pcall(parallel, {1}, function() error("inside", 0) end)`:                                                                                list(false, "inside"),
		`return (pcall(parallel, {1}, function() parallel({1}, print) end))`:                                                                            list(false),
		`local n = 0 return wait(function() n = n + 1 return n == 3 and "there" end, {every = "1ms"}), n`:                                               list("there", 3.0),
		`return json.decode('{"a": [1, null, "x"], "b": {"c": true}}')`:                                                                                 list(map[string]lua.Value{"a": map[string]lua.Value{"1": 1.0, "3": "x"}, "b": map[string]lua.Value{"c": true}}),
		`return json.encode({b = {1, 2}, a = "<&>", c = {}}), json.encode("x")`:                                                                         list(`{"a":"<&>","b":[1,2],"c":{}}`, `"x"`),
		`return yaml.decode("a: [1, x]\nb:\n  c: true\n")`:                                                                                              list(map[string]lua.Value{"a": list(1.0, "x"), "b": map[string]lua.Value{"c": true}}),
		`return yaml.decode("1: a\nwhen: 2024-05-06\nbig: 1.5\n~: x")`:                                                                                  list(map[string]lua.Value{"1": "a", "when": "2024-05-06T00:00:00Z", "big": 1.5, "~": "x"}),
		`return yaml.decode("a: &a {x: 1, y: 1}\nb: {<<: *a, y: 2}\nc: {y: 3, <<: [{z: 4}, *a]}").b, yaml.decode(""), yaml.decode("- !!str 1\n- 0x10")`: list(map[string]lua.Value{"x": 1.0, "y": 2.0}, nil, list("1", 16.0)),
		`local t = {} for i = 1, 60000 do t[i] = "k" .. i .. ": " .. i end return yaml.decode(table.concat(t, "\n")).k60000`:                            list(60000.0),
		`return yaml.encode({a = {1, "x"}, b = {c = true}})`:                                                                                            list("a:\n  - 1\n  - x\nb:\n  c: true\n"),
		`return yaml.decode(yaml.encode({a = {1, 2}, b = "x: y"}))`:                                                                                     list(map[string]lua.Value{"a": list(1.0, 2.0), "b": "x: y"}),
		`return regex.match("a-12", "(\\w)-(\\d+)"), regex.match("ab", "b"), regex.match("a", "b")`:                                                     list(list("a", "12"), list("b"), nil),
		`return regex.all("a1b2", "[a-z](\\d)"), regex.replace("a1b2", "[a-z](\\d)", "<${1}>")`:                                                         list(list(list("1"), list("2")), "<1><2>"),
		`return time.format(0), time.format(86400, "02 Jan 06"), time.parse("1970-01-02"), time.parse("Nov  2 10:00:00 2027 GMT")`:                      list("1970-01-01T00:00:00Z", "02 Jan 70", 86400.0, 1825149600.0),
		`return time.parse("02.01.1970", "02.01.2006"), time.now() > 1e9`:                                                                               list(86400.0, true),
		`return tostring(secret("db_password")), type(secret("db_password"))`:                                                                           list("•••", "userdata"),
		`log("x") return pcall(log)`:                                                                                                                    list(false, "x.lua:1: log: argument 1 (text): is missing; it must be a string"),
	} {
		env, _ := world()
		result, err := in(t, env, src)
		require.NoError(t, err, src)
		require.Equal(t, want, result.Values, src)
	}
}

func TestWrongArgumentsAreToldPlainly(t *testing.T) {
	env, _ := world()
	for src, want := range map[string]string{
		`hosts("x")`:                `x.lua:1: hosts: argument 1 (filter): must be a table, got a string`,
		`hosts({grup = "x"})`:       `unknown field "grup". Did you mean "group"?`,
		`hosts({group = 1})`:        `argument 1 (filter): group: must be a string, got a number`,
		`hosts({}, 1)`:              `hosts: too many arguments: the function takes (filter), but got 2`,
		`cluster(1)`:                `cluster: expected no arguments, got 1`,
		`hosts({name = "["})`:       `name: "[" is not a valid pattern`,
		`hosts()[1].nmae()`:         `a host has no field or method "nmae". Did you mean "name"?`,
		`hosts()[1].run("x")`:       `call it with a colon, as in host:run(…)`,
		`hosts()[1].name = 1`:       `the fields of a host cannot be set`,
		`hosts()[1]:run({})`:        `argument 1 (command) is empty`,
		`hosts()[1]:run({"a", {}})`: `[2] must be a string, got a table`,
		`hosts()[1]:run({"a", secret("db_password")})`: `[2] is a secret: command arguments are visible to all users of the host; pass the secret as stdin or env`,
		`hosts()[1]:run("a", {env = {X = {}}})`:        `env: X must be a string or a secret, got a table`,
		`hosts()[1]:run("a", {timeout = "soon"})`:      `timeout: "soon" is not a valid duration; use "90s", "5m" or a number of seconds`,
		`hosts()[1]:read("etc")`:                       `"etc" is not an absolute path`,
		`hosts()[1]:write("/a", "b", {mode = "99"})`:   `mode: "99" is not an octal number such as "0644"`,
		`parallel({1}, print, {limit = 0})`:            `parallel: limit: 0 must be between 1 and 64`,
		`parallel({1}, 1)`:                             `argument 2 (fn): must be a function, got a number`,
		`json.decode("{")`:                             `json.decode: unexpected end of JSON input`,
		`yaml.decode("a: [")`:                          `yaml.decode: `,
		`yaml.decode("a: 1\nb: 2\na: 3")`:              `yaml.decode: line 3: duplicate key "a"`,
		`yaml.decode("a: &a [*a]")`:                    `yaml.decode: the value is nested deeper than 100`,
		`yaml.decode("<<: 5")`:                         `yaml.decode: line 1: << can only merge mappings`,
		`regex.match("x", "(")`:                        "regex.match: error parsing regexp: missing closing ): `(`",
		`json.encode({a = print})`:                     `json.encode: a: a function cannot be converted to a string`,
		`json.encode({hosts()[1]})`:                    `json.encode: [1]: a host cannot be converted to a string`,
		`time.parse("tomorrow")`:                       `time.parse: "tomorrow" does not match the layout`,
		`time.format(1e300)`:                           `outside the years`,
		`secret("none")`:                               `secret: there is no secret none`,
		`http.get("http://192.0.2.80/")`:               `http.get: this script may not make requests: set http = true in the script's task`,
		`json.decode(("x"):rep(2000000))`:              `json.decode: the text has 2000000 bytes; the limit is 1 MiB`,
		`local s, t = ("x"):rep(1000), {} for i = 1, 1100 do t[i] = s end json.encode(t)`: `json.encode: the text would be larger than 1 MiB`,
		`local s, t = ("x"):rep(1000), {} for i = 1, 1100 do t[i] = s end yaml.encode(t)`: `yaml.encode: the text would be larger than 1 MiB`,
		`json.encode(("\1"):rep(200000))`:                                                 `json.encode: the text has 1200002 bytes; the limit is 1 MiB`,
		`regex.match("x", "(x{99}){99}")`:                                                 `regex.match: error parsing regexp: invalid repeat count`,
		`regex.match("x", ("()"):rep(200))`:                                               `regex.match: the expression has too many groups or repetitions`,
		`regex.match("x", "(?:abcdefghijkl){999}")`:                                       `regex.match: the expression has too many groups or repetitions`,
		`regex.all(("x"):rep(300000), ".")`:                                               `regex.all: there are more than 262144 matches and groups`,
		`retyr("lag")`:                                                                    `x.lua:1: the function "retyr" is not defined (nil). Did you mean "retry"?`,
		`json.decod("1")`:                                                                 `the function "decod" is not defined (nil). Did you mean "decode"?`,
		`local t = {} t:close()`:                                                          `the function "close" is not defined (nil).`,
		`return #nothing`:                                                                 `attempt to get the length of a nil value`,
		`fail()`:                                                                          `fail: argument 1 (reason): is missing; it must be a string`,
		`wait(function() end, {timeout = 0.001})`:                                         `wait: timed out after 1ms`,
	} {
		_, err := in(t, env, src)
		require.ErrorContains(t, err, want, src)
	}
	env.Cluster, env.Secret = nil, nil
	_, err := in(t, env, `cluster()`)
	require.ErrorContains(t, err, "the run has no cluster")
	_, err = in(t, env, `secret("x")`)
	require.ErrorContains(t, err, "secrets are not available here")
}

func TestVerdictsEndTheScript(t *testing.T) {
	env, _ := world()
	for src, want := range map[string]*lua.Verdict{
		`pass() error("not reached")`:                            {Outcome: lua.Pass},
		`pass("lag 1s")`:                                         {Outcome: lua.Pass, Reading: "lag 1s"},
		`retry("lag 40s", {after = "10s"})`:                      {Outcome: lua.Retry, Reading: "lag 40s", After: 10 * time.Second},
		`pcall(function() fail("no") end) pass()`:                {Outcome: lua.Fail, Reading: "no"},
		`xpcall(function() fail("no") end, print) pass()`:        {Outcome: lua.Fail, Reading: "no"},
		`parallel({1, 2}, function() fail("inside") end) pass()`: {Outcome: lua.Fail, Reading: "inside"},
		`("x"):gsub("x", function() retry("deep") end)`:          {Outcome: lua.Retry, Reading: "deep"},
		`wait(function() pass("waited") end)`:                    {Outcome: lua.Pass, Reading: "waited"},
		`return 1`:                                               nil,
	} {
		result, err := in(t, env, src)
		require.NoError(t, err, src)
		require.Equal(t, want, result.Verdict, src)
	}
}

func TestAParallelThatFailsKeepsTheCauseOfTheErrorThatItRaises(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lost := errors.New("the line is cut")
		env, machines := world()
		machines[0].run = func(context.Context, lua.Command) (lua.Output, error) {
			<-time.After(time.Second) // the other has begun by then
			return lua.Output{}, lost
		}
		machines[1].run = func(context.Context, lua.Command) (lua.Output, error) {
			<-time.After(2 * time.Second)
			return lua.Output{}, errors.New("no route")
		}
		_, err := in(t, env, "parallel(hosts(), function(h) h:run('x') end)")
		require.EqualError(t, err, "x.lua:1: host:run: the line is cut")
		require.ErrorIs(t, err, lost)
	})
}

func TestErrorsOfHostsKeepTheirCause(t *testing.T) {
	lost := errors.New("the line is cut")
	env, machines := world()
	machines[0].run = func(context.Context, lua.Command) (lua.Output, error) {
		return lua.Output{}, fmt.Errorf("pve1: %w", lost)
	}
	machines[1].run = func(context.Context, lua.Command) (lua.Output, error) {
		return lua.Output{Stderr: "first\nno such unit\n", Exit: 4}, nil
	}
	_, err := in(t, env, "local h = hosts()[1]\nh:run('x')")
	require.ErrorIs(t, err, lost)
	require.EqualError(t, err, "x.lua:2: host:run: pve1: the line is cut")
	_, err = in(t, env, "parallel(hosts(), function(h) h:run('x') end)")
	require.ErrorIs(t, err, lost)
	_, err = in(t, env, "pcall(function() hosts()[1]:run('x') end) error('other')")
	require.NotErrorIs(t, err, lost)
	_, err = in(t, env, "hosts()[2]:run('x')")
	require.EqualError(t, err, "x.lua:1: host:run: pve2: exit 4: no such unit")
	result, err := in(t, env, "local r = hosts()[2]:run('x', {check = false}) return r.exit, r.stderr")
	require.NoError(t, err)
	require.Equal(t, list(4.0, "first\nno such unit"), result.Values)
}

func TestCommandsReachTheHostAsTheyWereMeant(t *testing.T) {
	env, machines := world()
	_, err := in(t, env, `
		local h = hosts()[1]
		h:run("a | b", {changes = false, timeout = "5s"})
		h:run({"psql", "-f", "-", 5}, {stdin = secret("db_password"), env = {PGPASSWORD = secret("db_password"), LANG = "C"}})
		h:write("/secret", secret("db_password"))`)
	require.NoError(t, err)
	first, second := machines[0].ran[0], machines[0].ran[1]
	require.Equal(t, lua.Command{Script: "a | b", Check: true, Timeout: 5 * time.Second, Env: map[string]secret.String{}}, first)
	require.Equal(t, []string{"psql", "-f", "-", "5"}, second.Argv)
	require.True(t, second.Mutates, "whoever does not say otherwise changes something")
	require.Equal(t, password, second.Stdin.Reveal())
	require.Equal(t, password, second.Env["PGPASSWORD"].Reveal())
	require.Equal(t, "C", second.Env["LANG"].Reveal())
	require.Equal(t, password, machines[0].files["/secret"])
}

func TestSecretsGoNowhereElse(t *testing.T) {
	for _, use := range []string{
		`json.encode("x" .. s)`, `error(s .. "x")`, `#(s .. s)`, `s .. {}`, `s == secret("db_password")`, `s < s`, `#s`, `s.x`, `s()`, `s + 1`, `-s`, `("%s"):format(s)`, `("%q"):format(s)`,
		`("x"):rep(s)`, `json.encode(s)`, `json.encode({a = {s}})`, `yaml.encode({s})`, `regex.match(s, "x")`, `table.concat({s})`, `string.len(s)`,
		`tonumber(s) + 1`, `log(s)`, `fail(s)`, `hosts()[1]:run(s)`, `hosts()[1]:run({"echo", s})`, `hosts()[1]:read(s)`, `("x"):gsub("x", s)`,
		`("x"):gsub("x", {x = s})`, `("x"):gsub("x", function() return s end)`, `error(s)`, `setmetatable(s, {})`, `rawget(s, "x")`, `next(s)`, `require(s)`,
		`string.format(s)`, `secret(s)`, `hosts({name = s})`,
	} {
		env, _ := world()
		var printed strings.Builder
		script := compile(t, lua.New(nil), "x.lua", `local s = secret("db_password") print(s, tostring(s), {s}) local r = `+use+` print(r) return r`)
		result, err := script.Run(t.Context(), lua.Call{API: lua.Declare(env), Print: func(line string) { printed.WriteString(line) }})
		require.Error(t, err, use)
		require.NotContains(t, fmt.Sprintf("%v %+v %#v %s", err, result, result, printed.String()), password, use)
		require.Contains(t, printed.String(), "•••\t•••")
	}
	env, _ := world()
	result, err := in(t, env, `return secret("db_password"), getmetatable(secret("db_password")), pcall(tostring, secret("db_password"))`)
	require.NoError(t, err)
	require.NotContains(t, fmt.Sprintf("%v %+v %#v", result, result, result), password)
	require.Equal(t, false, result.Values[1])
}

func TestWhatOnlyComputesDoesNotOverlap(t *testing.T) {
	var now, most atomic.Int32
	api := lua.Declare(lua.Environment{})
	for _, f := range api.Funcs {
		computes := strings.HasPrefix(f.Name, "json.") || strings.HasPrefix(f.Name, "yaml.") || strings.HasPrefix(f.Name, "regex.") ||
			strings.HasPrefix(f.Name, "text.") || f.Name == "report.table" || f.Name == "report.csv"
		require.Equal(t, computes, f.Computes, f.Name)
	}
	api.Funcs = append(api.Funcs, lua.Func{Name: "compute", Computes: true, Call: func(context.Context, []lua.Value) ([]lua.Value, error) {
		most.Store(max(most.Load(), now.Add(1)))
		runtime.Gosched()
		now.Add(-1)
		return nil, nil
	}})
	_, err := compile(t, lua.New(nil), "x.lua", `local t = {} for i = 1, 1000 do t[i] = i end parallel(t, function() compute() end, {limit = 64})`).Run(t.Context(), lua.Call{API: api})
	require.NoError(t, err)
	require.EqualValues(t, 1, most.Load())
}

func TestASecretIsJoinedToTextsAndCompared(t *testing.T) {
	env, machines := world()
	result, err := in(t, env, `
		local s, h = secret("db_password"), hosts()[1]
		local line = "password = " .. s .. "\n" .. 1
		h:write("/etc/db", line)
		return tostring(line), line:equals(h:read("/etc/db")), line:equals(s), s:equals(secret("db_password")), s:equals(h:read("/none")), s == "x"`)
	require.NoError(t, err)
	require.Equal(t, "password = "+password+"\n1", machines[0].files["/etc/db"])
	require.Equal(t, list("•••", true, false, true, false, false), result.Values)
	_, err = in(t, env, `local s = secret("db_password") while true do s = s .. s end`)
	require.ErrorContains(t, err, "exceeded its memory limit")
}

func TestHostCallsOfAParallelOverlap(t *testing.T) {
	env, machines := world()
	var together sync.WaitGroup
	together.Add(len(machines))
	for _, m := range machines {
		m.run = func(context.Context, lua.Command) (lua.Output, error) {
			together.Done()
			together.Wait() // every host answers only once all were asked
			return lua.Output{Stdout: m.name}, nil
		}
	}
	result, err := in(t, env, `
		local seen = {}
		local names = parallel(hosts(), function(h)
			local name = h:run("hostname").stdout
			local read = pcall(function() return h:read("/etc/hostname") end)
			seen[#seen + 1] = read
			return name
		end)
		return table.concat(names, " "), #seen`)
	require.NoError(t, err)
	require.Equal(t, list("pve1 pve2 db1", 3.0), result.Values)
}

func TestAParallelBeginsNothingAfterAnError(t *testing.T) {
	env, machines := world()
	machines[0].run = func(context.Context, lua.Command) (lua.Output, error) { return lua.Output{Exit: 1}, nil }
	_, err := in(t, env, `parallel(hosts(), function(h) h:run("x") end, {limit = 1})`)
	require.ErrorContains(t, err, "pve1: exit 1")
	require.Empty(t, machines[1].ran)
}

func TestALimitEndsHostCallsToo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env, machines := world()
		for _, m := range machines {
			m.run = func(ctx context.Context, _ lua.Command) (lua.Output, error) {
				<-ctx.Done()
				return lua.Output{}, context.Cause(ctx)
			}
		}
		for _, src := range []string{
			`hosts()[1]:run("x", {timeout = "1h"})`,
			`while true do pcall(function() hosts()[1]:run("x") end) end`,
			`parallel(hosts(), function(h) h:run("x") end)`,
			`time.sleep("1h")`,
			`wait(function() end, {timeout = "1h"})`,
			`wait(function() pcall(time.sleep, "1h") end, {timeout = "2h"})`,
		} {
			began := time.Now()
			script := compile(t, lua.New(nil), "x.lua", src)
			_, err := script.Run(t.Context(), lua.Call{API: lua.Declare(env), Limits: lua.Limits{Time: 30 * time.Second}})
			reached, ok := errors.AsType[*lua.LimitError](err)
			require.True(t, ok, "%s: %v", src, err)
			require.Equal(t, "time", reached.Limit)
			require.Equal(t, 30*time.Second, time.Since(began), src)
		}
		// A step limit in one function ends the waiting of the others.
		_, err := compile(t, lua.New(nil), "x.lua", `parallel({1, 2, 3}, function(i) if i == 3 then while true do end end hosts()[1]:run("x") end)`).
			Run(t.Context(), lua.Call{API: lua.Declare(env), Limits: lua.Limits{Steps: 100_000}})
		reached, ok := errors.AsType[*lua.LimitError](err)
		require.True(t, ok, "%v", err)
		require.Equal(t, "steps", reached.Limit)
	})
}

func TestWaitsPollOnTheClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		env, _ := world()
		began := time.Now()
		_, err := in(t, env, `local n = 0 wait(function() n = n + 1 return n == 5 end, {every = "1s", timeout = "1m"})`)
		require.NoError(t, err)
		require.Equal(t, 1500*time.Millisecond, time.Since(began), "100, 200, 400 and 800 ms")
		began = time.Now()
		_, err = in(t, env, "local x\nwait(function() end, {timeout = '90s'})")
		require.EqualError(t, err, "x.lua:2: wait: timed out after 1m30s")
		require.Equal(t, 90*time.Second, time.Since(began))
		began = time.Now()
		_, err = in(t, env, `local n = 0 wait(function() n = n + 1 return n == 101 end, {every = 0})`)
		require.NoError(t, err)
		require.Equal(t, time.Second, time.Since(began), "without a pause hosts would be asked thousands of times a second")
	})
}

func TestRequestsGoWhereTheyMay(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/large":
			_, _ = w.Write(make([]byte, 2<<20))
		case "/slow":
			<-r.Context().Done()
		default:
			var body strings.Builder
			_ = r.Write(&body)
			w.Header().Set("X-Seen", r.Header.Get("Authorization"))
			w.WriteHeader(http.StatusTeapot)
			_, _ = fmt.Fprintf(w, "%s %s", r.Method, body.String()[strings.LastIndex(body.String(), "\r\n")+2:])
		}
	}))
	defer server.Close()
	client := server.Client()
	defer client.CloseIdleConnections()
	env, _ := world(func(e *lua.Environment) { e.HTTP = client })
	result, err := in(t, env, `
		local a = http.get("`+server.URL+`/x", {headers = {Authorization = secret("db_password")}})
		local b = http.post("`+server.URL+`/x", "text")
		return a.status, a.body, #a.headers["X-Seen"], b.body`)
	require.NoError(t, err)
	require.Equal(t, list(418.0, "GET ", float64(len(password)), "POST text"), result.Values)
	for src, want := range map[string]string{
		`http.get("` + server.URL + `/large")`:                  "the response is larger than 1 MiB",
		`http.get("` + server.URL + `/slow", {timeout = 0.01})`: "within 10ms",
		`http.get("file:///etc/passwd")`:                        "must start with http",
		`http.get("x")`:                                         "must start with",
		`http.get("` + server.URL + `", {headers = {A = {}}})`:  "headers: A must be a string or a secret, got a table",
	} {
		_, err := in(t, env, src)
		require.ErrorContains(t, err, want, src)
	}
}

func TestSecretsDoNotFollowARequestToAnotherServer(t *testing.T) {
	var seen []string
	elsewhere := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		seen = append(seen, r.Header.Get("X-Token"))
	}))
	defer elsewhere.Close()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		to := map[string]string{"/away": elsewhere.URL, "/near": "/there"}[r.URL.Path]
		if to == "" {
			_, _ = fmt.Fprint(w, len(r.Header.Get("X-Token")))
			return
		}
		http.Redirect(w, r, to, http.StatusTemporaryRedirect)
	}))
	defer server.Close()
	client := server.Client()
	defer client.CloseIdleConnections()
	env, _ := world(func(e *lua.Environment) { e.HTTP = client })
	for _, src := range []string{
		`http.get("` + server.URL + `/away", {headers = {["X-Token"] = secret("db_password")}})`,
		`http.post("` + server.URL + `/away", secret("db_password"))`,
	} {
		_, err := in(t, env, src)
		require.ErrorContains(t, err, "redirects to "+elsewhere.URL+", which would receive the request's secrets", src)
	}
	require.Empty(t, seen)
	result, err := in(t, env, `
		local open = http.get("`+server.URL+`/away", {headers = {["X-Token"] = "no secret"}}).status
		return open, http.get("`+server.URL+`/near", {headers = {["X-Token"] = secret("db_password")}}).body`)
	require.NoError(t, err)
	require.Equal(t, list(200.0, fmt.Sprint(len(password))), result.Values)
}

func TestAliasesOfYAMLDoNotExplode(t *testing.T) {
	env, _ := world()
	var bomb strings.Builder
	bomb.WriteString("a0: &a0 [x, x, x, x, x, x, x, x, x, x]\n")
	for i := range 8 {
		fmt.Fprintf(&bomb, "a%d: &a%d [%s*a%d]\n", i+1, i+1, strings.Repeat(fmt.Sprintf("*a%d, ", i), 9), i)
	}
	env.Hosts[0].(*machine).files["/bomb"] = bomb.String()
	_, err := in(t, env, `yaml.decode(hosts()[1]:read("/bomb"))`)
	require.Error(t, err)
}

// Everything that is declared is documented, and every example runs.
func TestTheDeclarationIsWhole(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	client := server.Client()
	defer client.CloseIdleConnections()
	env, _ := world(func(e *lua.Environment) { e.HTTP, e.Task, e.Steps = client, noTask, &memory{} })
	env.Undos = &keptUndos{}
	env.SaveReport = func(context.Context, string, string) error { return nil }
	env.Notify = func(context.Context, string, string, []string) error { return nil }
	api := lua.Declare(env)
	var check func(where string, p lua.Param)
	check = func(where string, p lua.Param) {
		require.NotEmpty(t, p.Name, where)
		require.NotEmpty(t, p.Type, where+" "+p.Name)
		require.NotEmpty(t, p.Doc, where+" "+p.Name)
		for _, f := range p.Fields {
			check(where+" "+p.Name, f)
		}
	}
	all := append([]lua.Func{}, api.Funcs...)
	for _, c := range api.Classes {
		require.NotEmpty(t, c.Doc)
		for _, f := range c.Fields {
			check(c.Name, f.Param)
		}
		all = append(all, c.Methods...)
	}
	for _, f := range all {
		require.NotEmpty(t, f.Doc, f.Name)
		for _, p := range append(f.Params, f.Returns...) {
			check(f.Name, p)
		}
		require.NotEmpty(t, f.Example, f.Name)
		_, err := in(t, env, strings.ReplaceAll(f.Example, "http://192.0.2.80", server.URL))
		require.NoError(t, err, f.Example)
	}
}

// The target is 5 µs a call.
func BenchmarkHostCall(b *testing.B) {
	env, _ := world()
	api := lua.Declare(env)
	script := compile(b, lua.New(nil), "x.lua", `local h = hosts()[1] for i = 1, 1000 do h:read("/etc/hostname") end`)
	before := busy(b)
	for b.Loop() {
		if _, err := script.Run(b.Context(), lua.Call{API: api}); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(busy(b)-before)/float64(b.N*1000), "cpu-ns/round")
}

func TestAnnotationsDeclareEveryFunctionAndClass(t *testing.T) {
	api := lua.Declare(lua.Environment{})
	source := api.Annotations()
	for _, f := range api.Funcs {
		source += "assert(type(" + f.Name + ") == 'function', '" + f.Name + "')\n"
	}
	for _, c := range api.Classes {
		require.Contains(t, source, "---@class "+c.Name+"\n")
	}
	script, problems := lua.New(nil).Compile("pxrun.d.lua", []byte(source))
	require.Empty(t, problems)
	_, err := script.Run(t.Context(), lua.Call{})
	require.NoError(t, err)
}
