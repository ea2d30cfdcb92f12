package lua_test

import (
	"testing"

	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/require"
)

// resumeWithoutReplay resumes a script on another controller, which cannot replay the step with the given body.
func resumeWithoutReplay(t *testing.T, before, body, after string) ([]lua.Value, error) {
	t.Helper()
	src := before + ` step("s", function() local v = h:query("get x"); ` + body + ` end) h:run("die") ` + after
	return killedElsewhere(t, src).process(src)
}

func TestAResumeNeverDropsAnIndirectWriteOfAStep(t *testing.T) {
	const shared = `local t = {name = "a"} local all = {t} local function set(u) u[1] = 1 end `
	for _, tt := range []struct{ before, body string }{
		{body: `for _, u in ipairs(list.filter(all, "name")) do u[1] = 1 end`},
		{body: `list.sort(all, "name")[1][1] = 1`},
		{body: `list.group(all, "name").a[1][1] = 1`},
		{body: `list.map({{at = t}}, "at")[1][1] = 1`},
		{body: `list.map({setmetatable({}, {__index = {at = t}})}, "at")[1][1] = 1`},
		{body: `list.keys({[t] = 1})[1][1] = 1`},
		{body: `for u in pairs(list.group({{at = t}}, "at")) do u[1] = 1 end`},
		{body: `list.map(all, assert)[1][1] = 1`},
		{body: `for u in pairs(rawset({}, t, 1)) do u[1] = 1 end`},
		{body: `local _, u = pairs(t) u[1] = 1`},
		{body: `local _, u = pairs(all) u[1][1] = 1`},
		{body: `local _, u = pairs({})(all) u[1] = 1`},
		{body: `for _, u in pairs({}), all do u[1] = 1 end`},
		{body: `for _ in function(_, u) if not u then return t end u[1] = 1 end do end`},
		{body: `local set = function(u) set(u) end set(t)`},
		{body: `setmetatable({}, {__index = function() return set end}).f(t)`},
		{body: `(setmetatable({}, {__concat = function() return t end}) .. "")[1] = 1`},
		{body: `getmetatable(setmetatable({}, {__metatable = t}))[1] = 1`},
		{before: `local put = table.insert table.insert = nil`, body: `put(t, 1)`},
		{before: `local put = table.insert function table.insert(...) put(...) end`, body: `table.insert(t, 1)`},
		{before: `local each = pairs(all)`, body: `for _, u in each, all do u[1] = 1 end`},
		{before: `function string.note() t[1] = 1 end`, body: `v:note()`},
		{before: `setmetatable(t, {__call = table.insert})`, body: `t(1)`},
		{before: `setmetatable(_G, {__index = function() t[1] = 1 end})`, body: `local _ = unset`},
		{before: `getmetatable(cluster():guests()[1]).__call = function() t[1] = 1 end`, body: `cluster():guests()[1]()`},
	} {
		t.Run(tt.body, func(t *testing.T) {
			values, err := newRecordedRun(t).process(shared + tt.before + ` local v = ""; ` + tt.body + ` return t[1]`)
			require.NoError(t, err)
			require.Equal(t, []lua.Value{1.0}, values, "the body must really modify t")

			_, err = resumeWithoutReplay(t, shared+tt.before, tt.body, "")
			require.ErrorContains(t, err, "may change a variable outside itself")
		})
	}
}

func TestAStepThatOnlyReadsOuterTablesNeedsNoReplay(t *testing.T) {
	for _, body := range []string{
		`local u = list.filter(all, "name") table.insert(u, v)`,
		`local u = list.map({1, 2}, tostring) table.sort(u)`,
		`local u = json.decode(json.encode(all)) u[1].name = v:gsub(".", string.upper)`,
		`local u = {} for word in v:gmatch("%a+") do u[word] = all[1].name end`,
		`for _, g in ipairs(list.sort(cluster():guests(), "id")) do g.note = v end`,
		`local function count(n) return n > 0 and count(n - 1) end count(2)`,
	} {
		_, err := resumeWithoutReplay(t, `local all = {{name = "a"}}`, body, "")
		require.NoError(t, err, body)
	}
}

// The search for outer changes relies on this, because it treats g.host as a value of the step.
func TestAHostCannotBeModified(t *testing.T) {
	_, err := newRecordedRun(t).process(`cluster():guests()[1].host.x = 1`)
	require.ErrorContains(t, err, "cannot be set")
}

func TestASkippedStepStillUpdatesItsGuests(t *testing.T) {
	for body, node := range map[string]string{
		`g:migrate("pve2")`:                                "pve2",
		`pcall(g.migrate, g, "pve2")`:                      "pve2",
		`g:migrate("pve2") g:migrate("pve1")`:              "pve1",
		`parallel({g}, function(u) u:migrate("pve2") end)`: "pve2",
		`cluster():guest(g.id):migrate("pve2")`:            "pve1",
	} {
		values, err := resumeWithoutReplay(t, `local g = cluster():guests()[1]`, body, `return g.node, g.host.name`)
		require.NoError(t, err, body)
		require.Equal(t, []lua.Value{node, node}, values, body)
	}
}
