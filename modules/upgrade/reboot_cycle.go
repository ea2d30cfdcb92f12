package upgrade

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/ipmi"
	"github.com/pxrun/pxrun/internal/pve/reach"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// powerSwitch is a management controller that a node has confirmed as its own. It is never stored: only the process
// that has requested the reboot can use it, so a resumed run does not cycle the power again.
type powerSwitch struct {
	controller ipmi.Controller
	host, via  string
}

// allowedBMC is the host's management controller, if the site lets pxrun cycle the power with it.
func allowedBMC(t module.Target, host string) *inventory.BMC {
	h, _ := t.Site().Host(host)
	if h.Node == nil || h.Node.BMC == nil || !h.Node.BMC.PowerCycle {
		return nil
	}
	return h.Node.BMC
}

// provedSwitch returns nil if the power must not be cycled, with a warning if the site expects otherwise.
func provedSwitch(ctx context.Context, t module.Target, host string) *powerSwitch {
	bmc := allowedBMC(t, host)
	if bmc == nil {
		return nil
	}
	p, err := proveSwitch(ctx, t, host, bmc)
	if err != nil {
		t.Warn(host, "if the new kernel hangs, you must cycle the power yourself: "+err.Error())
	}
	return p
}

func proveSwitch(ctx context.Context, t module.Target, host string, bmc *inventory.BMC) (*powerSwitch, error) {
	if bmc.Password.Reveal() == "" {
		return nil, errors.New("the password of its bmc cannot be read")
	}
	r, err := members.Try(ctx, t, host, ipmi.LAN(bmc.Address))
	if err != nil {
		return nil, err
	}
	if r.Exit != 0 {
		return nil, errors.New("it cannot confirm the address of its bmc: " + lastLine(r))
	}
	if own := ipmi.ParseLAN(r.Stdout); !slices.Contains(own, bmc.Address) {
		return nil, fmt.Errorf("its own management controller is at %v, not at %s", own, bmc.Address)
	}
	p := &powerSwitch{host: host, controller: ipmi.Controller{
		Interface: bmc.Interface, Address: bmc.Address.String(), User: bmc.User, Password: bmc.Password.Reveal(),
	}}
	candidates := otherNodes(t, host)
	if bmc.Via != "" {
		candidates = []string{bmc.Via}
	}
	err = errors.New("no other node can run ipmitool: name a host in via of its bmc")
	for _, p.via = range candidates {
		if err = p.isOn(ctx, t); err == nil {
			return p, nil
		}
	}
	return nil, err
}

func otherNodes(t module.Target, host string) []string {
	h, _ := t.Site().Host(host)
	c, _ := t.Site().Cluster(h.Cluster)
	return lists.Filter(c.Nodes, func(node string) bool { return node != host })
}

func (p *powerSwitch) isOn(ctx context.Context, t module.Target) error {
	r, err := members.Try(ctx, t, p.via, p.controller.Power("status"))
	if err != nil {
		return err
	}
	if state, _ := ipmi.ParsePower(r.Out()); state != "on" {
		return fmt.Errorf("ipmitool on %s: %s", p.via, lastLine(r))
	}
	return nil
}

// cycle cuts the power of a node that shows no sign of life. One that somebody has switched off stays off.
func (p *powerSwitch) cycle(ctx context.Context, t module.Target) error {
	seen, online := seenByOthers(ctx, t, p.host)
	h, _ := t.Site().Host(p.host)
	probed, err := reach.Run(ctx, t.Conn, map[string][]reach.Probe{p.via: probesOf(h, "")}, reach.Quick)
	if err != nil {
		return err
	}
	signs := lifeSigns{clustered: len(otherNodes(t, p.host)) > 0, asked: len(seen) > 0, online: online}
	if err := signs.dead(probed[p.via]); err != nil {
		return err
	}
	if err := p.isOn(ctx, t); err != nil {
		return err
	}
	return runOn(ctx, t, p.via, "cycle the power of "+p.host, p.controller.Power("cycle"))
}

// lifeSigns are what the cluster says of a node that pxrun does not reach.
type lifeSigns struct{ clustered, asked, online bool }

// dead says why the node may be alive.
func (l lifeSigns) dead(probes []reach.Result) error {
	switch {
	case l.online:
		return errors.New("the cluster sees it online")
	case l.clustered && !l.asked:
		return errors.New("no other node can be asked whether it runs")
	case !l.clustered && len(probes) == 0:
		return errors.New("the site has no IP address at which to look for it")
	case slices.ContainsFunc(probes, func(r reach.Result) bool { return r.Answer != "" }):
		return errors.New("it answers on the network")
	}
	return nil
}
