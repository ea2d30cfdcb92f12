package lua_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// asInLua are programs that the interpreter alone gets wrong, and what Lua 5.1 prints for them.
var asInLua = []struct{ src, want string }{
	{`local a, b = 1, 2 a, b = b, a print(a, b)`, "2\t1"},
	{`local a, b = 1, 2 a, b = b, a + b print(a, b)`, "2\t3"},
	{`local a = 1 a = 2, print(a)`, "1"},
	{`print(#{"a", "b", name = tostring(1)})`, "2"},
	{`local t = {1, 2, 3} t[#t] = nil print(table.remove(t), #t)`, "2\t1"},
	{`print("0230" + 0, -"010", "0x10" * "1e1", (pcall(function() return "0b1" + 0 end)))`, "230\t-10\t160\tfalse"},
	{`for i = "1", "010", "9" do print(i) end`, "1\n10"},
}

func TestResultsAreThoseOfLua(t *testing.T) {
	for _, c := range asInLua {
		_, printed, err := run(t, c.src)
		assert.NoError(t, err, c.src)
		assert.Equal(t, c.want, printed, c.src)
	}
}
