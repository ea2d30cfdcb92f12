package output

import (
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
)

// Tracer shows what is done on hosts by a command that makes no run, as -vv shows it of a run. nil shows nothing.
type Tracer struct {
	Out     io.Writer
	Secrets *secret.Redactor
	Look    func() report.Look // asked for each line: a terminal may be resized

	mu sync.Mutex // one line at a time
}

// Connected tells of a new connection, and returns it so that its commands are told too.
func (t *Tracer) Connected(h inventory.Host, conn transport.Conn, took time.Duration) transport.Conn {
	if t == nil {
		return conn
	}
	t.line(t.Look().Connected(h.Name, event.HostConnected{Address: h.Place(), Duration: took}))
	return transport.Trace(h.Name, t.ran)(conn)
}

func (t *Tracer) ran(c transport.Traced) {
	exit := c.Result.Exit
	if c.Err != nil {
		exit = -1
	}
	shown := t.Secrets.Redact(engine.Shown(c.Command)) // before it is cut to the terminal's width
	t.line(t.Look().Command(c.Host, event.CommandRan{Command: shown, Exit: exit, Mutates: c.Command.Mutates, Duration: c.Took}))
}

func (t *Tracer) line(text string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	_, _ = fmt.Fprintln(t.Out, t.Secrets.Redact(text))
}
