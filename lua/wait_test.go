package lua_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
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

func TestAResumeAsksIfAnEditAltersTheVariablesOfAWait(t *testing.T) {
	const (
		counts = "wait(function()\n n = n + 1 return h:query('get x') == 'yes' and n >= 3\n end)\n"
		other  = "local k = 0 wait(function()\n k = k + 1 return h:query('get x') == 'yes' and k >= 3\n end)\n"
		plain  = "wait(function()\n return h:query('get z') == 'no'\n end)\n"
		rest   = "\nh:run('note') h:run('need y') return n"
	)
	inStep := func(code string) string { return `step("s", function() ` + code + ` end)` }
	for name, c := range map[string]struct {
		before, after string
		asks          bool
	}{
		"edited in one line":      {threeGoodChecks, strings.Replace(threeGoodChecks, "n == 3", "n >= 1", 1), true},
		"edited in a step":        {inStep(threeGoodChecks), inStep(strings.Replace(threeGoodChecks, "n == 3", "n >= 1", 1)), true},
		"ends earlier":            {counts, strings.Replace(counts, "3", "2", 1), true},
		"ends later":              {counts, strings.Replace(counts, "3", "5", 1), true},
		"removed":                 {counts, "", true},
		"added before":            {counts, plain + counts, true},
		"added with equal calls":  {counts, other + counts, true},
		"removed before":          {plain + counts, counts, true},
		"added with a variable":   {"", counts, true},
		"another edit":            {counts, "local unused = 1\n" + counts, false},
		"another edit in a step":  {inStep(counts), inStep("local unused = 1\n" + counts), false},
		"another timeout":         {counts, strings.Replace(counts, "end)", `end, {timeout = "1h"})`, 1), false},
		"added without variables": {counts, counts + plain, false},
	} {
		for _, choice := range []resume.Choice{resume.ChoiceContinue, resume.ChoiceStartOver} {
			t.Run(name+"/"+string(choice), func(t *testing.T) {
				r := newRecordedRun(t, "x")
				_, err := r.process("local n = 0 " + c.before + rest)
				require.ErrorContains(t, err, "not ready")
				r.flags["y"], r.edited, r.changes = true, true, nil
				values, err := r.process("local n = 0 " + c.after + rest)
				if !c.asks {
					require.NoError(t, err)
					require.Equal(t, []lua.Value{3.0}, values)
					return
				}
				require.ErrorIs(t, err, errDoubt)
				require.Equal(t, resume.WaitEdited, r.items[0].Reason)
				require.Empty(t, r.changes)
				r.choice = choice
				_, err = r.process("local n = 0 " + c.after + rest)
				require.NoError(t, err)
				require.Equal(t, choice == resume.ChoiceStartOver, slices.Contains(r.changes, "note"))
			})
		}
	}
}

func TestAWaitBeforeTheFailedCallNeedsNoQuestion(t *testing.T) {
	r := newRecordedRun(t, "x")
	_, err := r.process(`h:run("note") h:run("need y")`)
	require.Error(t, err)
	r.flags["y"], r.edited = true, true
	_, err = r.process(`h:run("note") local n = 0 ` + threeGoodChecks + ` h:run("need y")`)
	require.NoError(t, err)
}
