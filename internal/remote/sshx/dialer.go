// Package sshx connects to hosts over SSH and implements transport.Conn on them: one connection per host, commands
// through a few persistent remote shells with framed output, reconnection for what only reads. It knows nothing of
// what the commands mean.
package sshx

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/sourcegraph/conc"
)

// Config is what a Dialer needs to know of the world.
type Config struct {
	// Site gives the hosts that are named as jump hosts. May be nil.
	Site *inventory.Site
	// DialContext opens network connections; nil means the real network. With one, no ProxyCommand is run: it would bypass it.
	DialContext func(ctx context.Context, network, address string) (net.Conn, error)
	// Home is the folder in which ~/.ssh lies. Empty means that no personal file is used.
	Home string
	// User is the login name where neither the inventory nor ssh_config has one; empty means root.
	User string
	// SSHConfigPath is the OpenSSH client configuration; empty means none.
	SSHConfigPath string
	// SystemDir holds the machine's ssh_config and ssh_known_hosts; empty means that neither is used.
	SystemDir string
	// SSHProgram is OpenSSH's client, which evaluates the configuration; empty means that pxrun does.
	SSHProgram string
	// Environ is the environment of the configuration's variables and commands.
	Environ []string
	// ExtraIdentities are key files to offer first. ExtraKnownHosts are read besides each host's own.
	ExtraIdentities, ExtraKnownHosts []string
	// LastIdentities are offered after those of a host.
	LastIdentities []string
	// Agent is the socket of an SSH agent; empty means none.
	Agent string
	// Prompt asks the user for a passphrase, a password or an answer, hidden. Several hosts may call it at once, and it
	// must return when ctx ends. nil means that nobody can be asked.
	Prompt func(ctx context.Context, prompt string) (secret.String, error)
	// Logins is shared by the dialers that ask the same person; may be nil.
	Logins *Logins
	// Known is shared by the dialers of one process; may be nil.
	Known *KnownFiles
	// Note receives, once each, things that the user should know: an ssh_config line without effect, a new host key.
	Note func(text string)
	// Trace receives the steps of connecting, and every exchange with a connected host, with the time they took.
	Trace func(host, event string, took time.Duration)
	// Parallel bounds the connections that are being made at once; 0 means 128.
	Parallel int
	// Keepalive is the pause between two signs of life (0: 15 s); KeepaliveCount how many may be missing (0: 3).
	Keepalive      time.Duration
	KeepaliveCount int
}

// SystemDir is the usual value of Config.SystemDir.
const SystemDir = "/etc/ssh"

func (c Config) defaultUser() string { return cmp.Or(c.User, "root") }

// Dialer makes connections. It shares among them the keys, the known hosts, and the connections to jump hosts.
type Dialer struct {
	cfg      Config
	client   *clientConfig
	agents   agents
	logins   *Logins
	known    *KnownFiles
	refusals refusals
	sudo     sudoGates
	places   chan struct{}
	proxies  chan struct{} // places, for logins through a ProxyCommand

	accepting sync.Mutex // writes to known_hosts

	mu       sync.Mutex
	noted    []string
	bastions map[string]*bastion
	conns    map[*conn]bool    // those that are not closed
	moved    map[string]string // addresses by host name: see Reconnect
	ctx      context.Context   // ends with the dialer: jump hosts outlive the call that dialled them
	cancel   context.CancelFunc
	wg       conc.WaitGroup
}

// New prepares a Dialer. Nothing is connected before Dial. Close it.
func New(cfg Config) *Dialer {
	if cfg.Parallel <= 0 {
		cfg.Parallel = 128
	}
	if cfg.Keepalive <= 0 {
		cfg.Keepalive = 15 * time.Second
	}
	if cfg.KeepaliveCount <= 0 {
		cfg.KeepaliveCount = 3
	}
	d := &Dialer{
		cfg: cfg, logins: cmp.Or(cfg.Logins, &Logins{}), agents: agents{patience: agentPatience}, bastions: map[string]*bastion{},
		conns: map[*conn]bool{}, moved: map[string]string{}, known: cmp.Or(cfg.Known, &KnownFiles{}),
		places: make(chan struct{}, cfg.Parallel), proxies: make(chan struct{}, min(cfg.Parallel, proxyLogins)),
	}
	d.ctx, d.cancel = context.WithCancel(context.Background())
	d.client = newClientConfig(cfg, d.note)
	return d
}

