package cli

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// onTerminal is what a command prints on a terminal of a width.
func onTerminal(t *testing.T, width int, args ...string) string {
	t.Helper()
	s, out, errs := quietStreams(t)
	s.OutTerminal, s.Width = true, func() int { return width }
	require.Equal(t, exitOK, Main(args, s), errs.String())
	return out.String()
}

func TestTheOverviewFitsAScreenAndNamesEveryCommand(t *testing.T) {
	text := onTerminal(t, 80, "--help")
	require.LessOrEqual(t, strings.Count(text, "\n"), 40, text)
	require.Equal(t, onTerminal(t, 200, "--help"), text, "a line is wider than 80 columns")
	require.Equal(t, text, onTerminal(t, 80, "help"))
	require.Regexp(t, `(?s)\n  init .*\n  plan .*\n  apply .*\n  schedule `, text)
	all := onTerminal(t, 80, "help", "all")
	for _, cmd := range Tree().Commands() {
		require.Regexp(t, `(  |, |  pxrun )`+cmd.Name()+`\b`, text)
		require.Contains(t, all, "\n  "+cmd.Name()+" ")
	}
}

func TestEachModuleTakesOneLineOfAHundredColumns(t *testing.T) {
	require.Equal(t, onTerminal(t, 300, "modules", "-v"), onTerminal(t, 100, "modules", "-v"), "shorten the module's summary")
}

func TestATerminalOnlyNamesTheRareArgumentsOfALongList(t *testing.T) {
	short, full := onTerminal(t, 100, "runbooks", "args", "rolling_upgrade"), onTerminal(t, 100, "runbooks", "args", "rolling_upgrade", "-v")
	require.LessOrEqual(t, strings.Count(short, "\n"), 40, short)
	require.Contains(t, short, "Policy for containers")
	require.Contains(t, short, "tagged, guests")
	require.NotContains(t, short, "Policies by guest tag")
	require.Contains(t, full, "Policies by guest tag")
}
