package lineedit

import (
	"io"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"
)

// typing is a terminal at which these keys are pressed, one at a time.
func typing(t *testing.T, historyFile, keys string) Reader {
	t.Helper()
	r, err := Edit(Terminal{
		In: iotest.OneByteReader(strings.NewReader(keys)), Out: io.Discard, Width: func() int { return 80 },
		Raw: func() (func() error, error) { return func() error { return nil }, nil },
	}, historyFile, strings.NewReplacer("hunter2", "***").Replace)
	require.NoError(t, err)
	return r
}

func TestKeysEditTheLine(t *testing.T) {
	complete := func(string) (int, []string) { return 0, []string{"host", "hosts"} }
	for keys, want := range map[string]struct {
		line string
		err  error
	}{
		"ho\t\r":   {line: "host"},
		"\tx\r":    {line: "  x"},
		"ab\x7f\r": {line: "a"},
		"ab\x03":   {err: ErrCancelled},
		"\x04":     {err: io.EOF},
	} {
		line, err := typing(t, filepath.Join(t.TempDir(), "history"), keys).Read(false, complete)
		require.ErrorIs(t, err, want.err, "%q", keys)
		require.Equal(t, want.line, line, "%q", keys)
	}
}

func TestTheHistoryOutlivesThePromptWithoutSecretsAndAnswers(t *testing.T) {
	file := filepath.Join(t.TempDir(), "state", "history")
	first := typing(t, file, "login('hunter2')\r YES \r")
	_, err := first.Read(false, nil)
	require.NoError(t, err)
	answer, err := first.Ask("Apply?")
	require.NoError(t, err)
	require.Equal(t, "yes", answer)

	recalled, err := typing(t, file, "\x1b[A\r").Read(false, nil)
	require.NoError(t, err)
	require.Equal(t, "login('***')", recalled)
}

func TestAPipeGivesLinesButNoAnswers(t *testing.T) {
	r := Pipe(strings.NewReader("yes\r\nlast"))
	_, err := r.Ask("Apply?")
	require.Error(t, err)
	for _, want := range []string{"yes", "last"} {
		line, err := r.Read(false, nil)
		require.NoError(t, err)
		require.Equal(t, want, line)
	}
	_, err = r.Read(false, nil)
	require.ErrorIs(t, err, io.EOF)
}
