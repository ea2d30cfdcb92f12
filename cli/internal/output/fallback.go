package output

import (
	"errors"
	"io"
	"os"
	"sync/atomic"
	"syscall"

	"github.com/charmbracelet/x/ansi"
)

// Fallback is the standard output of a recorded run. When it cannot be written any more, the rest is appended to a file.
type Fallback struct {
	Out  io.Writer
	Path string
	// Announce says why the output was lost, and where to look.
	Announce func(cause error)
	// Strict reports a write error to the writer as well: a script's output may be its result. A reader that ends is no error.
	Strict bool
	lost   atomic.Bool
}

func readerGone(err error) bool {
	return errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.EIO) || errors.Is(err, syscall.ECONNRESET)
}

// Redirected tells report.Terminal that there is no screen to redraw.
func (o *Fallback) Redirected() bool { return o.lost.Load() }

func (o *Fallback) Write(p []byte) (int, error) {
	var failed error
	if !o.lost.Load() {
		n, err := o.Out.Write(p)
		if err == nil {
			return n, nil
		}
		if !o.lost.Swap(true) {
			o.Announce(err)
		}
		if o.Strict && !readerGone(err) {
			failed = err
		}
	}
	// Opened for each write: the last one comes after the run is closed.
	f, err := os.OpenFile(o.Path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return 0, err
	}
	_, err = f.WriteString(ansi.Strip(string(p)))
	return len(p), errors.Join(failed, err, f.Close())
}
