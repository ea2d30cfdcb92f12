// Package firewall is the lab's pve-firewall (6.0.4, iptables): it turns cluster.fw and host.fw into a node's packet
// filter. Guests' rules are loaded, and meet no packet.
package firewall

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"path"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/machine"
)

const (
	unit   = "pve-firewall.service"
	period = 10 * time.Second
)

// daemon is the service on one node.
type daemon struct {
	node *cluster.Node
	m    *machine.Machine

	mu     sync.Mutex
	life   int // counts starts and stops
	active *ruleset
	// local is the network that the daemon found first. It does not look again until it restarts.
	local netip.Prefix
	// tracked are the links of corosync that the kernel knows as established: no later rule ends them.
	tracked []link
}

// Install gives a node the service and the program. The service rests until the lab's first cluster.fw is written.
func Install(node *cluster.Node) {
	d := &daemon{node: node, m: node.Machine()}
	start := func(context.Context) error {
		d.log("starting server")
		d.start(0)
		return nil
	}
	d.m.AddUnit(machine.Unit{
		Name: unit, Description: "Proxmox VE firewall", Enabled: true, OnStart: start, OnReload: start,
		OnStop: func(context.Context) error { d.stop(); return nil },
	})
	d.m.OnPower(func(up bool) {
		if !up {
			d.stop()
		}
	})
	d.m.Register("/usr/sbin/pve-firewall", d.program)
	d.m.Register("/usr/sbin/iptables-restore", testRestore)
	d.m.Register("/usr/sbin/iptables-save", d.save)
	d.m.Register("/usr/sbin/conntrack", d.conntrack)
	addOptionPaths(node)
	node.World().OnFirewall(func() { d.start(period - d.m.Uptime()%period) })
	d.start(period) // in a lab that has a firewall already
}

// start begins the rounds, the first one after a delay.
func (d *daemon) start(delay time.Duration) {
	if !d.node.World().HasFirewall() {
		return
	}
	d.mu.Lock()
	d.life++
	d.local = netip.Prefix{}
	life := d.life
	d.mu.Unlock()
	if delay == 0 {
		d.round(life)
		return
	}
	d.later(delay, life)
}

func (d *daemon) later(delay time.Duration, life int) {
	d.m.Clock().AfterFunc(delay, func() {
		if d.m.UnitActive(unit) { // the rules of a killed daemon stay
			d.round(life)
		}
	})
}

func (d *daemon) round(life int) {
	d.mu.Lock()
	local := d.local
	d.mu.Unlock()
	local = cmp.Or(local, d.network())
	_, next := d.load(local)
	readable, talking := d.node.Mounted(), d.m.UnitActive("corosync.service")
	d.mu.Lock()
	current := life == d.life
	if current && next != nil {
		d.local = local
	}
	changed := current && readable && next.loadable() && d.apply(next, talking)
	d.mu.Unlock()
	if current && !next.loadable() {
		_ = d.m.FS.MkdirAll(path.Dir(commandList), 0o755) // the daemon fails either way
		_ = d.m.FS.WriteFile(commandList, []byte(strings.Join(next.commands, "\n")+"\n"), 0o644)
		d.log("status update error: iptables_restore_cmdlist: " + tryHelp)
	}
	if changed {
		d.node.World().NetworkChanged()
	}
	if current {
		d.later(period, life)
	}
}

func (d *daemon) log(text string) {
	if d.node.World().HasFirewall() {
		d.m.Log(machine.Entry{Unit: unit, Ident: "pve-firewall", Priority: 6, Text: text})
	}
}

func (d *daemon) stop() {
	d.mu.Lock()
	d.life++
	changed := d.apply(nil, false)
	d.mu.Unlock()
	if changed {
		d.node.World().NetworkChanged()
	}
}

