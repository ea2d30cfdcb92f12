package frame

import (
	"context"
	"sync"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Poll lets a wait repeat only the reads that it waits for (ADR 147). It remembers the answers of a full reading. In a
// partial reading, the same scripts make only the awaited reads, and get the remembered answers to the others.
//
// A partial reading mixes old and new answers. It may show that a wait must go on, but must never end the wait.
type Poll struct {
	mu        sync.Mutex
	answers   map[hostRead]Answer
	isAwaited func(host, read string) bool // nil during a full reading
}

type hostRead struct{ host, read string }

// BeginFull starts a reading in which all reads are made.
func (p *Poll) BeginFull() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.answers = map[hostRead]Answer{}
	p.isAwaited = nil
}

// BeginPartial starts a reading that makes the awaited reads, and those that have failed in the last full reading.
func (p *Poll) BeginPartial(isAwaited func(host, read string) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.isAwaited = isAwaited
}

// Wrap returns the connection to a host that a reading must use.
func (p *Poll) Wrap(host string, conn transport.Conn) transport.Conn {
	return pollingConn{Conn: conn, host: host, poll: p}
}

type connector = func(ctx context.Context, host string) (transport.Conn, error)

// WrapAll applies Wrap to each connection that connect returns.
func (p *Poll) WrapAll(connect connector) connector {
	return func(ctx context.Context, host string) (transport.Conn, error) {
		conn, err := connect(ctx, host)
		return p.Wrap(host, conn), err
	}
}

// recall returns the remembered answers to a script's reads, and the reads that must be made.
func (p *Poll) recall(host string, c transport.Command) (known map[string]Answer, due []Read) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isAwaited == nil {
		return nil, nil
	}
	known = map[string]Answer{}
	l, _ := listingOf(c) // any other command has no reads, and runs as it is
	for _, r := range l.reads {
		if answer, found := p.answers[hostRead{host, r.Name}]; found && !p.isAwaited(host, r.Name) {
			known[r.Name] = answer
			continue
		}
		due = append(due, r)
	}
	return known, due
}

// remember keeps the successful answers of a full reading.
func (p *Poll) remember(host string, result transport.Result) {
	answers, _ := parse(result.Stdout) // Split reports the error to the caller
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isAwaited != nil {
		return
	}
	for name, answer := range answers {
		if _, failure := answer.Found(); failure == "" {
			p.answers[hostRead{host, name}] = answer
		}
	}
}

type pollingConn struct {
	transport.Conn
	host string
	poll *Poll
}

// Run implements transport.Conn.
func (c pollingConn) Run(ctx context.Context, command transport.Command) (transport.Result, error) {
	known, due := c.poll.recall(c.host, command)
	if len(known) == 0 {
		result, err := c.Conn.Run(ctx, command)
		if err == nil {
			c.poll.remember(c.host, result)
		}
		return result, err
	}
	if len(due) == 0 {
		return Join(known), nil
	}
	result, err := c.Conn.Run(ctx, withReads(command, due))
	return With(result, known), err
}
