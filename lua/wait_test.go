package lua_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/require"
)

const threeGoodChecks = `wait(function() n = h:query("get x") == "yes" and n + 1 or 0 return n == 3 end)`

func TestAFinishedWaitSetsItsVariablesAgain(t *testing.T) {
	for _, wait := range []string{
		threeGoodChecks,
		`step("s", function() ` + threeGoodChecks + ` end)`,
		`parallel({1}, function() ` + threeGoodChecks + ` end)`,
		`local k = 0 wait(function() n = 0 k = k + 1 ` + threeGoodChecks + ` return k == 2 end)`,
		`wait(function() parallel({1}, function() if h:query("get x") == "yes" then n = n + 1 end end) return n == 3 end)`,
		`wait(function() n = n .. h:query("date") .. time.now() return #n > 90 end)`,
		`wait(function() n = n .. h:query("get y") if #n == 5 then h:run("set y") end return h:query("get y") == "yes" and #n > 9 end)`,
		`local was wait(function() was = was or h:query("get x") n = n .. was return #n > 9 end)`,
		`wait(function() local was, k = nil, 0 wait(function() was = was or h:query("get x") k = k + 1 return k == 3 end) n = n .. was return #n > 9 end)`,
		`wait(function() if n == 0 then ` + threeGoodChecks + ` time.sleep("1s") end n = n + 1 return n == 6 end)`,
		`pcall(wait, function() n = n .. h:query("get x") end, {timeout = "3s"})`,
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRecordedRun(t, "x")
			src := `local n = 0 ` + wait + ` h:run("clear x") n = n .. h:query("get x") h:run("note " .. n) h:run("die") return n`
			_, err := r.process(src)
			require.ErrorIs(t, err, context.Canceled, wait)
			noted := r.changes[len(r.changes)-1]
			r.changes = nil
			values, err := r.process(src)
			require.NoError(t, err, wait)
			require.Equal(t, noted, fmt.Sprint("note ", values[0]), wait)
			require.Equal(t, []string{"die"}, r.changes, wait)
		})
	}
}

func TestAWaitThatIsRetriedStartsAfresh(t *testing.T) {
	const src = `local n = 0
		local ok = pcall(wait, function() n = n + 1 return h:query("get x") == "yes" end)
		h:run("clean up") assert(ok) return n`
	r := newRecordedRun(t)
	_, err := r.process(src)
	require.Error(t, err)
	r.flags["x"] = true
	r.choice = resume.ChoiceContinue
	values, err := r.process(src)
	require.NoError(t, err)
	require.Equal(t, []lua.Value{1.0}, values)
}

func TestAWaitIsRetriedIfTheScriptHasRejectedItsVariables(t *testing.T) {
	const src = `local seen = "" wait(function() seen = seen .. h:query("get x") return #seen > 5 end)
		h:run("clean up") assert(not seen:find("no")) return seen`
	r := newRecordedRun(t)
	_, err := r.process(src)
	require.Error(t, err)
	r.flags["x"] = true
	r.choice = resume.ChoiceContinue
	values, err := r.process(src)
	require.NoError(t, err)
	require.Equal(t, []lua.Value{"yesyes"}, values)
}

func TestAWaitAfterRepeatedWorkMakesAllItsChecksAgain(t *testing.T) {
	const rest = ` local dates = {} wait(function() table.insert(dates, h:query("date")) return #dates == 3 end)
		h:run("note") h:run("need x") return dates[3] - dates[1] < 60`
	r := newRecordedRun(t)
	_, err := r.process(`h:run("set a")` + rest)
	require.Error(t, err)
	r.flags["x"] = true
	r.edited = true
	r.choice = resume.ChoiceStartOver
	values, err := r.process(`h:run("set b")` + rest)
	require.NoError(t, err)
	require.Equal(t, []lua.Value{true}, values)
}

func TestAResumeChecksAReadThatOnlyAnEarlyAttemptHasMade(t *testing.T) {
	const src = `local ready, n = false, 0
		wait(function() ready = ready or h:query("get x") == "yes" n = n + 1 return ready and n >= 3 end, {timeout = "3s"})
		h:run("note") h:run("need y")`
	synctest.Test(t, func(t *testing.T) {
		r := newRecordedRun(t, "x")
		_, err := r.process(src)
		require.Error(t, err)
		r.flags["x"] = false
		r.flags["y"] = true
		r.changes = nil
		_, err = r.process(src)
		require.Error(t, err)
		require.Empty(t, r.changes)
	})
}

func TestALongWaitWithEqualResultsHasASmallRecord(t *testing.T) {
	r := newRecordedRun(t)
	values := r.resumed(`local n = 0 wait(function() n = n + 1 return h:query("get x") == "no" and n == 600 end, {timeout = "1h"})
		h:run("set x") h:run("die") return n`)
	require.Equal(t, []lua.Value{600.0}, values)
	require.Less(t, len(fmt.Sprint(r.journal, r.files)), 5000)
}
