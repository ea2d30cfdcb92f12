package cli

import (
	"context"
	"errors"
	"os/exec"
	"path/filepath"
	"sync"
	"time"

	"github.com/pxrun/pxrun/cli/internal/output"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/labsite"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/testbench"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/guesthost"
	"github.com/pxrun/pxrun/internal/remote/sshx"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
	"github.com/spf13/pflag"
	"golang.org/x/sync/singleflight"
)

// networkOptions say which machines stand behind the addresses of the inventory.
type networkOptions struct {
	lab     bool
	speed   float64
	release string
	// cluster is the one that the files were loaded for; "" if none was chosen.
	cluster string
	// runbook is the one that the command names.
	runbook string
	// scripted says that a script decides on the commands.
	scripted bool
	// rehearsal is a lab that is there already, clock its time.
	rehearsal *labsite.Access
	clock     engine.Clock
	// running finds the running lab once for all clusters of a command; it may be nil.
	running *foundLab
	// reinstall does in a rehearsal what a person does while a run waits for a new machine.
	reinstall func(host string) error
}

func (o *networkOptions) flags(f *pflag.FlagSet) {
	f.BoolVar(&o.lab, "lab", false, "use the running lab (pxrun lab up) or a temporary lab instead of the real hosts; same as PXRUN_LAB=1")
	f.Float64Var(&o.speed, "lab-speed", labsite.DefaultSpeed, "how many times faster than real time a temporary lab runs")
	f.StringVar(&o.release, "lab-pve", labsite.DefaultRelease, "the Proxmox VE version of a temporary lab")
}

// network connects to the hosts of a site, each once.
type network struct {
	site    *inventory.Site
	dialer  *sshx.Dialer
	sandbox *testbench.Sandbox // of a test; else nil
	close   func()             // of a lab made for this command; may be nil
	lab     *labNotes          // nil for real hosts
	trace   *output.Tracer
	waits   *output.Waits
	slow    func(host string, why error) // is told that a host's API is not reached by HTTPS

	logAnswers func(host string, conn transport.Conn) transport.Conn
	reinstall  func(host string) error // see networkOptions; may be nil

	opening singleflight.Group // many guests ask the same node at once

	mu    sync.Mutex
	conns map[string]transport.Conn
}

// network prepares connections; nothing is connected yet. With --lab only the way to dial differs, with one more key and
// one more file of known hosts.
func (a *app) network(ctx context.Context, doc *runbooks.Document, o networkOptions, note func(string)) (*network, error) {
	n := &network{site: doc.Site, conns: map[string]transport.Conn{}, trace: a.tracer(), sandbox: a.practice, reinstall: o.reinstall}
	n.logAnswers = a.logAnswers
	n.waits = a.console.waits
	n.slow = func(host string, why error) {
		text := host + ": API calls use pvesh, which takes about a second per call: " + why.Error()
		if a.logger.Debug(text); a.level() >= report.Verbose {
			note(text)
		}
	}
	cfg := sshx.Config{Site: doc.Site, Note: note, Trace: a.traceDial, Known: &a.knownHosts}
	if a.InTerminal {
		cfg.Logins = &a.logins
		cfg.Prompt = func(ctx context.Context, question string) (secret.String, error) {
			line, err := a.askSecret(ctx, question)
			return secret.New(line), err
		}
	}
	if o.rehearsal == nil { // a rehearsal's advice is for the cluster that it has copied
		a.onLab.Store(o.lab)
	}
	if o.lab || a.practice != nil {
		access, stop, err := o.rehearsal, func() {}, error(nil)
		if access == nil {
			access, stop, err = a.labOnce(ctx, doc, o)
		}
		if err != nil {
			return nil, err
		}
		access = new(*access) // the networks of several clusters may share a lab
		n.close, n.site, cfg.Site = stop, access.Site, access.Site
		n.lab = a.expect(ctx, doc, o, access, stop == nil && a.practice == nil)
		cfg.DialContext = access.DialContext
		cfg.LastIdentities, cfg.ExtraKnownHosts = []string{access.IdentityFile}, []string{access.KnownHostsFile}
	} else {
		a.noteUnusedLab(ctx, doc)
		a.useOpenSSHSetup(&cfg)
	}
	n.dialer = sshx.New(cfg)
	return n, nil
}

