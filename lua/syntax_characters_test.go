package lua_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestASyntaxErrorNamesTheCharacter(t *testing.T) {
	for name, c := range map[string]struct {
		src, want    string
		line, column int
	}{
		"no-break space":       {"local\u00a0a = 1", "a no-break space (U+00A0)", 1, 6},
		"after a string":       {"print('é')\u200b", "a zero-width space (U+200B)", 1, 11},
		"saved on Windows":     {"\ufeff-- –\r\n  a = 2 – 1\r\n", "a typographic dash (U+2013)", 2, 9},
		"opening quote":        {"print(“x”)", "a typographic quote (U+201C)", 1, 7},
		"closing quote":        {"a = 1\nprint(\"x”)\nb = 2\n", "a typographic quote (U+201D)", 2, 1},
		"quote in last line":   {"a = 1\nprint(\"x”)", "a typographic quote (U+201D)", 2, 1},
		"any other character":  {"größe = 1", "'ö' (U+00F6)", 1, 3},
		"an error of its own":  {"a = '–' ?", `Invalid token near "?"`, 1, 9},
		"a string without end": {"a = 'x", "unterminated string", 1, 1},
	} {
		t.Run(name, func(t *testing.T) {
			_, problems := lua.New(nil).Compile("x.lua", []byte(c.src))
			require.Len(t, problems, 1)
			require.Contains(t, problems[0].Detail, c.want)
			require.Equal(t, c.line, problems[0].Subject.Start.Line)
			require.Equal(t, c.column, problems[0].Subject.Start.Column)
		})
	}
}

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
