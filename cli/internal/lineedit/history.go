package lineedit

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/google/renameio/v2"
	"golang.org/x/term"
)

// historyLength is how many lines of the prompt are remembered.
const historyLength = 1000

// history are the lines that were written at prompts, the newest last, in a file that only its owner reads.
type history struct {
	path   string
	redact func(string) string
	lines  []string
}

var _ term.History = (*history)(nil)

// openHistory reads the file, and shortens it when it has grown long.
func openHistory(path string, redact func(string) string) (*history, error) {
	h := &history{path: path, redact: redact}
	text, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	h.lines = strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' })
	if len(h.lines) > 2*historyLength {
		h.lines = slices.Clone(h.lines[len(h.lines)-historyLength:])
		return h, renameio.WriteFile(path, []byte(strings.Join(h.lines, "\n")+"\n"), 0o600)
	}
	return h, nil
}

// Add remembers a line. One that cannot be written down is remembered as long as the prompt lasts.
func (h *history) Add(line string) {
	line = h.redact(line)
	if strings.TrimSpace(line) == "" || len(h.lines) > 0 && h.lines[len(h.lines)-1] == line {
		return
	}
	h.lines = append(h.lines, line)
	if os.MkdirAll(filepath.Dir(h.path), 0o700) != nil {
		return
	}
	f, err := os.OpenFile(h.path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return
	}
	_, _ = f.WriteString(line + "\n")
	_ = f.Close()
}

// Len is how many there are.
func (h *history) Len() int { return len(h.lines) }

// At counts from the newest.
func (h *history) At(i int) string { return h.lines[len(h.lines)-1-i] }

// nothing is the history of answers.
type nothing struct{}

func (nothing) Add(string)    {}
func (nothing) Len() int      { return 0 }
func (nothing) At(int) string { return "" }
