package secret

import (
	"bytes"
	"io"
)

// Writer redacts a stream line by line. Close writes an unfinished last line and leaves w open.
func (r *Redactor) Writer(w io.Writer) io.WriteCloser { return &writer{redactor: r, to: w} }

type writer struct {
	redactor *Redactor
	to       io.Writer
	held     bytes.Buffer
}

func (w *writer) Write(p []byte) (int, error) {
	complete := bytes.LastIndexByte(p, '\n') + 1
	if complete > 0 {
		w.held.Write(p[:complete])
		if err := w.Close(); err != nil {
			return 0, err
		}
	}
	w.held.Write(p[complete:])
	return len(p), nil
}

func (w *writer) Close() error {
	if w.held.Len() == 0 {
		return nil
	}
	defer w.held.Reset()
	_, err := io.WriteString(w.to, w.redactor.Redact(w.held.String()))
	return err
}
