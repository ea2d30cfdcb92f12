package cluster

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/ipmi"
	"github.com/pxrun/pxrun/internal/pve/reach"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/sourcegraph/conc"
)

// removeFence is the management controller of the node that leaves.
type removeFence struct {
	Address   netip.Addr    `hcl:"address" doc:"The address of the node's BMC."`
	User      string        `hcl:"user" doc:"The user name on the BMC."`
	Password  secret.String `hcl:"password" doc:"The password."`
	Interface string        `hcl:"interface,optional" default:"lanplus" oneof:"lanplus lan" doc:"IPMI 2.0 (lanplus) or 1.5 (lan)."`
}

func (f *removeFence) check() error {
	if f != nil && (f.User == "" || strings.HasPrefix(f.User, "-")) {
		return schema.At("fence", fmt.Errorf("%q is not a valid user name", f.User))
	}
	return nil
}

// lifeSigns is what was found of a node that the cluster does not see.
type lifeSigns struct {
	// probed are the results for its addresses, by the member that asked.
	probed map[string][]reach.Result
	// loggedIn says that pxrun itself got into it by SSH.
	loggedIn bool
	// power is what its management controller says, and powerErr why that says nothing.
	power    string
	powerErr error
}

// loginTime is how long pxrun waits for the node's SSH server.
const loginTime = 10 * time.Second

// lookForLife asks for the node from every member, from here, and at its management controller.
func (v *removal) lookForLife(ctx context.Context, t module.Target, actor string) error {
	if v.online(v.args.Node) {
		return nil
	}
	probes := map[string][]reach.Probe{}
	for _, text := range v.addrs {
		a, err := netip.ParseAddr(text)
		if err != nil || slices.Contains(v.args.Reused, a) {
			continue
		}
		for _, m := range v.members {
			probes[m.Host] = append(probes[m.Host], reach.Probe{To: a, Ping: true, Ports: []int{apiPort}})
		}
	}
	var err error
	var all conc.WaitGroup
	all.Go(func() { v.life.probed, err = reach.Run(ctx, t.Conn, probes, reach.Quick) })
	all.Go(func() { v.life.loggedIn = v.logsIn(ctx, t) })
	if v.args.Fence != nil {
		all.Go(func() { v.life.power, v.life.powerErr = v.args.Fence.power(ctx, t, actor) })
	}
	all.Wait()
	if err != nil {
		return fmt.Errorf("cannot check whether %s is powered off: %w", v.args.Node, err)
	}
	return nil
}

// logsIn reports whether the inventory's way to the node leads to a machine of its name.
func (v *removal) logsIn(ctx context.Context, t module.Target) bool {
	h, known := t.Site().Host(v.args.Node)
	a, err := netip.ParseAddr(h.Address)
	reused := err == nil && slices.Contains(v.args.Reused, a)
	if !known || reused {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, loginTime)
	defer cancel()
	out, err := act(ctx, t, h.Name, transport.Command{Argv: []string{"hostname"}, Timeout: loginTime})
	name, _, _ := strings.Cut(strings.TrimSpace(out), ".")
	return err == nil && name == v.args.Node
}

func (f *removeFence) power(ctx context.Context, t module.Target, from string) (string, error) {
	c := ipmi.Controller{Interface: f.Interface, Address: f.Address.String(), User: f.User, Password: f.Password.Reveal()}
	out, err := act(ctx, t, from, c.Power("status"))
	if err != nil {
		return "", fmt.Errorf("ipmitool on %s: %w", from, err)
	}
	state, ok := ipmi.ParsePower(out)
	if !ok {
		return "", fmt.Errorf("unexpected output from ipmitool on %s: %q", from, out)
	}
	return state, nil
}

// justOff is the advice for signs of life that outlast a power cut.
const justOff = "if the node has just lost power, plan again in a minute"

// alive refuses a node that shows any sign of life, or that could not be asked for one.
func (v *removal) alive() *module.Refusal {
	r := &module.Refusal{
		Host: v.args.Node, Gate: "remove " + v.args.Node, Fix: "power off the node",
		Want: "a node that is powered off, because a node that is only disconnected from the cluster may still run guests",
	}
	if f := v.args.Fence; f != nil && v.life.power != "off" {
		r.Look = fmt.Sprintf("ipmitool -I %s -H %s -U %s -a chassis power status", f.Interface, f.Address, f.User)
		r.Saw = fmt.Sprintf("the node's BMC %s reports that the power is on", f.Address)
		if v.life.powerErr != nil {
			r.Saw = fmt.Sprintf("the node's BMC %s cannot be read: %v", f.Address, v.life.powerErr)
			r.Fix = "check the BMC's address, user and network"
			module.Offer(r, permit.Text("remove the \"fence\" block, if the BMC has failed too"))
		}
		return r
	}
	var all []reach.Result
	for _, m := range v.members {
		for _, found := range v.life.probed[m.Host] {
			all = append(all, found)
			addsNothing := found.Remembered() && r.Saw != ""
			if found.Answer == "" || addsNothing {
				continue
			}
			r.Saw, r.Fix = fmt.Sprintf("%s answers %s from %s", found.To, found.Answer, m.Host), "power off the node"
			r.Look = fmt.Sprintf("on %s: ping -c 3 %[2]s; ip neigh show to %[2]s", m.Host, found.To)
			module.Offer(r, permit.List("reused_addresses", found.To.String()).
				Then(", if another machine has that address now"))
			if !found.Remembered() {
				return r
			}
			r.Saw += ", or did so within the last 45 s (the kernel caches responses for that long)"
			r.Fix = justOff + "; otherwise power it off"
		}
	}
	switch {
	case v.life.loggedIn:
		r.Saw, r.Look = "the node is running: pxrun can log in to it, although the other nodes cannot reach it", "on "+v.args.Node+": qm list; pct list"
		r.Fix = "power off the node"
		module.Offer(r, permit.Text("remove the node from the inventory, if this is a new machine of the same name"))
	case r.Saw != "":
	case v.life.power != "off" && len(all) > 0 && !slices.ContainsFunc(all, reach.Result.Asked):
		r.Saw, r.Look = fmt.Sprintf("none of the node's addresses could be probed; %s: %s", all[0].To, all[0].Silence()), "ip route get "+all[0].To.String()
		r.Fix = "bring the nodes' networks up"
		module.Offer(r, permit.Text("add a \"fence\" block to query the node's BMC"))
	default:
		return nil
	}
	return r
}

// unproved is the warning for a node that is only silent; "" if its management controller says that it is off.
func (v *removal) unproved() string {
	if v.life.power == "off" {
		return ""
	}
	asked := ""
	for _, found := range v.life.probed[v.members[0].Host] {
		asked += fmt.Sprintf("; %s: %s", found.To, found.Silence())
	}
	return fmt.Sprintf("%[1]s does not respond (corosync does not see it%[2]s). It may still be running without a network connection. pxrun relies only on "+
		"confirm = %[1]q: check that the node is powered off, or add a \"fence\" block to check automatically", v.args.Node, asked)
}
