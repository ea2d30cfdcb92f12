package sshx

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"golang.org/x/crypto/ssh"
)

// The phases of connecting, as transport.UnreachableError names them.
const (
	phaseResolve      = "resolve"
	phaseConnect      = "connect"
	phaseHandshake    = "handshake"
	phaseHostKey      = "host key"
	phaseAuthenticate = "authenticate"
)

// attempt is one try to connect and log in.
func (d *Dialer) attempt(ctx context.Context, ep endpoint) (*link, error) {
	began := time.Now()
	var raw net.Conn
	var err error
	if len(ep.jump) > 0 {
		if raw, err = d.through(ctx, ep); err != nil {
			return nil, d.explainConnect(ctx, ep, err)
		}
	}
	places := d.places
	if raw == nil && ep.proxy != "" {
		places = d.proxies
	}
	leave, err := take(ctx, places)
	if err != nil {
		if raw != nil {
			_ = raw.Close()
		}
		return nil, ctx.Err()
	}
	h := &handshake{dialer: d, ep: ep, leave: sync.OnceFunc(leave)}
	defer h.leave()
	ctx, stop := h.bound(ctx)
	defer stop()
	if raw == nil {
		if raw, err = d.open(ctx, ep); err != nil {
			return nil, d.explainConnect(ctx, ep, err)
		}
	}
	d.trace(ep.name, phaseConnect, began)
	began = time.Now()
	wire := newWireConn(raw)
	server, err := h.login(ctx, wire)
	if err != nil {
		_ = raw.Close()
		return nil, err
	}
	d.trace(ep.name, phaseAuthenticate, began)
	l := newLink(ep, server, wire, d.cfg.Keepalive, d.cfg.KeepaliveCount)
	l.become.gate = d.sudo.of(ep.name)
	return l, nil
}

// open makes the network connection to a host that has no jump host before it.
func (d *Dialer) open(ctx context.Context, ep endpoint) (net.Conn, error) {
	switch {
	case d.cfg.DialContext != nil:
		return d.cfg.DialContext(ctx, "tcp", ep.place())
	case ep.proxy != "":
		return startProxy(ctx, ep.proxy, d.cfg.Environ)
	}
	return (&net.Dialer{}).DialContext(ctx, "tcp", ep.place())
}

// handshake is one attempt from the first byte to the login.
type handshake struct {
	dialer  *Dialer
	ep      endpoint
	timer   *time.Timer
	cancel  context.CancelCauseFunc
	leave   func()      // frees its place among the connections that are being made
	trusted atomic.Bool // the host key was accepted

	mu     sync.Mutex
	pauses int
}

// errSlow is why a connection attempt is given up.
var errSlow = errors.New("no response in time")

// errTurnedAway is a server that hangs up before it says anything.
var errTurnedAway = errors.New("the server closed the connection before the key exchange")

// answerWithin is how long a login waits for a person. By then sshd has hung up (LoginGraceTime).
const answerWithin = 2 * time.Minute

// unansweredError ends an attempt whose question got no answer.
type unansweredError struct{ error }

// bound limits the whole attempt. The time that the user takes to answer has a limit of its own.
func (h *handshake) bound(parent context.Context) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(parent)
	h.cancel = cancel
	h.timer = time.AfterFunc(h.ep.timeout, func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.pauses > 0 {
			cancel(&unansweredError{errors.New("no input within two minutes")})
		}
		cancel(errSlow)
	})
	return ctx, func() {
		h.timer.Stop() // no pause can begin any more
		cancel(nil)
	}
}

// pause sets the clock to answerWithin while the user is asked something, or a key is opened. Other hosts do not wait for
// that. Pauses may nest.
func (h *handshake) pause() (resume func()) {
	h.leave()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.pauses++
	h.timer.Reset(answerWithin)
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.pauses--; h.pauses == 0 {
			h.timer.Reset(h.ep.timeout)
		}
	}
}

// question asks the user during a pause; it is nil when nobody can be asked. Without an answer the attempt ends, or the
// next method would ask again.
func (h *handshake) question() ask {
	if h.dialer.cfg.Prompt == nil {
		return nil
	}
	return func(ctx context.Context, prompt string) (secret.String, error) {
		if ctx.Err() != nil {
			return secret.String{}, context.Cause(ctx)
		}
		word, err := h.dialer.cfg.Prompt(ctx, prompt)
		if err != nil {
			h.cancel(&unansweredError{err})
		}
		return word, err
	}
}

