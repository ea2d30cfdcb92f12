package network

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/interfaces"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/guarded"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// refuse notes a problem, or warns of it if the task allows it.
func (w *rewiring) refuse(p module.Diagnosis, look string) {
	if p.Allow != "" && slices.Contains(w.args.Allow, p.Allow) {
		w.t.Warn(w.host, p.Saw)
		return
	}
	p.Look = look
	r := w.refusals.Add(p.Refusal(w.host, networkGate))
	if p.Allow != "" {
		module.Offer(r, w.allowing(p.Allow))
	}
}

// allowing is the task's argument allow with one more name.
func (w *rewiring) allowing(name string) permit.Permission {
	return permit.List("allow", append(slices.Clone(w.args.Allow), name)...)
}

// judge refuses a change that is known to fail.
func (w *rewiring) judge(ctx context.Context) error {
	hosts := []string{w.host}
	if c := w.t.Cluster(); c != nil && len(w.Gained()) > 0 {
		hosts = append(hosts, lists.Without(c.Nodes, w.host)...)
	}
	states := members.ForeseeNetwork(w.t, pve.ReadCluster(ctx, hosts, pve.Options{}, w.t.Conn))
	if w.state, w.states = states[0], states; w.state.Err != nil {
		return w.state.Err
	}
	w.judgeNode()
	w.judgeLasting()
	if err := w.judgeFencing(ctx); err != nil {
		return err
	}
	for _, p := range w.Problems() {
		if p.Missing != "" && w.awaits(forecast.Reboots|forecast.AppliesSDN, p.Missing) {
			continue
		}
		w.refuse(p, "ip -br addr; cat "+interfaces.Path)
	}
	for _, text := range w.IdleUplinks() {
		w.t.Warn(w.host, text)
	}
	w.judgeGained(states[1:])
	w.newHosts, w.names = w.hosts, slices.Clone(w.state.HostnameAddrs)
	for _, a := range w.Lost() {
		w.judgeCorosync(a)
		w.judgeCeph(a)
		w.followLogin(a)
		w.followName(a)
	}
	for _, m := range w.Moved() {
		w.judgeMoved(m)
	}
	if len(w.refusals) > 0 && !w.t.Situation().Comparing { // drift shows a difference also if it cannot be applied
		return w.refusals
	}
	return nil
}

// awaits makes the plan a forecast if earlier tasks may bring what the node lacks.
func (w *rewiring) awaits(effects forecast.Effect, what string) bool {
	earlier := forecast.Of(w.t).On(w.host)
	need := forecast.Need{Thing: traits.Bridge}
	coming := cmp.Or(earlier.MayBring(effects, what), earlier.MayAdd(forecast.Rewires, what, need))
	w.forecast = cmp.Or(w.forecast, coming)
	return coming != ""
}

// unapplied is what the file says and the kernel does not have. An earlier task proves its own file at its turn.
func (w *rewiring) unapplied() []interfaces.Difference {
	if forecast.Of(w.t).On(w.host).Will(forecast.Rewires) {
		return nil
	}
	return w.Old.Differences(w.Links)
}

// judgeNode checks that the node can reload, and that its present file is a way back.
func (w *rewiring) judgeNode() {
	if !w.reloads && !w.awaits(forecast.Installs, "ifreload") {
		w.refuse(module.Diagnosis{Saw: "ifreload is not installed", Want: "ifupdown2", Fix: "install ifupdown2"}, "dpkg -l ifupdown2")
	}
	if w.pending {
		w.refuse(module.Diagnosis{
			Saw:  "somebody has staged " + interfaces.Path + ".new, which would replace this change at the next boot",
			Want: "no staged network changes", Fix: "apply or revert the staged changes in the web interface, under the node's System > Network",
		}, "diff "+interfaces.Path+" "+interfaces.Path+".new")
	}
	for _, d := range w.unapplied() {
		w.refuse(module.Diagnosis{
			Saw:  "the current file is not in effect, so a revert would not restore the running network: " + d.Text,
			Want: "a file that describes the running network", Allow: "unapplied:" + d.Name,
			Fix: "correct the file, or apply it with ifreload -a while you have console access",
		}, "ifquery -c -a")
	}
}

