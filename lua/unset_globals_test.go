package lua_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/require"
)

func TestUnsetGlobals(t *testing.T) {
	dir := t.TempDir()
	for name, src := range map[string]string{
		"sets.lua": "limit = 3", "nested.lua": "require 'sets' require 'nested'", "reads.lua": "\nreturn function() return setting end",
	} {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(src), 0o600))
	}
	for src, want := range map[string]string{
		"if not chekcing then end":                               `x.lua:1:8 The global "chekcing" is never assigned, so it is nil. Did you mean "checking"?`,
		"local keep = 1\nreturn function() return kepe end":      `x.lua:2:26 The global "kepe" is never assigned, so it is nil. Did you mean "keep"?`,
		"\xef\xbb\xbf\r\nprint(maybe)\r\nprint(maybe)":           `x.lua:2:7 The global "maybe" is never assigned, so it is nil. If that is intended, write _G.maybe.`,
		"do local n = 1 end return n":                            "The local variable with this name is not visible here",
		"local function a() b() end local function b() end":      "The local variable with this name is not visible here",
		"local f = function(n)\n return f(n)\nend":               "write local function f.",
		"f()\nlocal f = function() end":                          "The local variable with this name is not visible here",
		"return os.time(), io.read()":                            "Use host:read()",
		"return self.name":                                       "It is defined only in gates, hooks",
		"function M.f() end":                                     `"M"`,
		"require('reads')":                                       `reads.lua:2:26 The global "setting" is never assigned`,
		"x = x + 1":                                              `x.lua:1:1 The global "x" is never assigned, so it is nil. The variable is read before it is assigned`,
		"local function f()\n sum =\n 1 + 2 * -sum\nend":         `"sum"`,
		"text = text .. 'a'":                                     `"text"`,
		"local a a, seen = 1, tostring(#seen)":                   `"seen"`,
		"name = name:lower()":                                    `"name"`,
		"local count = 0 cuont = cuont + 1":                      `Did you mean "count"?`,
		"x = 0 x = x + 1":                                        "",
		"function f() x = x + 1 end\nx = 0":                      "",
		"require('sets') limit = limit + 1":                      "",
		"x = x and x + 1 or 1 y = tostring(y)":                   "",
		"do local x = 0 x = x + 1 end\nx = 1 return x":           "",
		"return limit":                                           `"limit"`,
		"_G.a = 1 return _G.b, rawget(_G, 'c'), other":           `"other"`,
		"for k, v in pairs({}) do _G[k] = v end return chekcing": `"chekcing"`,
		"return checking, json, hosts, string, _G.maybe":         "",
		"count = (count or 0) + 1 function f() end return f":     "",
		"require('nested') return limit":                         "",
		"pcall(require, 'sets') return limit":                    "",
		"setting = 1 require('reads')":                           "",
		"_G.a1 = 1 _G['b1'] = 2 rawset(_G, 'c1', 3) function _G.d1() end return a1, b1, c1, d1": "",
		"for k, v in pairs({hots = 1}) do _G[k] = v end return hots, anything":                  "",
		"local G = _G G.anything = 1 return anything":                                           "",
		"setmetatable(_G, {__index = {}}) return anything":                                      "",
		"require('se' .. 'ts') return anything":                                                 "",
		"local t = {} function t:m() return self end":                                           "",
	} {
		found := compile(t, lua.New(lua.Folder(dir)), "x.lua", src).UnsetGlobals(lua.Declare(lua.Environment{}), "checking")
		if want == "" {
			require.Empty(t, found, src)
			continue
		}
		require.Len(t, found, 1, src)
		require.False(t, found.HasErrors(), src)
		at := found[0].Subject
		require.Contains(t, fmt.Sprintf("%s:%d:%d %s", at.Filename, at.Start.Line, at.Start.Column, found[0].Detail), want, src)
	}
}

func runWithAPI(t *testing.T, src string) (lua.Result, error) {
	t.Helper()
	return compile(t, lua.New(nil), "x.lua", src).Run(t.Context(), lua.Call{Limits: limits, API: lua.Declare(lua.Environment{})})
}

func TestHintsNameFunctionsThatExist(t *testing.T) {
	for src, want := range map[string]string{
		`json.parse("{}")`:       "is not defined (nil). The functions in json are decode, encode. Did you mean time.parse?",
		`json.decod("{}")`:       `is not defined (nil). Did you mean "decode"?`,
		`encode({})`:             "is not defined (nil). Did you mean json.encode or yaml.encode?",
		`local t = {} t.print()`: "is not defined (nil). Did you mean the global function print?",
	} {
		_, err := runWithAPI(t, src)
		require.ErrorContains(t, err, want, src)
	}
}

func TestEmptyListsAreEncodedAsLists(t *testing.T) {
	for src, want := range map[string]string{
		`return json.encode(hosts())`:                                          `[]`,
		`return json.encode(json.decode('{"a":[],"b":{},"c":[[]]}'))`:          `{"a":[],"b":{},"c":[[]]}`,
		`return json.encode(list.filter({1}, function() return false end))`:    `[]`,
		`local t = {1} table.remove(t) return json.encode(t)`:                  `[]`,
		`local t = hosts() t.a = 1 return json.encode(t)`:                      `{"a":1}`,
		`return yaml.encode({a = yaml.decode("[]")})`:                          "a: []\n",
		`return json.encode({})`:                                               `{}`,
		`return json.encode(wait(function() return 1 end, json.decode("[]")))`: `1`,
	} {
		result, err := runWithAPI(t, src)
		require.NoError(t, err, src)
		require.Equal(t, list(want), result.Values, src)
	}
}