// Dial connects to a host and logs in. The connection must be closed; Close of the Dialer does not do it.
func (d *Dialer) Dial(ctx context.Context, h inventory.Host) (transport.Conn, error) {
	return d.dial(ctx, h, way{})
}

func (d *Dialer) dial(ctx context.Context, h inventory.Host, w way) (transport.Conn, error) {
	c := newConn(d, h)
	c.way = w
	d.mu.Lock()
	d.conns[c] = true
	d.mu.Unlock()
	if _, err := c.live(ctx); err != nil {
		_ = c.Close() // it ends the attempt, and cannot fail
		return nil, err
	}
	return c, nil
}

// Close closes the connections to jump hosts and to the agent.
func (d *Dialer) Close() {
	d.cancel()
	d.wg.Wait()
	d.mu.Lock()
	open := d.bastions
	d.bastions = map[string]*bastion{}
	d.mu.Unlock()
	for _, b := range open {
		if b.link != nil {
			b.link.close()
		}
	}
	d.agents.close()
}

// note tells the user something once.
func (d *Dialer) note(text string) {
	d.mu.Lock()
	known := slices.Contains(d.noted, text)
	if !known {
		d.noted = append(d.noted, text)
	}
	d.mu.Unlock()
	if !known && d.cfg.Note != nil {
		d.cfg.Note(text)
	}
}

func (d *Dialer) trace(host, event string, since time.Time) {
	if d.cfg.Trace != nil {
		d.cfg.Trace(host, event, time.Since(since))
	}
}

func hostName(h inventory.Host) string { return cmp.Or(h.Name, h.Address) }

// link makes a live connection to a host.
func (d *Dialer) link(ctx context.Context, h inventory.Host, w way) (*link, error) {
	if h.PreviousAddress != "" && w.address == "" {
		return d.linkMoving(ctx, h, w)
	}
	return d.linkAt(ctx, h, w)
}

func (d *Dialer) linkAt(ctx context.Context, h inventory.Host, w way) (*link, error) {
	ep, err := d.endpointBy(ctx, h, w)
	if err == nil {
		ep.jump, err = d.route(ctx, ep.jump)
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if err != nil {
		return nil, &transport.UnreachableError{
			Host: hostName(h), Phase: "configure", Cause: err, Hint: "correct the ssh settings of the host, or set use_ssh_config = false to ignore ssh_config",
		}
	}
	return d.linkTo(ctx, ep)
}

// endpoint looks a host up in ssh_config and decides how it is reached.
func (d *Dialer) endpoint(ctx context.Context, h inventory.Host) (endpoint, error) {
	return d.endpointBy(ctx, h, way{address: d.movedTo(h.Name)})
}

func (d *Dialer) endpointBy(ctx context.Context, h inventory.Host, w way) (endpoint, error) {
	if h.Address == "" {
		return endpoint{}, errors.New("the host has no address")
	}
	config, err := d.client.forHost(ctx, h)
	if err != nil {
		return endpoint{}, err
	}
	if isYes(config.first("proxyusefdpass")) {
		d.note(config.line("proxyusefdpass").place + ": ProxyUseFdpass is not supported, so ProxyCommand has no effect")
	}
	return resolve(h, d.cfg, config, w)
}

// linkTo logs in, and again after a pause if a login that has worked before is refused: a node that joins a cluster
// knows no keys for some seconds.
func (d *Dialer) linkTo(ctx context.Context, ep endpoint) (*link, error) {
	id := ep.user + "@" + ep.target()
	after := ""
	for try := 0; ; try++ {
		if err := d.refusals.wait(ctx, id); err != nil {
			return nil, fmt.Errorf("%w%s", err, after)
		}
		l, err := d.attempt(ctx, ep)
		if err == nil {
			d.refusals.welcome(id)
			return l, nil
		}
		if !isRefusal(err) || !d.refusals.refused(id, errors.Is(err, errTurnedAway)) || try == moreTries {
			return nil, ep.explainHostName(err)
		}
		after = " after " + err.Error()
	}
}

// isRefusal reports whether the server has turned us away, rather than the network.
func isRefusal(err error) bool {
	e, ok := errors.AsType[*transport.UnreachableError](err)
	return ok && (e.Phase == phaseAuthenticate || e.Phase == phaseHandshake && errors.Is(err, errTurnedAway))
}

// hopNames joins the names of jump hosts to the key under which their connection is shared.
func hopNames(hops []jumpHost) string {
	names := lists.Map(hops, func(h jumpHost) string { return h.Name })
	return strings.Join(names, ",")
}