// judgeFencing checks that a revert would come before the HA watchdog.
func (w *rewiring) judgeFencing(ctx context.Context) error {
	if w.state.LocalConf == nil {
		return nil
	}
	r, err := guarded.Fencing(ctx, w.t, w.host, false)
	if r != nil {
		w.refuse(module.Diagnosis{Saw: r.Saw, Want: r.Want, Fix: r.Fix, Allow: "fencing"}, r.Look)
	}
	return err
}

// judgeLasting refuses new lines whose effect outlasts a reload of the old file.
func (w *rewiring) judgeLasting() {
	for _, d := range w.declared {
		if keys := w.file.Lasting(d); len(keys) > 0 {
			w.refuse(module.Diagnosis{
				Saw:  fmt.Sprintf("a revert would not undo %s of %s", strings.Join(keys, ", "), d.Name),
				Want: "a change that can be reverted by restoring the old file", Allow: "lasting:" + d.Name,
				Fix: "remove the option, or allow the change if you are sure that the node will stay reachable",
			}, "")
		}
	}
}

// claiming makes the look at an address and its claim one step: the nodes are planned at once.
var claiming sync.Mutex

// claim returns the node for which the plan has first declared an address.
func (w *rewiring) claim(a netip.Addr) string {
	if w.t.Performing() {
		return w.host // the nodes before it have their addresses by now
	}
	claiming.Lock()
	defer claiming.Unlock()
	key := "network/address/" + w.t.Host().Cluster + "/" + a.String()
	first, _ := module.Remember(w.t, key, module.AcrossSettings, func() (string, error) { return w.host, nil }) // it cannot fail
	return first
}

func (w *rewiring) judgeGained(peers []pve.NodeState) {
	for _, peer := range peers {
		unread := peer.Err != nil || peer.Unread["addr"] != ""
		if unread && !w.t.Memory().SetbackLog().SkipsNode(peer.Host) {
			w.refuse(module.Diagnosis{
				Saw: "the addresses of " + peer.Host + " cannot be read", Want: "no address on two nodes",
				Fix: "make " + peer.Host + " answer", Allow: "unread:" + peer.Host,
			}, "")
		}
	}
	for _, a := range w.Gained() {
		p := module.Diagnosis{Want: "no address on two nodes", Allow: "duplicate:" + a.String()}
		if peer, ok := lists.Find(peers, func(s pve.NodeState) bool { return s.HasAddress(a) }); ok {
			p.Saw, p.Fix = fmt.Sprintf("%s already has the address %s", peer.Host, a), "choose an unused address"
		} else if first := w.claim(a); first != w.host {
			p.Saw = fmt.Sprintf("%s is declared for both %s and %s", a, min(first, w.host), max(first, w.host))
			p.Fix = "give each node its own address, for example from self.vars"
		} else {
			continue
		}
		w.refuse(p, "")
	}
}

func (w *rewiring) judgeCorosync(lost netip.Addr) {
	if why := w.state.Unread["localconf"]; why != "" {
		w.refuse(module.Diagnosis{
			Saw:  fmt.Sprintf("%s would be removed, and corosync.conf cannot be read: %s", lost, why),
			Want: "a readable corosync.conf, to verify that corosync keeps its addresses", Fix: "repair the file",
		}, "cat /etc/corosync/corosync.conf")
	}
	for _, link := range w.corosyncLinks(lost) {
		w.refuse(module.Diagnosis{
			Saw: fmt.Sprintf("%s would be removed, but corosync uses it for link %d", lost, link), Want: "corosync keeps its addresses",
			Fix: "add the new address on another interface, move the link with a corosync_link task, then remove the old address",
		}, "corosync-cfgtool -s")
	}
}

