package hardware

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab/internal/perl"
	"github.com/pxrun/pxrun/lab/machine"
)

// reloadTime is how long ifreload takes until it changes anything.
const reloadTime = time.Second

const unrecognized = "warning: %s: interface not recognized - please check interface configuration"

// commitNetwork is pvenetcommit.service.
func (s *Startup) commitNetwork() error {
	if staged := interfacesFile + ".new"; s.loader.exists(staged) {
		return s.m.FS.Rename(staged, interfacesFile)
	}
	return nil
}

// startNetwork is networking.service. It applies only the stanzas that have changed, so that what a fault has done to an
// interface stays.
func (s *Startup) startNetwork() error {
	next := s.configured()
	s.mu.Lock()
	s.running = slices.DeleteFunc(slices.Clone(s.running), func(one stanza) bool { return one.origin == byGuest })
	s.mu.Unlock()
	if reflect.DeepEqual(next, s.wiring().config) {
		return nil
	}
	_, err := s.apply(next, false) // a node boots without the interfaces that fail
	return err
}

var hookLine = regexp.MustCompile(`(?m)^\s*(pre-|post-)?up\s`)

// ifreload applies the configuration. Like the real one, it keeps what it could do when it fails, and its syntax check only
// warns of devices that do not exist.
func (s *Startup) ifreload(ctx context.Context, p *machine.Proc) int {
	all, act := false, true
	for _, arg := range p.Args() {
		switch arg {
		case "-a", "--all":
			all = true
		case "-s", "--syntax-check", "-n", "--no-act":
			act = false
		default:
			return p.Fail(1, "%s is not simulated", arg)
		}
	}
	text, err := p.View().ReadFile(interfacesFile)
	switch {
	case !all:
		return p.Fail(2, "error: one of the arguments -a/--all -c/--currently-up --allow is required")
	case p.UID != 0:
		return p.Fail(1, "error: must be root to run this command")
	case err != nil:
		return exit(p, err)
	case !act:
		running := s.wiring()
		for _, one := range s.configured() {
			if running.of(one.name).name == "" && !slices.Contains(running.cards, one.name) {
				fmt.Fprintf(p.Stderr, unrecognized+"\n", one.name)
			}
		}
		return 0
	case s.m.Sleep(ctx, reloadTime) != nil:
		return 1
	}
	s.around.Reloading()
	if hookLine.Match(text) {
		s.m.NotTried("the hooks of network interfaces, such as post-up")
	}
	messages, err := s.apply(s.configured(), true)
	for _, line := range messages {
		fmt.Fprintln(p.Stderr, line)
	}
	failed := slices.ContainsFunc(messages, func(line string) bool { return strings.HasPrefix(line, "error") })
	return max(exit(p, err), perl.Bool(failed))
}

// possible is the part of a configuration that can be built from the cards, and what ifupdown2 says of the rest.
func possible(wanted config, cards []string) (c config, messages []string) {
	say := func(format string, args ...any) { messages = append(messages, fmt.Sprintf(format, args...)) }
	for _, one := range wanted {
		missing := slices.DeleteFunc(slices.Clone(one.lower), func(name string) bool { return c.of(name).name != "" })
		switch {
		case one.kind == "" && !slices.Contains(cards, one.name):
			if one.auto {
				say(unrecognized, one.name)
			}
			continue
		case len(missing) == 0:
		case one.kind == kindVLAN:
			say("error: rawdevice %s not present", missing[0])
			continue
		case one.kind == kindBond:
			for _, name := range missing {
				say("error: %s: skipping slave %s, does not exist", one.name, name)
			}
		default:
			for _, name := range missing {
				say("error: %s: bridge port %s does not exist", one.name, name)
			}
		}
		c = append(c, one)
	}
	return c, messages
}

// apply makes a configuration the running one. Without all, as at a boot, it leaves the interfaces alone whose stanzas are
// as they were, and removes those that the configuration lacks.
func (s *Startup) apply(wanted config, all bool) (messages []string, err error) {
	if all {
		s.plugGuests()
	}
	s.applying.Lock()
	defer s.applying.Unlock()
	old, list := s.wiring(), s.m.Interfaces()
	next := old
	next.config, messages = possible(wanted, old.cards)
	configured := len(next.config)
	if all {
		next.config = append(next.config, s.leftovers(old, next.config)...)
	}
	for at, one := range next.config[:configured] {
		was := old.of(one.name)
		i := slices.IndexFunc(list, func(i machine.Interface) bool { return i.Name == one.name })
		made := machine.Interface{Name: one.name, MTU: next.linkMTU(one.name), Addrs: one.addrs}
		if all && was.kind == one.kind {
			next.inherit(&next.config[at], old)
		}
		if all && i >= 0 && len(one.addrs) > 0 && slices.Index(list[i].Addrs, one.addrs[0]) == 0 {
			next.config[at].routes = was.routes // with another first address all are removed, and the routes go with them
		}
		switch was.mac = ""; {
		case !all && reflect.DeepEqual(one, was):
		case i >= 0:
			list[i] = made
		case one.kind != "" || one.auto:
			list = append(list, made)
		}
	}
	return messages, s.commit(old, next, list, true)
}

