package lab

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/machine"
)

// NewHost is a machine that is added to a lab that exists.
type NewHost struct {
	Spec HostSpec `json:"spec"`
	// Like names a node whose present release, subscription and offered updates the new one gets.
	Like string `json:"like,omitempty"`
	// Passwords are those of the users, which the JSON form of a spec leaves out.
	Passwords map[string]string `json:"passwords,omitempty"`
	// Network replaces the installer's /etc/network/interfaces.
	Network string `json:"network,omitempty"`
	// Assumed is added to that of the lab's spec.
	Assumed []string `json:"assumed,omitempty"`
}

// AddHost installs a further machine, which is in no cluster. It does nothing if the lab has one of that name.
func (l *Lab) AddHost(ctx context.Context, n NewHost) error {
	l.reinstalling.Lock()
	defer l.reinstalling.Unlock()
	if l.net.host(n.Spec.Name) != nil {
		return nil
	}
	grown := l.Spec()
	grown.Hosts = append(slices.Clone(grown.Hosts), l.specOf(n))
	if err := grown.Validate(); err != nil {
		return err
	}
	grown = grown.withDefaults()
	spec := grown.Hosts[len(grown.Hosts)-1]
	if owner := l.net.host(spec.Address); owner != nil && owner.machine.Owns(prefix(spec.Address).Addr()) {
		return fmt.Errorf("hosts %q and %q both have the address %s", owner.spec.Name, spec.Name, spec.Address)
	}
	if err := l.addHost(len(grown.Hosts)+l.reinstalled, spec); err != nil {
		return err
	}
	l.mu.Lock()
	l.spec.Hosts = grown.Hosts
	l.spec.Assumed = slices.Compact(slices.Sorted(slices.Values(slices.Concat(grown.Assumed, n.Assumed))))
	l.mu.Unlock()
	h := l.net.host(spec.Name)
	if e := l.expected.Load(); e != nil {
		if err := h.expect(*e); err != nil {
			return err
		}
	}
	l.world.NetworkChanged()
	if l.all()[0].listen() != "" {
		listener, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
		if err != nil {
			return err
		}
		h.setListener(listener)
		l.wg.Go(func() { h.serve(listener) })
	}
	return errors.Join(h.configureNetwork(ctx, n.Network), l.announce(h))
}

// specOf completes the spec of a new machine.
func (l *Lab) specOf(n NewHost) HostSpec {
	spec := n.Spec
	spec.Users = slices.Clone(spec.Users)
	for i, u := range spec.Users {
		if password, given := n.Passwords[u.Name]; given {
			spec.Users[i].Password = password
		}
	}
	if node := l.world.Node(n.Like); node != nil {
		like := l.net.host(n.Like)
		spec.PVE = node.Release().Version
		spec.Subscription = like.spec.Subscription
		spec.Updates = like.updates.Pending()
	}
	return spec
}

func (h *host) configureNetwork(ctx context.Context, text string) error {
	if text == "" {
		return nil
	}
	if err := h.machine.FS.WriteFile("/etc/network/interfaces", []byte(text), 0o644); err != nil {
		return err
	}
	var out strings.Builder
	reload := machine.Proc{Argv: []string{"/usr/sbin/ifreload", "-a"}, Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out}
	if h.machine.Exec(ctx, reload) != 0 {
		return fmt.Errorf("ifreload: %s", strings.TrimSpace(out.String()))
	}
	return nil
}

// announce adds a machine to the files of Access. The known keys of the others stay, even those that are outdated.
func (l *Lab) announce(h *host) error {
	l.mu.Lock()
	a := l.access
	l.mu.Unlock()
	if a.Dir == "" {
		return nil
	}
	a.Spec = l.Spec()
	a.StandIns = l.StandIns()
	a.Listen = maps.Clone(a.Listen)
	for _, name := range append(h.spec.addresses(), h.spec.Name) {
		a.Listen[name] = h.listen()
	}
	l.setAccess(a)
	known, err := os.ReadFile(a.KnownHosts)
	if err != nil {
		return err
	}
	return errors.Join(
		replaceFile(a.KnownHosts, append(known, knownHostsOf(h)...)),
		replaceFile(a.SSHConfig, []byte(l.sshConfig(a))),
		l.renewKeys(false),
		a.write(),
	)
}

// replaceFile writes a file that other processes may be reading.
func replaceFile(name string, data []byte) error {
	if err := os.WriteFile(name+".new", data, 0o600); err != nil { //nolint:gosec // in the lab's own folder
		return err
	}
	return os.Rename(name+".new", name)
}