// login makes the SSH connection on an open network connection.
func (h *handshake) login(ctx context.Context, wire *wireConn) (*peer, error) {
	keys, err := h.dialer.hostKeys(h.ep)
	if err != nil {
		return nil, h.unreachable(phaseHostKey, err, "correct the known hosts file or the inventory")
	}
	if err := h.askKnownHosts(ctx, keys, nil); err != nil {
		return nil, h.explain(ctx, &keySourceError{err}, keys, nil)
	}
	offers, err := h.dialer.offers(ctx, h.ep, h.question(), h.pause)
	if err != nil {
		return nil, h.unreachable(phaseAuthenticate, err, "correct identity_file in the inventory")
	}
	try := &login{handshake: h, ctx: ctx, hostKey: keys, offers: offers, ask: h.question()}
	defer func() {
		if try.unlock != nil {
			try.unlock()
		}
	}()
	cut := context.AfterFunc(ctx, func() { _ = wire.Close() })
	conn, channels, requests, err := ssh.NewClientConn(wire, h.ep.target(), h.clientConfig(ctx, keys, try))
	if !cut() && err == nil {
		_ = conn.Close() // the limit struck at the last moment
		err = context.Cause(ctx)
	}
	if proxy, ok := wire.Conn.(*proxyConn); ok && err != nil && wire.heard.Load() == 0 {
		return nil, h.explainProxy(ctx, proxy)
	}
	if err != nil {
		return nil, h.explain(ctx, err, keys, try)
	}
	h.dialer.logins.welcome(try)
	key := "none"
	if o := try.accepted(); o != nil {
		key = o.fingerprint()
		h.dialer.logins.keys.prefer(key)
	}
	return &peer{conn: conn, channels: channels, requests: requests, key: key, answered: try.answered}, nil
}

// clientConfig prefers what is cheap: curve25519 and AES-GCM cost a fraction of the alternatives on both sides.
func (h *handshake) clientConfig(ctx context.Context, keys *hostKeyCheck, try *login) *ssh.ClientConfig {
	return &ssh.ClientConfig{
		Config: ssh.Config{
			KeyExchanges: []string{
				ssh.KeyExchangeCurve25519, ssh.KeyExchangeECDHP256, ssh.KeyExchangeMLKEM768X25519, ssh.KeyExchangeECDHP384,
				ssh.KeyExchangeECDHP521, ssh.KeyExchangeDH14SHA256, ssh.KeyExchangeDH16SHA512,
			},
			Ciphers: []string{
				ssh.CipherAES128GCM, ssh.CipherAES256GCM, ssh.CipherChaCha20Poly1305, ssh.CipherAES128CTR, ssh.CipherAES192CTR,
				ssh.CipherAES256CTR,
			},
			MACs: []string{ssh.HMACSHA256ETM, ssh.HMACSHA512ETM, ssh.HMACSHA256, ssh.HMACSHA512},
		},
		User:              h.ep.user,
		Auth:              try.methods(),
		HostKeyAlgorithms: keys.algorithms(),
		ClientVersion:     "SSH-2.0-pxrun",
		HostKeyCallback:   h.verifier(ctx, keys),
	}
}

// verifier checks the host key of the first key exchange. Later ones, which outlive ctx, must show the same key, as in ssh.
func (h *handshake) verifier(ctx context.Context, keys *hostKeyCheck) ssh.HostKeyCallback {
	return func(name string, remote net.Addr, key ssh.PublicKey) error {
		if h.trusted.Load() {
			if !bytes.Equal(plainKey(key).Marshal(), keys.shown.Marshal()) {
				return errors.New("the host key changed during the connection")
			}
			return nil
		}
		if err := h.checkRevocation(ctx, keys, key); err != nil {
			return err
		}
		if err := h.askKnownHosts(ctx, keys, key); err != nil {
			return &keySourceError{err}
		}
		if h.ep.way.peek != nil {
			return keys.peek(h.ep.way.peek, name, remote, key)
		}
		if err := keys.check(name, remote, key); err != nil {
			return err
		}
		h.trusted.Store(true)
		keys.files = nil // the connection keeps this callback
		return nil
	}
}

// keySourceError is a RevokedHostKeys or KnownHostsCommand that gave no answer. As in ssh, no key is accepted then.
type keySourceError struct{ error }

func (h *handshake) unreachable(phase string, cause error, hint string) error {
	return &transport.UnreachableError{Host: h.ep.name, Phase: phase, Cause: cause, Hint: hint}
}

// explainProxy reports a ProxyCommand that delivered nothing. That is a failure of the network, not a refused login.
func (h *handshake) explainProxy(ctx context.Context, proxy *proxyConn) error {
	cause := errors.New("the command exited without establishing a connection")
	if errors.Is(context.Cause(ctx), errSlow) {
		cause = fmt.Errorf("%w (%s)", errSlow, humanize.Span(h.ep.timeout))
	} else if ctx.Err() != nil {
		return ctx.Err()
	}
	return h.unreachable(phaseConnect, proxy.failure(cause), "check that the host is up and that its ProxyCommand in ssh_config works")
}