// leftovers are the running devices that a reload does not touch. It takes down only what has lost its stanza and was
// marked auto, or never had one. The others stay as they are, with addresses, MTU and routes.
func (s *Startup) leftovers(old wiring, next config) (left config) {
	lines := s.lines(interfacesFile, 0)
	exists := func(name string) bool { return next.of(name).name != "" || left.of(name).name != "" }
	for _, one := range old.config {
		inFile := slices.ContainsFunc(lines, func(f []string) bool { return f[0] == "iface" && f[1] == one.name })
		if exists(one.name) || !inFile && (one.auto || one.origin == byName) || one.kind == kindVLAN && !exists(one.lower[0]) {
			continue
		}
		if one.kind != kindVLAN {
			one.lower = slices.DeleteFunc(slices.Clone(one.lower), func(l string) bool { return next.master(l).name != "" || !exists(l) })
		}
		one.mtu = old.linkMTU(one.name)
		left = append(left, one)
	}
	return left
}

// inherit keeps in a device what a reload does not change.
func (w wiring) inherit(one *stanza, old wiring) {
	was, mac := old.of(one.name), old.mac(one.name)
	if was.kind == kindBond && was.primary == "" {
		one.primary = "" // ifupdown2 takes a value that the kernel does not show for one that it cannot set
	}
	one.mac = was.mac
	switch ofPort := slices.ContainsFunc(one.lower, func(l string) bool { return w.mac(l) == mac }); {
	case one.kind == kindBond, one.kind == kindBridge && (ofPort || len(one.lower) == 0):
		one.mac = mac
	case one.kind == kindBridge:
		one.mac = "" // Proxmox's policy gives it that of its first port
	}
}

// commit replaces the running devices.
func (s *Startup) commit(old, next wiring, list []machine.Interface, rewired bool) error {
	for _, gone := range old.config {
		if now := next.of(gone.name); now.name == "" {
			list = slices.DeleteFunc(list, func(i machine.Interface) bool { return i.Name == gone.name })
		} else if now.kind == gone.kind {
			continue
		}
		s.removed.Store(gone.name, s.m.Clock().Elapsed())
	}
	// The machine takes its first address for its main one.
	slices.SortStableFunc(list, func(a, b machine.Interface) int {
		return len(next.of(b.Name).gateways) - len(next.of(a.Name).gateways)
	})
	s.mu.Lock()
	s.running = next.config
	s.mu.Unlock()
	s.m.SetInterfaces(list)
	if !rewired {
		return nil
	}
	defer s.changed()
	return s.publish(old, next)
}

// publish shows the running devices in /sys/class/net and /proc/net/bonding.
func (s *Startup) publish(old, next wiring) (err error) {
	for _, one := range old.config {
		dir := netDir + one.name
		if one.kind == "" {
			dir += "/master"
		}
		err = errors.Join(err, s.m.FS.RemoveAll(dir))
	}
	var bonds []Bond
	for _, one := range next.config {
		dir, up := netDir+one.name+"/", next.carrier(one.name) || len(one.lower) == 0 && one.kind != ""
		lower := slices.DeleteFunc(slices.Clone(one.lower), func(name string) bool { return next.of(name).name == "" })
		files := map[string]any{"mtu": next.linkMTU(one.name), "operstate": status(!up), "carrier": perl.Bool(up)}
		switch one.kind {
		case kindBridge:
			files["bridge/vlan_filtering"] = perl.Bool(one.aware)
			for _, port := range lower {
				files["brif/"+port+"/state"] = 3 // forwarding
			}
		case kindBond:
			files["bonding/slaves"] = strings.Join(lower, " ")
			files["bonding/mode"] = fmt.Sprint(one.mode, " ", slices.Index(bondModes, one.mode))
			bonds = append(bonds, Bond{Name: one.name, Mode: one.mode, Members: lower, Speed: defaultSpeed})
		case "":
			files["speed"], files["duplex"] = defaultSpeed, "full"
		}
		for name, content := range files {
			err = errors.Join(err, s.write(dir+name, fmt.Sprintln(content)))
		}
		if master := next.master(one.name); master.name != "" {
			err = errors.Join(err, s.m.FS.Symlink("../"+master.name, dir+"master"))
		}
	}
	s.around.Bonds.configure(bonds)
	return err
}

