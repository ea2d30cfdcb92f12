package journal

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/stretchr/testify/require"
)

const linesPerCommand = 20_000

// loudLog is the log, with a limit of 256 KiB, of commands that print 1 MB each. All but the last fail.
func loudLog(t *testing.T, commands int) string {
	t.Helper()
	logs := newHostLogs(t.TempDir())
	logs.limit = 256 << 10
	for c := range commands {
		for n := 0; n < linesPerCommand; n += 2 {
			logs.write(event.Event{Host: "a", Body: event.Output{Line: fmt.Sprintf("%d:%048d\n%[1]d:%048[3]d", c, n+1, n+2)}})
		}
		if c < commands-1 {
			logs.write(event.Event{Host: "a", Step: strconv.Itoa(c), Body: event.ChangeDone{Error: "exit 1"}})
		}
	}
	require.NoError(t, logs.close())
	text, err := os.ReadFile(filepath.Join(logs.dir, "a.log"))
	require.NoError(t, err)
	return string(text)
}

func TestALargeHostLogKeepsTheEndOfEachCommand(t *testing.T) {
	text := loudLog(t, 2)
	require.Contains(t, text, fmt.Sprintf("| 0:%048d\n", 1))
	require.Contains(t, text, fmt.Sprintf("| 0:%048d\n00:00:00.000 0: failed: exit 1\n", linesPerCommand))
	require.True(t, strings.HasSuffix(text, fmt.Sprintf("| 1:%048d\n", linesPerCommand)))

	lines := strings.Count(text, "| 0:") + strings.Count(text, "| 1:")
	for _, m := range regexp.MustCompile(`… (\d+) lines were omitted`).FindAllStringSubmatch(text, -1) {
		missing, err := strconv.Atoi(m[1])
		require.NoError(t, err)
		lines += missing
	}
	require.Equal(t, 2*linesPerCommand, lines)
}

func TestAHostLogEndsAtTwiceItsLimit(t *testing.T) {
	text := loudLog(t, 6)
	require.InDelta(t, 512<<10, len(text), 256)
	require.True(t, strings.HasSuffix(text, "the log has reached its size limit\n"))
}