// apply replaces the node's rules and reports whether they differ. talking says that corosync runs. The lock is held.
func (d *daemon) apply(next *ruleset, talking bool) bool {
	if reflect.DeepEqual(next, d.active) {
		return false
	}
	var tracked []link
	if d.active != nil && next != nil && talking {
		passes := d.filter(d.active, d.tracked)
		tracked = slices.DeleteFunc(slices.Clone(d.active.links), func(l link) bool {
			return passes(true, machine.Datagram(l.own, l.peer, l.port)) != machine.Accept &&
				passes(false, machine.Datagram(l.peer, l.own, l.port)) != machine.Accept
		})
	}
	d.active, d.tracked = next, tracked
	d.m.SetFilter(d.filter(next, tracked))
	return true
}

func (d *daemon) filter(set *ruleset, tracked []link) machine.Filter {
	if set == nil {
		return nil
	}
	return func(outgoing bool, p machine.Packet) machine.Verdict {
		direction, flow := "in", link{p.To, p.From, p.Port}
		if outgoing {
			direction, flow = "out", link{p.From, p.To, p.Port}
		}
		if p.Protocol == "udp" && slices.Contains(tracked, flow) {
			return machine.Accept
		}
		iface, _ := d.interfaceOf(flow.own)
		return set.judge(direction, iface, p)
	}
}

func (d *daemon) interfaceOf(own netip.Addr) (name string, network netip.Prefix) {
	for _, i := range d.m.Interfaces() {
		for _, p := range i.Addrs {
			if p.Addr() == own {
				return i.Name, p.Masked()
			}
		}
	}
	return "", netip.MustParsePrefix("127.0.0.0/8")
}

func (d *daemon) network() netip.Prefix {
	_, network := d.interfaceOf(d.node.Address())
	return network
}

// load reads the files. There is no ruleset while the firewall is disabled.
func (d *daemon) load(local netip.Prefix) (*config, *ruleset) {
	c := parse(d.node.Peek(clusterFile), d.node.Peek("nodes/"+d.node.Name()+"/host.fw"))
	if !c.enabled(d.m.Now()) {
		return c, nil
	}
	set := c.compile(local, d.links())
	set.commands = append(set.commands, d.guestCommands()...)
	return c, set
}

func (d *daemon) links() (list []link) {
	conf, err := cluster.ParseConf(string(d.node.Peek("corosync.conf")))
	if err != nil {
		return nil
	}
	self, _ := conf.Node(d.node.Name())
	for _, other := range conf.Nodes() {
		for _, number := range conf.Links() {
			own, peer := d.m.Resolve(self.Rings[number]), d.m.Resolve(other.Rings[number])
			if other.Name != self.Name && len(own) > 0 && len(peer) > 0 {
				list = append(list, link{own[0], peer[0], cluster.KnetPort + number})
			}
		}
	}
	return list
}

func (d *daemon) program(ctx context.Context, p *machine.Proc) int {
	if len(p.Args()) != 1 {
		return p.Fail(255, "only status, compile, start, stop and restart are simulated")
	}
	switch verb := p.Args()[0]; verb {
	case "start", "stop":
		return p.Run(ctx, "systemctl", verb, "pve-firewall")
	case "restart":
		return p.Run(ctx, "systemctl", "reload-or-restart", "pve-firewall")
	case "status", "compile":
		d.report(p, verb)
		return 0
	default:
		return p.Fail(255, "%s is not simulated", verb)
	}
}

// report is "status", and "compile" without the chains.
func (d *daemon) report(p *machine.Proc, verb string) {
	c, next := d.load(d.network())
	for _, complaint := range c.complaints {
		fmt.Fprintln(p.Stderr, complaint)
	}
	d.mu.Lock()
	pending := !reflect.DeepEqual(next, d.active)
	d.mu.Unlock()
	if verb == "status" {
		state := either(d.m.UnitActive(unit), either(pending, "running (pending changes)", "running"), "stopped")
		p.Printf("Status: %s/%s\n", either(next != nil, "enabled", "disabled"), state)
		return
	}
	p.Println("ipset cmdlist:")
	for _, table := range []string{"iptables", "ip6tables", "ebtables", "iptables table raw", "ip6tables table raw"} {
		p.Printf("\n%s cmdlist:\n", table)
	}
	p.Println(either(pending, "detected changes", "no changes") + either(next == nil, "\nfirewall disabled", ""))
}

func either(condition bool, yes, no string) string {
	if condition {
		return yes
	}
	return no
}
