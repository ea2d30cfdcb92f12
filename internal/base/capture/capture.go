// Package capture collects the output of a local program that may leave a daemon behind, which keeps the pipes open.
//
// exec.Cmd.WaitDelay cannot do this alone: on a busy machine it also expires before the output was read, and then drops the rest.
package capture

import (
	"bytes"
	"crypto/rand"
	"errors"
	"os"
	"os/exec"
)

// Run runs cmd, and returns all that it has printed before its exit, also if it fails. It sets cmd.Stdout and cmd.Stderr.
func Run(cmd *exec.Cmd) (stdout, stderr []byte, err error) {
	out, err := newPipe()
	if err != nil {
		return nil, nil, err
	}
	errs, err := newPipe()
	if err != nil {
		_, _ = out.finish() // Nothing was written.
		return nil, nil, err
	}
	cmd.Stdout, cmd.Stderr = out.w, errs.w
	if err = cmd.Run(); errors.Is(err, exec.ErrWaitDelay) { // It can concern only the input of a program that has succeeded.
		err = nil
	}
	stdout, outErr := out.finish()
	stderr, errsErr := errs.finish()
	return stdout, stderr, errors.Join(err, outErr, errsErr)
}

// pipe is read up to a marker, which finish writes behind the program's output.
type pipe struct {
	r, w   *os.File
	marker []byte
	done   chan struct{} // closed when text and err are set
	text   []byte
	err    error
}

func newPipe() (*pipe, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	p := &pipe{r: r, w: w, marker: []byte(rand.Text()), done: make(chan struct{})}
	go p.read()
	return p, nil
}

func (p *pipe) read() {
	defer close(p.done)
	defer p.r.Close()
	chunk := make([]byte, 32<<10)
	for p.err == nil {
		from := max(0, len(p.text)-len(p.marker))
		var n int
		n, p.err = p.r.Read(chunk)
		p.text = append(p.text, chunk[:n]...)
		if at := bytes.Index(p.text[from:], p.marker); at >= 0 {
			p.text = p.text[:from+at]
			return
		}
	}
}

func (p *pipe) finish() ([]byte, error) {
	defer p.w.Close()
	if _, err := p.w.Write(p.marker); err != nil { // A short write to a pipe is atomic, so a daemon cannot split it.
		_ = p.r.Close() // ends read
	}
	<-p.done
	return p.text, p.err
}
