package testbench

import (
	"context"
	"io"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/runbooks"
)

// Program is pxrun, as tests use it.
type Program interface {
	// Load reads a site. Its problems go to the output of the process.
	Load(ctx context.Context, p Process, paths []string) (*runbooks.Document, error)
	// Connect prepares the connections to a site's hosts in the sandbox of the process.
	Connect(ctx context.Context, p Process, doc *runbooks.Document) (Network, error)
	// Run runs a command line and returns its exit code.
	Run(ctx context.Context, p Process, args []string) int
}

// Network connects to each host once.
type Network interface {
	Conn(ctx context.Context, host string) (transport.Conn, error)
	io.Closer
}

// Process is what a command inside a test has of its own. It has no terminal and no input.
type Process struct {
	Env     map[string]string // set over the program's environment
	Output  io.Writer         // for both streams
	Sandbox *Sandbox          // nil until the lab is built
}

// Sandbox is the lab that a command is confined to. Whatever its arguments and files say, it must reach nothing else
// and notify nobody.
type Sandbox struct {
	Access lab.Access
	Clock  engine.Clock
	Heard  func(event.Event) // wants every event of a run; may be nil
	pace   *pace
}

// Dial makes a connection that slows the lab's time down while it waits for an answer.
func (s *Sandbox) Dial(dial func() (transport.Conn, error)) (transport.Conn, error) {
	defer s.pace.ask()()
	conn, err := dial()
	if err != nil {
		return nil, err
	}
	return paced{conn, s.pace}, nil
}
