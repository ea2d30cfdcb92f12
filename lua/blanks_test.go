package lua_test

import (
	"testing"

	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/assert"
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
