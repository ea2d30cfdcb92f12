package lab

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab/machine"
)

// interfaceOf finds the interface that has an address; without one, the last.
func interfaceOf(m *machine.Machine, addr string) (list []machine.Interface, at int, err error) {
	list = m.Interfaces()
	if addr == "" {
		return list, len(list) - 1, nil
	}
	for i, one := range list {
		for _, p := range one.Addrs {
			if p.Addr().String() == addr {
				return list, i, nil
			}
		}
	}
	return nil, 0, fmt.Errorf("no interface of %s has the address %s", m.Name(), addr)
}

// changeNetwork changes the network, and lets the models know.
func (l *Lab) changeNetwork(change func(*network)) {
	l.net.change(change)
	l.world.NetworkChanged()
}

func linkMissing(_ context.Context, l *Lab, h *host, f Fault) (func() error, error) {
	before, at, err := interfaceOf(h.machine, f.Value)
	if err != nil {
		return nil, err
	}
	after := slices.Clone(before)
	after[at].Addrs = nil
	h.machine.SetInterfaces(after)
	l.world.NetworkChanged()
	return func() error { h.machine.SetInterfaces(before); l.world.NetworkChanged(); return nil }, nil
}

func linkDown(_ context.Context, l *Lab, h *host, f Fault) (func() error, error) {
	list, at, err := interfaceOf(h.machine, f.Value)
	if err != nil {
		return nil, err
	}
	set := func(down bool) error {
		h.machine.SetInterfaceDown(list[at].Name, down)
		l.world.NetworkChanged()
		return nil
	}
	return func() error { return set(false) }, set(true)
}

func muteCorosync(_ context.Context, l *Lab, h *host, _ Fault) (func() error, error) {
	set := func(on bool) error {
		l.changeNetwork(func(n *network) { n.mute[h.spec.Name] = on })
		return nil
	}
	return func() error { return set(false) }, set(true)
}

func firewall(_ context.Context, l *Lab, _ *host, f Fault) (func() error, error) {
	if f.Target != "" && l.net.host(f.Target) == nil {
		return nil, fmt.Errorf("no host %q in the lab", f.Target)
	}
	rules := &machine.Firewall{}
	for _, text := range strings.FieldsFunc(f.Value, func(r rune) bool { return r == ',' || r == ' ' }) {
		network, err := netip.ParsePrefix(text)
		if err != nil {
			return nil, fmt.Errorf("invalid network %q: write it as 10.0.1.0/24", text)
		}
		rules.Management = append(rules.Management, network)
	}
	set := func(rules *machine.Firewall) error {
		for _, n := range l.world.Nodes() {
			if h := l.net.host(n.Name()); f.Target == "" || h == l.net.host(f.Target) {
				h.machine.SetFirewall(rules)
			}
		}
		return nil
	}
	return func() error { return set(nil) }, set(rules)
}

func partition(_ context.Context, l *Lab, _ *host, f Fault) (func() error, error) {
	parts := map[string]int{}
	for i, group := range strings.Split(f.Value, "|") {
		for name := range strings.SplitSeq(group, ",") {
			h := l.net.host(strings.TrimSpace(name))
			if h == nil {
				return nil, fmt.Errorf("no host %q in the lab", name)
			}
			parts[h.spec.Name] = i + 1
		}
	}
	set := func(parts map[string]int) error {
		l.changeNetwork(func(n *network) { n.parts = parts })
		return nil
	}
	return func() error { return set(map[string]int{}) }, set(parts)
}

func slowPath(_ context.Context, l *Lab, h *host, f Fault) (func() error, error) {
	d, err := time.ParseDuration(f.Value)
	if err != nil {
		return nil, err
	}
	l.changeNetwork(func(n *network) { n.rtt[h.spec.Name] = d })
	return func() error {
		l.changeNetwork(func(n *network) { delete(n.rtt, h.spec.Name) })
		return nil
	}, nil
}

func smallPath(_ context.Context, l *Lab, h *host, f Fault) (func() error, error) {
	bytes, err := strconv.Atoi(f.Value)
	if err != nil {
		return nil, err
	}
	before := h.machine.Interfaces()
	after := slices.Clone(before)
	for i := range after {
		after[i].MTU = bytes
	}
	h.machine.SetInterfaces(after)
	l.changeNetwork(func(n *network) { n.mtu[h.spec.Name] = bytes })
	return func() error {
		h.machine.SetInterfaces(before)
		l.changeNetwork(func(n *network) { delete(n.mtu, h.spec.Name) })
		return nil
	}, nil
}
