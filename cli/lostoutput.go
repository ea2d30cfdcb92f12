package cli

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"

	"github.com/charmbracelet/x/ansi"
	"github.com/pxrun/pxrun/internal/journal"
)

// fallbackOutput is the standard output of a recorded run. When it cannot be written any more, the rest is appended to a file.
type fallbackOutput struct {
	out  io.Writer
	path string
	// announce says why the output was lost, and where to look.
	announce func(cause error)
	// strict reports a write error to the writer as well: a script's output may be its result. A reader that ends is no error.
	strict bool
	lost   atomic.Bool
}

// outputLog is the file of a fallbackOutput in the run's folder.
const outputLog = "output.log"

// surviveLostOutput keeps a run going when nobody reads its output any more.
func (a *app) surviveLostOutput(run *journal.Run) {
	if a.SurviveBrokenPipe == nil {
		return
	}
	a.SurviveBrokenPipe()
	if earlier, ok := a.Out.(*fallbackOutput); ok { // a tick makes several runs, and each has its own file
		a.Out = earlier.out
	}
	path := filepath.Join(run.Dir(), outputLog)
	a.Out = &fallbackOutput{out: a.Out, path: path, strict: run.Meta().Command == "run", announce: func(cause error) {
		_, _ = fmt.Fprintf(a.Err, "! %v; the rest goes to %s\n  The run continues. See: pxrun runs show %s%s\n", cause, path, run.ID(), a.stateFlag())
	}}
}

func readerGone(err error) bool {
	return errors.Is(err, syscall.EPIPE) || errors.Is(err, syscall.EIO) || errors.Is(err, syscall.ECONNRESET)
}

// Redirected tells report.Terminal that there is no screen to redraw.
func (o *fallbackOutput) Redirected() bool { return o.lost.Load() }

func (o *fallbackOutput) Write(p []byte) (int, error) {
	var failed error
	if !o.lost.Load() {
		n, err := o.out.Write(p)
		if err == nil {
			return n, nil
		}
		if !o.lost.Swap(true) {
			o.announce(err)
		}
		if o.strict && !readerGone(err) {
			failed = err
		}
	}
	// Opened for each write: the last one comes after the run is closed.
	f, err := os.OpenFile(o.path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return 0, err
	}
	_, err = f.WriteString(ansi.Strip(string(p)))
	return len(p), errors.Join(failed, err, f.Close())
}
