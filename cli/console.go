package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"

	"github.com/pxrun/pxrun/cli/internal/output"
	"github.com/pxrun/pxrun/internal/app/report"
)

// console shares the terminal between a command's output and its questions. The zero value is ready.
type console struct {
	start sync.Once
	turn  chan struct{} // held while a question is open

	streams     []*output.Held
	waits       *output.Waits                   // nil if the command does not announce its waits
	live        atomic.Pointer[report.Terminal] // nil without a live report
	asking      atomic.Bool                     // a question is open
	interrupted atomic.Bool                     // at a question for a secret
}

// openConsole routes the output through the console if a person is there.
func (a *app) openConsole() {
	if !a.InTerminal {
		return
	}
	out, errs := &output.Held{To: a.Out}, &output.Held{To: a.Err}
	a.Out, a.Err, a.console.streams = out, errs, []*output.Held{out, errs}
	a.remark = func(text string) {
		_ = a.console.withoutLive(func() error { // there is no other place to say it
			_, err := fmt.Fprintf(a.screen(), "\r%s\n", text)
			return err
		})
	}
}

// converse gives the terminal to one question at a time. Meanwhile the live report is off the screen, and all other output
// is held back. Nobody waits for that but further questions, and those only until their context ends.
func (a *app) converse(ctx context.Context, ask func(screen io.Writer) error) error {
	if !a.InTerminal {
		return errNobody
	}
	c := &a.console
	c.start.Do(func() { c.turn = make(chan struct{}, 1) })
	select {
	case c.turn <- struct{}{}:
		defer func() { <-c.turn }()
	case <-ctx.Done():
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	c.asking.Store(true)
	defer c.asking.Store(false)
	return c.withoutLive(func() error {
		for _, s := range c.streams {
			defer s.Hold()()
		}
		err := ask(a.screen())
		if err != nil {
			_ = a.discard() // half a password must reach neither the next question nor the shell
		}
		return err
	})
}

func (c *console) withoutLive(f func() error) error {
	defer c.waits.Pause()()
	if live := c.live.Load(); live != nil {
		return live.Suspend(f)
	}
	return f()
}

// screen is where questions go: standard error, and the terminal too if that leads to a file.
func (a *app) screen() io.Writer {
	errs := output.Bare(a.Err)
	file, isFile := errs.(*os.File)
	tty, isTerminal := a.In.(*os.File)
	if a.ErrTerminal || !isFile || !isTerminal {
		return errs
	}
	if info, err := file.Stat(); err != nil || info.Mode()&(os.ModeNamedPipe|os.ModeSocket) != 0 {
		return errs // its reader may show it, as tee does
	}
	return copied{errs, tty}
}

// copied writes to the terminal too, which fails if that was opened only for reading.
type copied struct{ errs, tty io.Writer }

func (c copied) Write(p []byte) (int, error) {
	_, _ = c.tty.Write(p)
	return c.errs.Write(p)
}

// discard drops what was typed and not read yet.
func (a *app) discard() error {
	if a.DiscardTyped == nil {
		return nil
	}
	if len(a.typed) > 0 { // the read for a question that was answered elsewhere has taken a line
		a.typed = nil
	}
	return a.DiscardTyped()
}
