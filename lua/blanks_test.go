package lua_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestEveryScriptThatCompilesCanBeInspected(t *testing.T) {
	for _, firstLine := range []string{"", "#!/usr/bin/env pxrun", "--[== title", "\f", "\ufeff-- title\r"} {
		src := firstLine + "\nreturn {plan = task('reboot')}"
		uses := compile(t, lua.New(nil), "x.lua", src).Uses()
		if assert.Len(t, uses, 1, "%q", src) {
			assert.Equal(t, "task", uses[0].Name)
		}
		assert.Equal(t, 2, lua.LinesOf([]byte(src))("plan"), "%q", src)
	}
}

// separators may stand between any two tokens.
var separators = []string{" ", "\n", "\r", "\n\r", "\f", "\v", "--[[ ' ]]", "--[=[ ]] \n ]=]", "--[= \"\n", "--[\r", "---[[\n"}

func TestNoSeparatorHidesACall(t *testing.T) {
	const src = `local t = { } t . x , t . y = 1 .. task "a" , # http . post { } t : write ( ) return { - notify ( ) % 2 }`
	for _, separator := range separators {
		var called []string
		for _, use := range compile(t, lua.New(nil), "x.lua", strings.ReplaceAll(src, " ", " "+separator)).Uses() {
			if use.Called {
				called = append(called, use.Name)
			}
		}
		assert.ElementsMatch(t, []string{"task", "http.post", ":write", "notify"}, called, "%q", separator)
	}
}

func TestOnlyCodeDecidesWhetherAFieldHidesAGuestMethod(t *testing.T) {
	for _, src := range []string{
		`local row = {} row.start = 1 return g : start ()`,
		`g . snapshots = g.snapshots or true return g.snapshots --todo:snapshots`,
		`return (pcall(g.start, g)) --g.start=1`,
	} {
		for _, separator := range separators {
			env, _ := world()
			result, err := in(t, env, `local g = cluster():guest(100) `+strings.ReplaceAll(src, " ", separator))
			require.NoError(t, err, "%s with %q", src, separator)
			require.Equal(t, []lua.Value{true}, result.Values, "%s with %q", src, separator)
		}
	}
}