// explain turns a failed handshake into what happened and what to do.
func (h *handshake) explain(ctx context.Context, err error, keys *hostKeyCheck, try *login) error {
	phase := phaseHandshake
	if h.trusted.Load() {
		phase = phaseAuthenticate
	}
	if ctx.Err() != nil {
		if none, ok := errors.AsType[*unansweredError](context.Cause(ctx)); ok {
			return h.unreachable(phaseAuthenticate, fmt.Errorf("the login as %s needs input at the terminal: %w", h.ep.user, none.error),
				"run the command again, or log in with a key from the SSH agent")
		}
		if errors.Is(context.Cause(ctx), errSlow) {
			return h.unreachable(phase, fmt.Errorf("%w (%s)", errSlow, humanize.Span(h.ep.timeout)),
				"the host accepts connections but its SSH server does not respond: check its load and its sshd")
		}
		return ctx.Err()
	}
	if bad, ok := errors.AsType[*HostKeyError](err); ok {
		return h.unreachable(phaseHostKey, bad, keys.hint(bad))
	}
	if errors.Is(err, errHostCertificate) {
		return h.unreachable(phaseHostKey, errors.New(strings.TrimPrefix(err.Error(), "ssh: handshake failed: ")), "renew the certificate (ssh-keygen -s), or add the host's key to known_hosts")
	}
	if source, ok := errors.AsType[*keySourceError](err); ok {
		return h.unreachable(phaseHostKey, source.error, "fix that setting of ssh_config, or set use_ssh_config = false to ignore the file")
	}
	text := strings.TrimPrefix(err.Error(), "ssh: handshake failed: ")
	switch {
	case phase == phaseAuthenticate && try.withheld:
		return h.unreachable(phase, fmt.Errorf("login as %s refused; offered: %s", h.ep.user, try.tried()),
			"this login has worked before, so pxrun does not ask for a password. A node refuses SSH keys while pve-cluster is down: "+
				"check that service on the node's console, or set \"password\" in the host's ssh block")
	// Without PAM, sshd offers keyboard-interactive and answers it with a failure (51) that x/crypto does not expect.
	case phase == phaseAuthenticate && (strings.Contains(text, "unable to authenticate") || strings.Contains(text, "unexpected message type 51")):
		return h.unreachable(phase, fmt.Errorf("login as %s refused; offered: %s", h.ep.user, try.tried()),
			fmt.Sprintf("check whether `ssh -p %d %s@%s` works, and that the key is in the user's authorized_keys", h.ep.port, h.ep.user, h.ep.address)+
				". On a node, root's authorized_keys is unavailable while pve-cluster is down: set \"password\" in the host's ssh block")
	case phase == phaseAuthenticate && strings.Contains(strings.ToLower(text), "too many authentication failures"):
		return h.unreachable(phase, fmt.Errorf("login as %s refused: too many authentication failures (MaxAuthTries) with %d keys to offer", h.ep.user, len(try.offers)),
			"specify the correct key with identity_file in the site or IdentityFile in ssh_config; for a key in the agent, specify its .pub file")
	case phase == phaseAuthenticate && try.answered && errors.Is(err, io.EOF):
		return h.unreachable(phase, errors.New("the server closed the connection during the login"),
			"answer the login prompt within sshd's LoginGraceTime, or check the sshd log on the host")
	case phase == phaseAuthenticate:
		return h.unreachable(phase, errors.New(text), "check the sshd log on the host")
	case errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET):
		return h.unreachable(phase, fmt.Errorf("%w (%s)", errTurnedAway, text),
			"sshd closes connections after failed logins (PerSourcePenalties) or too many parallel logins (MaxStartups): wait a minute and try again")
	case strings.Contains(text, "no common algorithm"):
		return h.unreachable(phase, errors.New(text), "the host's SSH server offers only algorithms that are no longer safe: update the SSH server")
	default:
		return h.unreachable(phase, errors.New(text), "check whether an SSH server listens there: nc "+h.ep.address+" "+fmt.Sprint(h.ep.port))
	}
}

// connectAdvice is what to do about a connection that could not be made, by what the network said.
func connectAdvice(ep endpoint, err error) string {
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return "the host is up, but nothing listens on that port: check whether sshd runs and on which port"
	case errors.Is(err, syscall.EHOSTUNREACH):
		return "no response from that address: check whether the host has power (its console or BMC) and is on its network"
	case errors.Is(err, syscall.ENETUNREACH):
		return "this machine has no route to that network; check with: ip route get " + ep.address
	case errors.Is(err, syscall.ETIMEDOUT):
		return fmt.Sprintf("check whether the host is up and no firewall drops port %d", ep.port)
	case errors.Is(err, syscall.ECONNRESET):
		return fmt.Sprintf("connections to port %d are reset: look for a firewall or a proxy", ep.port)
	}
	return "check whether the host is up and the network path works"
}

// explainConnect tells why there is no network connection.
func (d *Dialer) explainConnect(ctx context.Context, ep endpoint, err error) error {
	make := func(phase string, cause error, hint string) error {
		return &transport.UnreachableError{Host: ep.name, Phase: phase, Cause: cause, Hint: hint}
	}
	if _, nested := errors.AsType[*transport.UnreachableError](err); nested {
		return make(phaseConnect, err, "fix the connection to the jump host first")
	}
	if errors.Is(context.Cause(ctx), errSlow) {
		return make(phaseConnect, fmt.Errorf("%s: %w (%s)", ep.place(), errSlow, humanize.Span(ep.timeout)), "check whether the host is up and no firewall drops port "+fmt.Sprint(ep.port))
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if _, dns := errors.AsType[*net.DNSError](err); dns {
		return make(phaseResolve, err, "check the host name and DNS, or use an IP address")
	}
	return make(phaseConnect, err, connectAdvice(ep, err))
}
