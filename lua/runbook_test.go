package lua_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/require"
)

// memory keeps the results of steps.
type memory struct {
	mu   sync.Mutex
	kept map[string]lua.Value
	told []string
}

func (m *memory) Begin(_ context.Context, name string) (lua.Value, bool, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.told = append(m.told, "begin "+name)
	v, over := m.kept[name]
	return v, over, nil
}

func (m *memory) End(_ context.Context, name string, v lua.Value) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if name == "full" {
		return errors.New("the disk is full")
	}
	if m.kept == nil {
		m.kept = map[string]lua.Value{}
	}
	m.kept[name] = v
	m.told = append(m.told, "end "+name)
	return nil
}

func noTask(context.Context, string, map[string]lua.Value) (map[string]lua.Value, error) {
	return map[string]lua.Value{"changed": false}, nil
}

func TestStepsAreDoneOnce(t *testing.T) {
	m := &memory{}
	env, machines := world(func(e *lua.Environment) { e.Steps = m })
	src := `
		local a = step("a", function() hosts()[1]:run("work") return {n = 1, list = {"x"}} end)
		local b = step("b", function() return a.n + 1 end)
		return a.list[1], b, step("nothing", function() end)`
	for range 2 {
		result, err := in(t, env, src)
		require.NoError(t, err)
		require.Equal(t, list("x", 2.0, nil), lua.Value(result.Values))
	}
	require.Len(t, machines[0].ran, 1)
	require.Equal(t, []string{"begin a", "end a", "begin b", "end b", "begin nothing", "end nothing", "begin a", "begin b", "begin nothing"}, m.told)
}

func TestStepsThatFailAreNotOver(t *testing.T) {
	for src, want := range map[string]string{
		`step("a", function() error("no") end)`:                                  "x.lua:1: no",
		`step("a", function() return {password = secret("db_password")} end)`:    `step: the result of "a" cannot be stored in the journal: password: the value contains a secret`,
		`step("a", function() return hosts()[1] end)`:                            `step: the result of "a" cannot be stored in the journal: a host cannot be converted to a string; use host.name`,
		`step("full", function() end)`:                                           "step: the disk is full",
		`step("a/b", function() end)`:                                            `step: argument 1 (name): "a/b" is not a valid name`,
		`step("a", function() local t = {} t.t = t return t end)`:                "tables are nested deeper than 50",
		`step("a", function() step("b", function() fail("closed") end) end) x()`: "",
	} {
		m := &memory{}
		env, _ := world(func(e *lua.Environment) { e.Steps = m })
		_, err := in(t, env, src)
		if want != "" {
			require.ErrorContains(t, err, want, src)
		} else {
			require.NoError(t, err, src)
		}
		require.Empty(t, m.kept, src)
	}
}

func TestHostFunctionsKnowTheirStep(t *testing.T) {
	var mu sync.Mutex
	var seen []string
	env, _ := world(func(e *lua.Environment) {
		e.Steps = &memory{}
		e.Task = func(ctx context.Context, module string, args map[string]lua.Value) (map[string]lua.Value, error) {
			mu.Lock()
			defer mu.Unlock()
			host, ok := lua.HostOf(args["host"])
			if ok {
				module += " " + host.Name()
			}
			seen = append(seen, lua.StepOf(ctx)+": "+module)
			return map[string]lua.Value{"changed": true}, nil
		}
	})
	result, err := in(t, env, `
		task("one")
		step("a", function()
			task("two")
			pcall(step, "b", function() task("three") error("x") end)
			parallel(hosts(), function(h) task("four", {host = h}) end)
		end)
		parallel(hosts(), function(h) step(h.name, function() task("five", {host = h}) end) end)
		return task("six").changed`)
	require.NoError(t, err)
	require.Equal(t, list(true), lua.Value(result.Values))
	slices.Sort(seen)
	require.Equal(t, ": one; : six; a: four db1; a: four pve1; a: four pve2; a: two; b: three; db1: five db1; pve1: five pve1; pve2: five pve2", strings.Join(seen, "; "))
}

func TestOtherScriptsSayThatTheyAreNoRunbooks(t *testing.T) {
	env, _ := world()
	for _, src := range []string{`task("service")`, `step("a", function() end)`} {
		_, err := in(t, env, src)
		require.ErrorContains(t, err, "only available in runbooks: declare runbook")
	}
}