// ifquery prints the configuration, or with -c whether each interface exists and has its addresses and ports.
func (s *Startup) ifquery(_ context.Context, p *machine.Proc) (status int) {
	text, err := p.View().ReadFile(interfacesFile)
	args := slices.Sorted(slices.Values(p.Args()))
	switch {
	case err != nil:
		return exit(p, err)
	case slices.Equal(args, []string{"-a"}):
		p.Printf("%s", text)
		return 0
	case len(args) != 2 || !slices.Contains(args, "-c"):
		return p.Fail(1, "not simulated: anything but -a, -c -a and -c NAME")
	}
	running := s.wiring()
	for _, one := range s.configured() {
		if !one.auto || args[0] != "-a" && args[1] != one.name {
			continue
		}
		verdict := "pass"
		ports := s.AsInstalled() || !slices.ContainsFunc(one.lower, func(l string) bool { return running.of(l).name == "" })
		if !ports || !slices.Equal(one.lower, running.of(one.name).lower) || !slices.ContainsFunc(s.m.Interfaces(), one.runsAs) {
			verdict, status = "fail", 1
		}
		p.Printf("auto %s\niface %-61[1]s [%s]\n\n", one.name, verdict)
	}
	return status
}

var (
	guestPort = regexp.MustCompile(`^(tap|veth)(\d+)i(\d+)$`)
	guestMAC  = regexp.MustCompile(`(?m)^net(\d+):.*=((?:[[:xdigit:]]{2}:){5}[[:xdigit:]]{2})`)
)

// printLearned lists the MAC addresses behind the ports of the node's running guests. No frames come over the cables.
func (s *Startup) printLearned(p *machine.Proc) {
	if s.around.Taps == nil {
		return
	}
	for _, tap := range s.around.Taps() {
		port := guestPort.FindStringSubmatch(tap.Name)
		if port == nil {
			continue
		}
		folder := map[string]string{"tap": "qemu-server", "veth": "lxc"}[port[1]]
		text, _ := s.m.FS.ReadFile("/etc/pve/" + folder + "/" + port[2] + ".conf") // it may have just migrated
		current, _, _ := strings.Cut(string(text), "\n[")
		for _, nic := range guestMAC.FindAllStringSubmatch(current, -1) {
			if nic[1] == port[3] {
				p.Printf("%s dev %s master %s\n", strings.ToLower(nic[2]), tap.Name, tap.Bridge)
			}
		}
	}
}

// bridge lists the addresses that the bridges know, or the VLANs of their configured ports.
func (s *Startup) bridge(_ context.Context, p *machine.Proc) int {
	if slices.Equal(p.Args(), []string{"fdb", "show"}) {
		for _, one := range s.wiring().config {
			p.Printf("33:33:00:00:00:01 dev %s self permanent\n", one.name)
		}
		s.printLearned(p)
		return 0
	}
	for _, one := range s.wiring().config {
		for _, tag := range s.wiring().ownTags(one) {
			if strings.Join(p.Args(), " ") == fmt.Sprintf("vlan add dev %s vid %d self", one.name, tag) {
				return 0 // the reload has added it
			}
		}
	}
	if strings.Join(p.Args(), " ") != "-j -compressvlans vlan show" {
		return p.Fail(1, "not simulated: anything but fdb show and -j -compressvlans vlan show")
	}
	type object = map[string]any
	ports, running := []object{}, s.wiring()
	for _, port := range running.config {
		master := running.master(port.name)
		if master.kind != kindBridge && port.kind != kindBridge {
			continue
		}
		vlans := []object{{"vlan": 1, "flags": []string{"PVID", "Egress Untagged"}}}
		for _, tag := range running.ownTags(port) {
			vlans = append(vlans, object{"vlan": tag})
		}
		for tag := 2; master.aware && tag <= 4094; tag++ {
			switch {
			case !master.passes(tag):
			case tag > 2 && master.passes(tag-1):
				vlans[len(vlans)-1]["vlanEnd"] = tag
			default:
				vlans = append(vlans, object{"vlan": tag})
			}
		}
		ports = append(ports, object{"ifname": port.name, "vlans": vlans})
	}
	return exit(p, json.NewEncoder(p.Stdout).Encode(ports))
}

// ownTags are those that a VLAN-aware bridge passes to the node.
func (w wiring) ownTags(bridge stanza) (tags []int) {
	for _, one := range w.config {
		if bridge.aware && one.tag != 0 && slices.Contains(one.lower, bridge.name) {
			tags = append(tags, one.tag)
		}
	}
	return tags
}

// runsAs reports whether an interface is that of the stanza, with its addresses.
func (s stanza) runsAs(i machine.Interface) bool {
	return i.Name == s.name && !slices.ContainsFunc(s.addrs, func(a netip.Prefix) bool { return !slices.Contains(i.Addrs, a) })
}
