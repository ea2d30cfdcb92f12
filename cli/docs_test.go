package cli

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestOnlyALongPageInATerminalUsesThePager(t *testing.T) {
	const marking = "sed 's/^/paged /'"
	for name, c := range map[string]struct {
		pager      string
		isTerminal bool
		height     int
		want       string
	}{
		"long page":      {marking, true, 24, "paged # "},
		"short page":     {marking, true, 2000, "# "},
		"unknown height": {marking, true, 0, "# "},
		"pipe":           {marking, false, 24, "# "},
		"missing pager":  {"no-such-pager", true, 24, "# "},
	} {
		t.Run(name, func(t *testing.T) {
			s, out, errs := quietStreams(t, "PAGER="+c.pager, "PATH="+os.Getenv("PATH"))
			s.OutTerminal = c.isTerminal
			s.Height = func() int { return c.height }
			catchesInterrupts := false
			s.Signals = func(chan<- os.Signal) func() {
				catchesInterrupts = true
				return func() {}
			}
			require.Equal(t, exitOK, Main([]string{"docs", "guides/ssh"}, s), errs.String())
			assert.True(t, strings.HasPrefix(out.String(), c.want), out.String())
			assert.Equal(t, 1, strings.Count(out.String(), "## Host keys"))
			assert.Equal(t, c.isTerminal && c.height == 24, catchesInterrupts, "Ctrl-C belongs to the pager")
		})
	}
}