// useOpenSSHSetup adds the user's and the machine's keys, agent and ssh_config. A lab never gets them: ProxyCommand and
// Match exec run programs that reach real hosts.
func (a *app) useOpenSSHSetup(cfg *sshx.Config) {
	cfg.DialContext, cfg.Home, cfg.Agent = a.Dial, a.Home, a.Env("SSH_AUTH_SOCK")
	cfg.SystemDir, cfg.Environ = sshx.SystemDir, a.Environ
	if key, ok := secret.Credential(a.Env(secret.CredentialsVariable), secret.CredentialSSHKey); ok {
		cfg.ExtraIdentities = []string{key}
	}
	if a.Home != "" {
		cfg.SSHConfigPath = filepath.Join(a.Home, ".ssh", "config")
	}
	if program, err := exec.LookPath("ssh"); err == nil {
		cfg.SSHProgram = program
	}
}

// Dial makes a new connection to a host of the inventory.
func (n *network) Dial(ctx context.Context, h inventory.Host) (transport.Conn, error) {
	if h = n.reached(h); h.Guest != nil {
		return guesthost.Network{Site: n.site, Node: n.Conn, Login: n.login}.Dial(ctx, h)
	}
	return n.login(ctx, h)
}

// DialAnew implements engine.Redialer.
func (n *network) DialAnew(ctx context.Context, h inventory.Host, address string) (transport.Conn, error) {
	return n.dialer.DialAnew(ctx, n.reached(h), address)
}

// Reconnect implements engine.Redialer.
func (n *network) Reconnect(host, address string) { n.dialer.Reconnect(host, address) }

// LoggedInByKey is for engine.Config.
func (n *network) LoggedInByKey(host string) bool { return n.dialer.LoggedInByKey(host) }

// HostKey implements engine.HostKeys.
func (n *network) HostKey(ctx context.Context, h inventory.Host) (transport.HostKey, error) {
	if n.reinstall != nil {
		if err := n.reinstall(h.Name); err != nil {
			return transport.HostKey{}, err
		}
	}
	return n.dialer.HostKey(ctx, n.reached(h))
}

// TrustHostKey implements engine.HostKeys.
func (n *network) TrustHostKey(ctx context.Context, h inventory.Host, key transport.HostKey) error {
	return n.dialer.TrustHostKey(ctx, n.reached(h), key)
}

// reached is a host as this network reaches it: a lab has addresses and keys of its own.
func (n *network) reached(h inventory.Host) inventory.Host {
	if reached, ok := n.site.Host(h.Name); ok {
		return reached
	}
	return h
}

func (n *network) login(ctx context.Context, h inventory.Host) (transport.Conn, error) {
	defer n.waits.Await(h.Name)()
	dial := func() (transport.Conn, error) {
		conn, err := n.dialer.Dial(ctx, h)
		if err != nil {
			return nil, err
		}
		conn = n.waits.Conn(h.Name, api.Serve(conn, h.Name, func(why error) { n.slow(h.Name, why) }))
		return n.logAnswers(h.Name, frame.Rereading(frame.Packing(h.Name, conn))), nil
	}
	if n.sandbox == nil {
		return dial()
	}
	return n.sandbox.Dial(dial)
}

// Open is dial for a command that makes no run, which would tell of its connections and commands by itself.
func (n *network) Open(ctx context.Context, h inventory.Host) (transport.Conn, error) {
	began := time.Now()
	conn, err := n.Dial(ctx, h)
	if err != nil {
		return nil, err
	}
	return n.trace.Connected(h, conn, time.Since(began)), nil
}

// Conn returns the connection to a host, and makes it first if there is none.
func (n *network) Conn(ctx context.Context, name string) (transport.Conn, error) {
	n.mu.Lock()
	conn, ok := n.conns[name]
	n.mu.Unlock()
	if ok {
		return conn, nil
	}
	h, ok := n.site.Host(name)
	if !ok {
		return nil, invalid("%q is not a host of this site", name)
	}
	shared, err, _ := n.opening.Do(name, func() (any, error) {
		conn, err := n.Open(ctx, h)
		if err == nil {
			n.mu.Lock()
			n.conns[name] = conn
			n.mu.Unlock()
		}
		return conn, err
	})
	conn, _ = shared.(transport.Conn)
	return conn, err
}

// Close closes all connections and a lab that was made for this command.
func (n *network) Close() error {
	var err error
	for _, conn := range n.conns {
		err = errors.Join(err, conn.Close())
	}
	n.dialer.Close()
	n.lab.close()
	if n.close != nil {
		n.close()
	}
	return err
}

// tracer is what the flags call for. JSON has no place for it.
func (a *app) tracer() *output.Tracer {
	if a.level() < report.Trace || a.global.json {
		return nil
	}
	return &output.Tracer{Out: a.Err, Secrets: &a.secrets, Look: func() report.Look { return a.lookOn(a.ErrTerminal) }}
}
