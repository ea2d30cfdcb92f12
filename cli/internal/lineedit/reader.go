package lineedit

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"strings"

	"golang.org/x/term"
)

// Reader gives the lines that somebody writes for the prompt.
type Reader interface {
	// Read gives a line without its end; more says that it goes on with the one before. ErrCancelled is a line that was given up,
	// io.EOF the end of them all.
	Read(more bool, complete func(string) (int, []string)) (string, error)
	// Ask gives the answer to a question, in lower case, and keeps it out of the history. Only a terminal answers.
	Ask(question string) (string, error)
}

// ErrCancelled is a line that an interrupt ended before it was sent.
var ErrCancelled = errors.New("the line was cancelled")

// Terminal is where a person types.
type Terminal struct {
	In  io.Reader
	Out io.Writer
	// Raw hands every key over as it is typed, until restore is called.
	Raw func() (restore func() error, err error)
	// Width tells the number of columns; 0 if that is not known.
	Width func() int
}

// Edit reads from a terminal. Lines pass redact before they are added to the history file.
func Edit(tty Terminal, historyFile string, redact func(string) string) (Reader, error) {
	past, err := openHistory(historyFile, redact)
	if err != nil {
		return nil, err
	}
	return &lineEditor{tty: tty, past: past}, nil
}

// Pipe reads from a file or pipe, and shows no prompt.
func Pipe(in io.Reader) Reader { return piped{bufio.NewReader(in)} }

// piped are lines that nobody types.
type piped struct{ from *bufio.Reader }

func (p piped) Read(bool, func(string) (int, []string)) (string, error) {
	line, err := p.from.ReadString('\n')
	if errors.Is(err, io.EOF) && line != "" {
		err = nil
	}
	return strings.TrimRight(line, "\r\n"), err
}

func (piped) Ask(string) (string, error) { return "", io.EOF }

// lineEditor is a prompt with editing, history and completion. The terminal gives every key only while a line is written, so that
// Ctrl-C is an interrupt as long as one runs.
type lineEditor struct {
	tty      Terminal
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

func (e *lineEditor) Read(more bool, complete func(string) (int, []string)) (string, error) {
	prompt := "> "
	if more {
		prompt = ">> "
	}
	return e.line(prompt, e.past, complete)
}

func (e *lineEditor) Ask(question string) (string, error) {
	line, err := e.line(question+" ", nothing{}, nil)
	if err != nil {
		return "", err
	}
	return strings.ToLower(strings.TrimSpace(line)), nil
}

func (e *lineEditor) line(prompt string, past term.History, complete func(string) (int, []string)) (string, error) {
	restore, err := e.tty.Raw()
	if err != nil {
		return "", err
	}
	defer func() { _ = restore() }()
	if e.terminal == nil {
		e.keys = &keys{Reader: e.tty.In, Writer: e.tty.Out}
		e.terminal = term.NewTerminal(e.keys, "")
	}
	if i := strings.LastIndexByte(prompt, '\n'); i >= 0 { // the terminal counts the columns of one line
		_, _ = fmt.Fprint(e.terminal, prompt[:i+1])
		prompt = prompt[i+1:]
	}
	e.terminal.SetPrompt(prompt)
	e.terminal.History = past
	e.terminal.AutoCompleteCallback = e.completing(complete)
	if width := e.tty.Width(); width > 0 {
		_ = e.terminal.SetSize(width, 24) // the height is of no account
	}
	line, err := e.terminal.ReadLine()
	if errors.Is(err, term.ErrPasteIndicator) {
		err = nil
	}
	if errors.Is(err, io.EOF) {
		_, _ = fmt.Fprint(e.tty.Out, "\r\n")
		if e.keys.cut {
			err = ErrCancelled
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
			_, _ = fmt.Fprintln(e.terminal, columns(words, e.tty.Width()))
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
