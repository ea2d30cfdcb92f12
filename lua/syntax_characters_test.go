package lua_test

import (
	"testing"

	"github.com/pxrun/pxrun/lua"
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
