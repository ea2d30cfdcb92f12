package cli

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"

	"golang.org/x/term"
)

// lineReader gives the lines that somebody writes for the prompt.
type lineReader interface {
	// read gives a line without its end; more says that it goes on with the one before. errLineCut is a line that was given up,
	// io.EOF the end of them all.
	read(more bool, complete func(string) (int, []string)) (string, error)
	// ask gives the answer to a question, in small letters.
	ask(question string) (string, error)
}

// errLineCut is a line that an interrupt ended before it was sent.
var errLineCut = errors.New("the line was cancelled")

// lines reads from the terminal, with editing and history, or else what comes from a file or pipe.
func (a *app) lines() (lineReader, error) {
	if !a.InTerminal || a.Raw == nil {
		return piped{bufio.NewReader(a.In)}, nil
	}
	dir, err := a.stateDir()
	if err != nil {
		return nil, err
	}
	past, err := openHistory(filepath.Join(dir, "repl_history"), a.secrets.Redact)
	if err != nil {
		return nil, err
	}
	return &lineEditor{app: a, past: past}, nil
}

// piped are lines that nobody types.
type piped struct{ from *bufio.Reader }

func (p piped) read(bool, func(string) (int, []string)) (string, error) {
	line, err := p.from.ReadString('\n')
	if errors.Is(err, io.EOF) && line != "" {
		err = nil
	}
	return strings.TrimRight(line, "\r\n"), err
}

func (piped) ask(string) (string, error) { return "", errNobody }

// lineEditor is a prompt with editing, history and completion. The terminal gives every key only while a line is written, so that
// Ctrl-C is an interrupt as long as one runs.
type lineEditor struct {
	app      *app
	past     *history
	terminal *term.Terminal
	keys     *keys
}

// keys is what is typed. It notes a Ctrl-C, which the terminal tells like the end of all.
type keys struct {
	io.Reader
	io.Writer
	cut bool
}

func (k *keys) Read(p []byte) (int, error) {
	n, err := k.Reader.Read(p)
	k.cut = k.cut || strings.ContainsRune(string(p[:n]), '\x03')
	return n, err
}

func (e *lineEditor) read(more bool, complete func(string) (int, []string)) (string, error) {
	prompt := "> "
	if more {
		prompt = ">> "
	}
	return e.line(prompt, e.past, complete)
}

func (e *lineEditor) ask(question string) (string, error) {
	line, err := e.line(question+" ", nothing{}, nil)
	if err != nil {
		return "", errNobody
	}
	return strings.ToLower(strings.TrimSpace(line)), nil
}

func (e *lineEditor) line(prompt string, past term.History, complete func(string) (int, []string)) (string, error) {
	restore, err := e.app.Raw()
	if err != nil {
		return "", err
	}
	defer func() { _ = restore() }()
	if e.terminal == nil {
		e.keys = &keys{Reader: e.app.In, Writer: e.app.Out}
		e.terminal = term.NewTerminal(e.keys, "")
	}
	if i := strings.LastIndexByte(prompt, '\n'); i >= 0 { // the terminal counts the columns of one line
		_, _ = fmt.Fprint(e.terminal, prompt[:i+1])
		prompt = prompt[i+1:]
	}
	e.terminal.SetPrompt(prompt)
	e.terminal.History = past
	e.terminal.AutoCompleteCallback = e.completing(complete)
	if width := e.app.Width(); width > 0 {
		_ = e.terminal.SetSize(width, 24) // the height is of no account
	}
	line, err := e.terminal.ReadLine()
	if errors.Is(err, term.ErrPasteIndicator) {
		err = nil
	}
	if errors.Is(err, io.EOF) {
		_, _ = fmt.Fprint(e.app.Out, "\r\n")
		if e.keys.cut {
			err = errLineCut
		}
		e.terminal = nil // what was written of the line is gone with it
	}
	return line, err
}

// completing makes what the terminal asks at each key.
func (e *lineEditor) completing(complete func(string) (int, []string)) func(string, int, rune) (string, int, bool) {
	return func(line string, pos int, key rune) (string, int, bool) {
		if key != '\t' || complete == nil {
			return "", 0, false
		}
		if strings.TrimSpace(line[:pos]) == "" {
			return line[:pos] + "  " + line[pos:], pos + 2, true
		}
		from, words := complete(line[:pos])
		if len(words) == 0 {
			return line, pos, true
		}
		common := commonStart(words)
		if common == line[from:pos] && len(words) > 1 {
			_, _ = fmt.Fprintln(e.terminal, columns(words, e.app.Width()))
		}
		return line[:from] + common + line[pos:], from + len(common), true
	}
}

// commonStart is what all words begin with.
func commonStart(words []string) string {
	start := words[0]
	for _, word := range words[1:] {
		for !strings.HasPrefix(word, start) {
			start = start[:len(start)-1]
		}
	}
	return start
}

// columns writes words side by side.
func columns(words []string, width int) string {
	widest := 0
	for _, word := range words {
		widest = max(widest, len(word)+2)
	}
	perLine := max(max(width, 80)/widest, 1)
	var b strings.Builder
	for i, word := range words {
		if i > 0 && i%perLine == 0 {
			b.WriteByte('\n')
		}
		fmt.Fprintf(&b, "%-*s", widest, word)
	}
	return b.String()
}
