package api

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

const (
	proxyPort = 8006
	// retryAfter is how long pveproxy is left alone after it could not be used.
	retryAfter = time.Minute
	// idleLimit is how long an unused tunnel is trusted: pveproxy closes it after 5 s.
	idleLimit = 4 * time.Second
	// writeIdleLimit is that for a write. If pveproxy closed the tunnel just then, nobody could tell whether it has arrived.
	writeIdleLimit = time.Second
	// handshakeLimit is what a pveproxy gets that accepts connections and may hang.
	handshakeLimit = 10 * time.Second
	// statusNoDaemon is pveproxy's answer when it cannot connect to pvedaemon or to another node. The codes above it
	// say that such a connection broke or was silent for 30 s.
	statusNoDaemon = 595
)

// unsentError is a request that was certainly not carried out.
type unsentError struct{ error }

func (e *unsentError) Unwrap() error { return e.error }

// proxy is the client of one host's pveproxy. It does not use http.Transport, which repeats requests by its own rules.
type proxy struct {
	conn    transport.Conn
	logging chan struct{} // held while session is read or replaced
	session *session

	mu       sync.Mutex
	idle     []*tunnel
	closed   bool
	failure  error
	failedAt time.Time
}

// tunnel is one HTTPS connection.
type tunnel struct {
	raw  net.Conn
	tls  *tls.Conn
	in   *bufio.Reader
	used time.Time
	// stirs is closed when pveproxy sends something or hangs up, from the last answer on; nil before the first.
	stirs chan struct{}
}

// watch notices what pveproxy does next. Its goroutine ends with that, or when the tunnel is closed.
func (t *tunnel) watch() {
	stirs := make(chan struct{})
	t.used, t.stirs = time.Now(), stirs
	go func() {
		defer close(stirs)
		_, _ = t.in.Peek(1) // the next read gets the error again
	}()
}

// usable reports whether an idle tunnel is still open, and was used within a time.
func (t *tunnel) usable(within time.Duration) bool {
	select {
	case <-t.stirs:
		return false
	default:
		return time.Since(t.used) < within
	}
}

func newProxy(conn transport.Conn) *proxy {
	return &proxy{conn: conn, logging: make(chan struct{}, 1)}
}

// send makes a request. After an error other than *unsentError it may have been carried out.
func (p *proxy) send(ctx context.Context, r *transport.Request, limit time.Duration) (transport.Result, error) {
	began, read := time.Now(), r.Method == http.MethodGet
	call, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	var outdated *session
	idle := writeIdleLimit
	if read {
		idle = idleLimit
	}
	for ; ; idle = 0 {
		s, err := p.login(call, outdated)
		if err != nil {
			return transport.Result{}, &unsentError{err}
		}
		renewable := outdated == nil && s.made.Before(began)
		t, reused, err := p.tunnel(call, s, idle)
		if errors.Is(err, errCertificate) && renewable {
			outdated = s
			continue
		}
		if err != nil {
			return transport.Result{}, &unsentError{p.fail(call, err)}
		}
		var a *response
		if read {
			a, err = p.exchange(call, t, s, r)
		} else {
			a, err = p.write(ctx, t, s, r, limit)
		}
		switch {
		case err != nil && read && reused && call.Err() == nil:
		case err != nil:
			return transport.Result{}, fmt.Errorf("pveproxy: %w", err)
		case a.status == http.StatusUnauthorized && renewable:
			outdated = s
		case a.status == http.StatusUnauthorized:
			return transport.Result{}, &unsentError{p.fail(call, errors.New("pveproxy rejected a new ticket for root@pam"))}
		case a.status == statusNoDaemon:
			return transport.Result{}, &unsentError{fmt.Errorf("pveproxy cannot forward the request: %s", a.reason)}
		case a.status > statusNoDaemon:
			return transport.Result{}, fmt.Errorf("pveproxy forwarded the request but got no response: %s", a.reason)
		default:
			return a.result(r)
		}
	}
}

// write is exchange with the whole time limit, however long connecting has taken.
func (p *proxy) write(ctx context.Context, t *tunnel, s *session, r *transport.Request, limit time.Duration) (*response, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, limit, fmt.Errorf("no response within %s", humanize.Span(limit)))
	defer cancel()
	return p.exchange(ctx, t, s, r)
}

// exchange sends a request once, and then keeps or closes the tunnel.
func (p *proxy) exchange(ctx context.Context, t *tunnel, s *session, r *transport.Request) (*response, error) {
	stop := context.AfterFunc(ctx, func() { _ = t.raw.Close() })
	a, err := roundTrip(ctx, t, s, r)
	if open := stop(); open && err == nil && !a.closes {
		p.keep(t)
		return a, nil
	}
	_ = t.raw.Close()
	if err != nil && ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	return a, err
}

// tunnel returns a tunnel that was used within idle, or else a new one whose certificate is checked.
func (p *proxy) tunnel(ctx context.Context, s *session, idle time.Duration) (t *tunnel, reused bool, err error) {
	if t := p.take(idle); t != nil {
		return t, true, nil
	}
	raw, err := p.dial(ctx)
	if err != nil {
		return nil, false, err
	}
	secure := tls.Client(raw, &tls.Config{
		InsecureSkipVerify: true, //nolint:gosec // verify compares the certificate with the one read over SSH
		VerifyConnection:   s.verify, MinVersion: tls.VersionTLS12,

		DynamicRecordSizingDisabled: true, // see requestLimit
		// SSH protects the connection already. Go's first choices cost more, and a server without them needs another round trip.
		CurvePreferences: []tls.CurveID{tls.X25519, tls.CurveP256},
	})
	ctx, cancel := context.WithTimeout(ctx, handshakeLimit)
	defer cancel()
	if err := secure.HandshakeContext(ctx); err != nil {
		_ = raw.Close()
		if !errors.Is(err, errCertificate) {
			err = fmt.Errorf("pveproxy hangs, or /etc/default/pveproxy denies 127.0.0.1: TLS handshake: %w", err)
		}
		return nil, false, err
	}
	return &tunnel{raw: raw, tls: secure, in: bufio.NewReader(secure)}, false, nil
}

func (p *proxy) dial(ctx context.Context) (net.Conn, error) {
	tunneler, ok := p.conn.(transport.Tunneler)
	if !ok {
		return nil, errors.New("the connection cannot forward ports")
	}
	return tunneler.Tunnel(ctx, proxyPort)
}

func (p *proxy) take(idle time.Duration) *tunnel {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.idle) > 0 {
		t := p.idle[len(p.idle)-1]
		p.idle = p.idle[:len(p.idle)-1]
		if t.usable(idle) {
			return t
		}
		_ = t.raw.Close()
	}
	return nil
}

func (p *proxy) keep(t *tunnel) {
	p.mu.Lock()
	defer p.mu.Unlock()
	t.watch()
	if p.idle = append(p.idle, t); p.closed || len(p.idle) > parallelReads {
		_ = p.idle[0].raw.Close()
		p.idle = slices.Delete(p.idle, 0, 1)
	}
}

func (p *proxy) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, t := range p.idle {
		_ = t.raw.Close()
	}
	p.idle, p.closed = nil, true
}

// fail remembers why pveproxy cannot be used, unless the cause is the caller's or the whole host's.
func (p *proxy) fail(ctx context.Context, err error) error {
	if _, down := errors.AsType[*transport.UnreachableError](err); down || errors.Is(ctx.Err(), context.Canceled) {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failure, p.failedAt = err, time.Now()
	return err
}

func (p *proxy) recentFailure() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Since(p.failedAt) >= retryAfter {
		return nil
	}
	return p.failure
}