// corosyncLinks are the numbers of the links that use an address of the node.
func (w *rewiring) corosyncLinks(address netip.Addr) (links []int) {
	if w.state.LocalConf == nil {
		return nil
	}
	own, _ := w.state.LocalConf.Resolved(w.state).Node(w.state.Hostname)
	for link := range 8 {
		value := own.Links[link]
		a, _ := netip.ParseAddr(value) // a name that corosync has not resolved is taken for the node's own
		byName := pve.IsLinkName(value) && slices.Contains(w.state.HostnameAddrs, address)
		if a.Unmap() == address || byName {
			links = append(links, link)
		}
	}
	return links
}

func inCephNetwork(conf *ceph.Conf, a netip.Addr) bool {
	networks := strings.Fields(strings.ReplaceAll(conf.PublicNetwork+","+conf.ClusterNetwork, ",", " "))
	return slices.ContainsFunc(networks, func(network string) bool {
		prefix, _ := netip.ParsePrefix(network) // an invalid one contains nothing
		return prefix.Contains(a)
	})
}

func (w *rewiring) judgeCeph(lost netip.Addr) {
	text, why := w.ceph.Found()
	conf := ceph.ParseConf(text)
	p := module.Diagnosis{Want: "Ceph keeps its addresses", Allow: "ceph:" + lost.String()}
	switch {
	case why != "":
		p.Saw, p.Fix = fmt.Sprintf("%s would be removed, and ceph.conf cannot be read: %s", lost, why), "start pve-cluster"
	case slices.Contains(conf.MonHosts, lost.String()):
		p.Saw, p.Allow = fmt.Sprintf("%s would be removed, but a Ceph monitor uses it", lost), ""
		p.Fix = "remove the monitor first, and create it again afterwards"
	case inCephNetwork(conf, lost):
		p.Saw, p.Fix = fmt.Sprintf("%s would be removed, but it is in a Ceph network", lost), "keep the address; you may move it to another interface"
	default:
		return
	}
	w.refuse(p, "cat /etc/pve/ceph.conf")
}

// followLogin lets the address that pxrun logs in at go only if the inventory names the new one.
func (w *rewiring) followLogin(lost netip.Addr) {
	h := w.t.Host()
	address, _ := netip.ParseAddr(h.Address) // a name is left to the proof
	previous, _ := netip.ParseAddr(h.PreviousAddress)
	p := module.Diagnosis{Saw: fmt.Sprintf("%s would be removed, but pxrun uses it to log in", lost),
		Want: "a node that is reachable at its inventory address"}
	switch {
	case lost == address:
		p.Fix = fmt.Sprintf("to change the node's address, set the new address in the inventory and add previous_address = %q", lost)
	case lost != previous:
		return
	case address.IsValid() && !slices.Contains(w.New.Addresses(), address):
		p.Fix = fmt.Sprintf("declare %s, the node's address in the inventory", address)
	default:
		w.moves = true
		return
	}
	w.refuse(p, "")
}

// followName moves the node's name in /etc/hosts with its address: pmxcfs does not start without it.
func (w *rewiring) followName(lost netip.Addr) {
	at := slices.Index(w.names, lost)
	if at < 0 || len(w.refusals) > 0 {
		return
	}
	to, ok := w.Successor(lost)
	if login, err := netip.ParseAddr(w.t.Host().Address); err == nil && lost.String() == w.t.Host().PreviousAddress {
		to, ok = login, true
	}
	if moved := interfaces.MoveHost(w.newHosts, lost, to); ok && moved != w.newHosts {
		w.newHosts, w.names[at] = moved, to
		return
	}
	w.refuse(module.Diagnosis{
		Saw: fmt.Sprintf("%s would be removed, but the node's name resolves to it", lost), Want: "a name that resolves to an address of the node",
		Fix: "choose an address that the node keeps, and map the node's name to that address in " + hostsPath,
	}, "getent ahosts "+w.state.Hostname)
}
