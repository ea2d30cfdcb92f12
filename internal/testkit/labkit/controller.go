package labkit

import (
	"context"
	"errors"
	"net"
	"os"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/pxrun/pxrun/internal/testkit/distance"
	"github.com/pxrun/pxrun/lab"
	"github.com/sourcegraph/conc"
)

// Connect reaches an address of a lab in memory, since a socket would hold simulated time up. The connection's
// goroutines belong to owner.
func Connect(l *lab.Lab, address string, rtt time.Duration, owner *conc.WaitGroup) (net.Conn, error) {
	near, far, ended := distance.Pipe(rtt)
	owner.Go(ended)
	if err := l.Accept(address, far); err != nil {
		return nil, errors.Join(err, near.Close(), far.Close())
	}
	return near, nil
}

// Controller is the network and the signals of a machine on which a test runs pxrun.
type Controller struct {
	LabOf     func(host string) *lab.Lab
	RTT       time.Duration
	Processes conc.WaitGroup // owns the connections, and what the test starts on the machine

	mu        sync.Mutex
	cut       bool
	cutFrom   string
	conns     []net.Conn
	listeners map[chan<- os.Signal]bool
}

// Dial is the controller's cli.Streams.Dial.
func (c *Controller) Dial(_ context.Context, network, address string) (net.Conn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cut && strings.HasPrefix(address, c.cutFrom) {
		return nil, &net.OpError{Op: "dial", Net: network, Err: os.NewSyscallError("connect", syscall.ENETUNREACH)}
	}
	host, _, _ := net.SplitHostPort(address)
	conn, err := Connect(c.LabOf(host), address, c.RTT, &c.Processes)
	if err == nil {
		c.conns = append(c.conns, conn)
	}
	return conn, err
}

// Connections counts the connections that were made since the last cut.
func (c *Controller) Connections() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.conns)
}

// Cut breaks all connections, and refuses new ones to the addresses with a prefix; to all if it is empty.
func (c *Controller) Cut(prefix string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, conn := range c.conns {
		_ = conn.Close()
	}
	c.cut, c.cutFrom, c.conns = true, prefix, nil
}

// Reconnect ends a cut.
func (c *Controller) Reconnect() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cut = false
}

// Listen is the controller's cli.Streams.Signals.
func (c *Controller) Listen(to chan<- os.Signal) (stop func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.listeners == nil {
		c.listeners = map[chan<- os.Signal]bool{}
	}
	c.listeners[to] = true
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.listeners, to)
	}
}

// Signal sends signals to every process that listens. Like os/signal, it drops those for which a process has no room.
func (c *Controller) Signal(signals ...os.Signal) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for to := range c.listeners {
		for _, signal := range signals {
			select {
			case to <- signal:
			default:
			}
		}
	}
}
