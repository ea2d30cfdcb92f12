package lab

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/lab/hardware"
)

// Reinstall cuts a node's power and installs Proxmox VE on it anew. It has new host keys, and the lab's key for root. Disks other
// than the system's keep their contents. Addresses on the NICs of its spec are gone; other addresses are as installed before.
func (l *Lab) Reinstall(name string) error { return l.installAnew(name, false) }

// installAnew is Reinstall. A new machine has blank disks instead, and its user has exchanged its keys in the known hosts.
func (l *Lab) installAnew(name string, newMachine bool) error {
	l.reinstalling.Lock()
	defer l.reinstalling.Unlock()
	old := l.net.host(name)
	if old == nil || old.spec.PVE == "" {
		return notANode(name)
	}
	old.machine.PowerOff()
	old.close()
	l.wg.Go(old.machine.Close)
	l.world.Forget(old.spec.Name)
	l.ha.Forget(old.spec.Name)
	spec := old.spec
	spec.Guests, spec.Packages = nil, nil
	spec.Links = slices.DeleteFunc(slices.Clone(spec.Links), func(link string) bool { return onNICs(spec.NICs, link) })
	l.reinstalled++
	if err := l.addHost(len(l.spec.Hosts)+l.reinstalled, spec); err != nil {
		return err
	}
	h := l.net.host(spec.Name)
	l.net.change(func(n *network) { maps.DeleteFunc(n.hosts, func(_ string, owner *host) bool { return owner == old }) })
	if e := l.expected.Load(); e != nil {
		if err := h.expect(*e); err != nil {
			return err
		}
	}
	if !newMachine {
		h.disks.Inherit(old.disks)
	}
	l.world.NetworkChanged()
	if old.listen() == "" {
		return nil
	}
	listener, err := new(net.ListenConfig).Listen(l.ctx, "tcp", old.listen())
	if err != nil {
		return err
	}
	h.setListener(listener)
	l.wg.Go(func() { h.serve(listener) })
	return l.renewKeys(newMachine)
}

func onNICs(nics []hardware.NIC, address string) bool {
	a := netip.MustParseAddr(address) // validated
	for _, nic := range nics {
		for _, networks := range nic.Networks {
			if slices.ContainsFunc(networks, func(p netip.Prefix) bool { return p.Contains(a) }) {
				return true
			}
		}
	}
	return false
}

// ReinstallIfRemoved is Reinstall for a node that is off, and that no running node has in its corosync.conf.
func (l *Lab) ReinstallIfRemoved(name string) error {
	if h := l.net.host(name); h == nil || h.machine.Up() {
		return nil
	}
	for _, h := range l.all() {
		if text, err := h.machine.FS.ReadFile("/etc/corosync/corosync.conf"); err == nil && h.machine.Up() &&
			slices.Contains(strings.Fields(string(text)), name) {
			return nil
		}
	}
	return l.Reinstall(name)
}

func reinstall(_ context.Context, l *Lab, h *host, f Fault) (func() error, error) {
	return nil, l.reinstall(h.spec.Name, f.Kind == "new-machine")
}

// all are the machines, in the order of the spec.
func (l *Lab) all() []*host {
	l.net.mu.Lock()
	defer l.net.mu.Unlock()
	return l.hosts
}

// put adds a machine, in the place of the one with its name if there is one.
func (l *Lab) put(h *host) {
	l.net.mu.Lock()
	defer l.net.mu.Unlock()
	l.hosts = slices.Clone(l.hosts)
	if i := slices.IndexFunc(l.hosts, func(old *host) bool { return old.spec.Name == h.spec.Name }); i >= 0 {
		l.hosts[i] = h
		return
	}
	l.hosts = append(l.hosts, h)
}
