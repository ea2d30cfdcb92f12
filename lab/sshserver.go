package lab

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"

	"github.com/pxrun/pxrun/lab/machine"
)

// serve answers SSH on a listener until the lab ends.
func (h *host) serve(listener net.Listener) {
	_ = h.server.Serve(h.lab.ctx, wireListener{listener, h}) // ends with the lab; there is nobody to tell
}

// hostKeys are the machine's host keys as lines of known_hosts without the names. The RSA key is left out: to read it is
// to make it, which takes long.
func (h *host) hostKeys() []string {
	var out []string
	for _, kind := range []string{"ed25519", "ecdsa"} {
		line, err := h.machine.FS.ReadFile("/etc/ssh/ssh_host_" + kind + "_key.pub")
		if err != nil {
			continue
		}
		if fields := strings.Fields(string(line)); len(fields) > 1 {
			out = append(out, fields[0]+" "+fields[1])
		}
	}
	return out
}

func (h *host) dropConnections() { h.server.DropAll() }

func (h *host) setHanging(on bool) { h.server.Hang(on) }

func (h *host) setRefusing(on bool) {
	h.mu.Lock()
	h.refused = on
	h.mu.Unlock()
	h.server.Refuse(on)
}

func (h *host) refusing() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.refused
}

func (h *host) setPenalties(on bool) { h.server.SetPenalties(on) }

// close ends the machine's connections and its port.
func (h *host) close() {
	h.mu.Lock()
	listener := h.listener
	h.mu.Unlock()
	if listener != nil {
		_ = listener.Close()
	}
	h.dropConnections()
}

// setShellBanner makes every shell that a login starts print a line first; "" takes it away.
func (h *host) setShellBanner(text string) {
	if text != "" {
		text += "\n"
	}
	h.server.SetNoise(text)
}

// forward opens what an SSH client asks this machine to connect it to: its own pveproxy, or the sshd or pveproxy of
// another one, if the network lets it through.
func (h *host) forward(ctx context.Context, name string, port int) (net.Conn, error) {
	if addr, err := netip.ParseAddr(name); name == "localhost" || err == nil && addr.IsLoopback() {
		return h.dialProxy(netip.MustParseAddr("127.0.0.1"), port)
	}
	target := h.lab.at(name)
	from, err := netip.ParseAddr(h.spec.Address)
	if err != nil {
		return nil, err
	}
	if own := h.machine.Addresses(); !h.startup.AsInstalled() && !h.machine.Owns(from) && len(own) > 0 {
		from = own[0]
	}
	if target == nil {
		return nil, fmt.Errorf("%s: Name or service not known", name)
	}
	to := target.addressOf(name)
	if !h.lab.net.Path(from, to).Reachable || target.absent() {
		return nil, os.NewSyscallError("connect", syscall.EHOSTUNREACH)
	}
	if !h.machine.Passes(target.machine, machine.Connection(from, to, port)) {
		_ = h.machine.Sleep(ctx, synTimeout) // a client that gives up earlier hears nothing
		return nil, os.NewSyscallError("connect", syscall.ETIMEDOUT)
	}
	if port != sshPort && (target == h || !target.machine.Drops(from, port)) {
		return target.dialProxy(to, port)
	}
	if port != sshPort || !target.machine.Accepting() || target.refusing() {
		return nil, os.NewSyscallError("connect", syscall.ECONNREFUSED)
	}
	target.reachedAt(name)
	if target.listen() == "" { // a lab without ports
		near, far := net.Pipe()
		h.lab.wg.Go(func() { target.server.ServeConn(h.lab.ctx, target.wire(relayed{far, from})) })
		return near, nil
	}
	var d net.Dialer
	return d.DialContext(ctx, "tcp", target.listen())
}

const sshPort = 22

// changeHostKeys gives the machine new host keys, as a new installation has them.
func (h *host) changeHostKeys() (undo func() error, err error) {
	saved := map[string][]byte{}
	for _, kind := range []string{"ed25519", "ecdsa"} {
		for _, suffix := range []string{"", ".pub"} {
			name := "/etc/ssh/ssh_host_" + kind + "_key" + suffix
			if content, err := h.machine.FS.ReadFile(name); err == nil {
				saved[name] = content
			}
		}
	}
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return nil, err
	}
	if err := h.machine.SetHostKey(key); err != nil {
		return nil, err
	}
	return func() error {
		var failed error
		for name, content := range saved {
			failed = errors.Join(failed, h.machine.FS.WriteFile(name, content, 0o600))
		}
		return failed
	}, nil
}
