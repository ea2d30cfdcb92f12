package testbench

import (
	"context"
	"io"
	"sync"
	"time"

	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/lab"
)

// pace sets how fast the time of a lab goes. While a machine is asked for something it must not run ahead of the answer: programs
// on the machines have time limits, too. While all that pxrun does is wait, it may fly.
type pace struct {
	made        *lab.Lab
	asked, idle float64 // the two speeds

	mu              sync.Mutex
	asking, waiting int
	speed           float64
}

func newPace(made *lab.Lab, asked, idle float64) *pace {
	p := &pace{made: made, asked: asked, idle: max(asked, idle)}
	p.change(0, 0)
	return p
}

func (p *pace) change(asking, waiting int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.asking, p.waiting = p.asking+asking, p.waiting+waiting
	speed := p.asked
	if p.asking == 0 && p.waiting > 0 {
		speed = p.idle
	}
	if speed != p.speed {
		p.speed = speed
		p.made.SetSpeed(speed)
	}
}

// sleep waits on the lab's clock.
func (p *pace) sleep(ctx context.Context, d time.Duration) error {
	p.change(0, 1)
	defer p.change(0, -1)
	return p.made.Clock().Sleep(ctx, d)
}

// ask notes that a machine is asked for something, until done is called.
func (p *pace) ask() (done func()) {
	p.change(1, 0)
	return func() { p.change(-1, 0) }
}

// paced is a connection to a machine of a lab that has a pace.
type paced struct {
	transport.Conn
	pace *pace
}

// Run runs one command.
func (c paced) Run(ctx context.Context, cmd transport.Command) (transport.Result, error) {
	defer c.pace.ask()()
	return c.Conn.Run(ctx, cmd)
}

// Batch runs several commands.
func (c paced) Batch(ctx context.Context, cs []transport.Command) ([]transport.Result, error) {
	defer c.pace.ask()()
	return c.Conn.Batch(ctx, cs)
}

// Put writes a file.
func (c paced) Put(ctx context.Context, f transport.File) error {
	defer c.pace.ask()()
	return c.Conn.Put(ctx, f)
}

// Get reads a file.
func (c paced) Get(ctx context.Context, path string, w io.Writer) error {
	defer c.pace.ask()()
	return c.Conn.Get(ctx, path, w)
}
