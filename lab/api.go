package lab

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"

	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pveproxy"
)

// installProxy makes a node serve its API. Faults that match a line of pvesh also hit the same call over HTTPS.
func (h *host) installProxy(node *cluster.Node) {
	h.proxy = pveproxy.Install(node, pveproxy.Options{
		Peer: func(name string) *pveproxy.Server {
			if peer := h.lab.net.host(name); peer != nil {
				return peer.proxy
			}
			return nil
		},
		Intercept: func(ctx context.Context, pvesh []string) *pveproxy.Failure {
			if failure, handled := h.lab.beforeProgram(ctx, h.spec.Name, pvesh); handled {
				return &pveproxy.Failure{Text: failure.text, Exit: failure.exit, Killed: failure.killed}
			}
			return nil
		},
		OnRequest: h.lab.costs.addRequest,
		ShowCommand: func(ctx context.Context, p *machine.Proc) int {
			return h.lab.guests.Host(h.spec.Name).ShowCommand(ctx, p)
		},
	})
}

// dialProxy connects to a port at one of the host's addresses. Only pveproxy answers.
func (h *host) dialProxy(at netip.Addr, port int) (net.Conn, error) {
	if h.proxy == nil || port != pveproxy.Port {
		return nil, os.NewSyscallError("connect", syscall.ECONNREFUSED)
	}
	return h.proxy.Dial(at)
}

// DialAPI connects to port 8006 on a node's loopback, as a forwarded SSH channel does. The client speaks TLS on it.
func (l *Lab) DialAPI(ctx context.Context, node string) (net.Conn, error) {
	h := l.net.host(node)
	if h == nil {
		return nil, &net.DNSError{Name: node, Err: "no such host in the lab", IsNotFound: true}
	}
	return h.forward(ctx, "localhost", pveproxy.Port)
}

// costs counts what makes a real cluster slow.
type costs struct {
	mu       sync.Mutex
	perl     map[string]int
	requests int
}

func (c *costs) add(program string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.perl == nil {
		c.perl = map[string]int{}
	}
	c.perl[program]++
}

func (c *costs) addRequest() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.requests++
}

// PerlStarts counts the Perl programs that were started on all hosts, by name ("pvesh", "qm", "perl"), since the lab
// began or since ResetCosts.
func (l *Lab) PerlStarts() map[string]int {
	l.costs.mu.Lock()
	defer l.costs.mu.Unlock()
	return maps.Clone(l.costs.perl)
}

// APIRequests counts the HTTPS requests that all nodes have received, since the lab began or since ResetCosts.
func (l *Lab) APIRequests() int {
	l.costs.mu.Lock()
	defer l.costs.mu.Unlock()
	return l.costs.requests
}

// ResetCosts sets PerlStarts and APIRequests to zero.
func (l *Lab) ResetCosts() {
	l.costs.mu.Lock()
	defer l.costs.mu.Unlock()
	l.costs.perl, l.costs.requests = nil, 0
}

func stopProxy(ctx context.Context, l *Lab, h *host, _ Fault) (func() error, error) {
	return func() error { return h.machine.StartUnit(l.ctx, pveproxy.Unit) }, h.machine.StopUnit(ctx, pveproxy.Unit)
}

func forbidForwarding(_ context.Context, _ *Lab, h *host, _ Fault) (func() error, error) {
	const name = "/etc/ssh/sshd_config"
	files := h.machine.FS
	before, err := files.ReadFile(name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	err = files.WriteFile(name, append([]byte("AllowTcpForwarding no\n"), before...), 0o644)
	return func() error { return files.WriteFile(name, before, 0o644) }, err
}
