package lua_test

import (
	"strings"
	"testing"

	"github.com/pxrun/pxrun/lua"
	"github.com/stretchr/testify/require"
)

func printedWithAPI(t *testing.T, src string) string {
	t.Helper()
	env, _ := world()
	var printed strings.Builder
	call := lua.Call{API: lua.Declare(env), Print: func(line string) { printed.WriteString(line + "\n") }}
	_, err := compile(t, lua.New(nil), "x.lua", src).Run(t.Context(), call)
	require.NoError(t, err)
	return printed.String()
}

func TestDatesAgreeWithLua(t *testing.T) {
	t.Setenv("TZ", "UTC")
	const src = `
		for at = -1e9, 4e9, 23456789 do
			print(os.date("%a %A %b %B %c %C %d %D %e %F %g %G %h %H %I %j %k %l %m %M %p %P %r %R %s %S %T %u %U %V %w %W %x %X %y %Y %z %Z %% %q %", at))
			local d = os.date("!*t", at)
			print(d.wday, d.yday, d.isdst, os.time(d), os.difftime(at, 1.5))
		end
		print(os.time({year = "2024", month = 14, day = -3}), (pcall(os.time, {year = 2024})), os.date("%Y", 1e18))`
	require.Equal(t, printedByLua(t, []string{src})[0], printedWithAPI(t, src))
}

func TestOsHasOnlyTheClockAndYieldsToTheScript(t *testing.T) {
	require.Equal(t, "clock date difftime time\n", printedWithAPI(t, `print(table.concat(list.keys(os), " "))`))
	require.Equal(t, "debian\n", printedWithAPI(t, `os = os or "debian" print(os)`))
}

func TestYAMLKeepsTheDigitsOfAGuestID(t *testing.T) {
	require.Equal(t, "ids:\n  - 123456789\n  - 1.5\n\n", printedWithAPI(t, `print(yaml.encode({ids = {123456789, 1.5}}))`))
}
