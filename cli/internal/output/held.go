package output

import (
	"bytes"
	"io"
	"sync"
)

// maxHeld is how many bytes are held back. More is written after all: a run must neither wait nor lose output.
const maxHeld = 16 << 20

// Held is a stream whose output can be held back, as while a question is open. It is safe for concurrent use.
type Held struct {
	To io.Writer

	mu      sync.Mutex
	waiting *bytes.Buffer // nil unless output is held back
}

func (h *Held) Write(p []byte) (int, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.waiting == nil {
		return h.To.Write(p)
	}
	if h.waiting.Write(p); h.waiting.Len() < maxHeld {
		return len(p), nil
	}
	_, err := h.waiting.WriteTo(h.To)
	return len(p), err
}

// Hold keeps what is written until release is called. Holds must not overlap.
func (h *Held) Hold() (release func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.waiting = &bytes.Buffer{}
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		_, _ = h.waiting.WriteTo(h.To) // the next write fails too, and has somebody to tell
		h.waiting = nil
	}
}

// Bare is the stream below a Held or a stream of Waits, for those who need the file itself, such as a child process.
func Bare(w io.Writer) io.Writer {
	if s, ok := w.(*watchedStream); ok {
		w = s.to
	}
	if h, ok := w.(*Held); ok {
		return h.To
	}
	return w
}
