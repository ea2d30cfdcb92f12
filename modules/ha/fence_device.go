package ha

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

//go:embed fence_device.md
var fenceDeviceDoc string

type fenceDeviceArgs struct {
	Address   string         `hcl:"address" doc:"The address of the node's BMC." example:"self.vars.bmc"`
	User      string         `hcl:"user" doc:"The user name on the BMC." example:"\"fence\""`
	Password  secret.String  `hcl:"password" doc:"The password, never put on a command line."`
	Interface string         `hcl:"interface,optional" default:"lanplus" oneof:"lanplus lan" doc:"IPMI 2.0 (lanplus) or 1.5 (lan)."`
	Via       inventory.Refs `hcl:"via,optional" doc:"The host that runs ipmitool (default: another node)."`
	Power     string         `hcl:"power,optional" default:"check" oneof:"check on off cycle" doc:"The action; \"off\" and \"cycle\" cut the power."`
	Confirm   string         `hcl:"confirm,optional" doc:"The name of the node whose power may be cut."`
	Unproved  string         `hcl:"unproved,optional" default:"refuse" oneof:"refuse accept" doc:"Whether to cut power at an unverified BMC address."`
	Guests    string         `hcl:"guests,optional" default:"refuse" oneof:"refuse lose" doc:"Whether running guests may go down with the node."`
	PowerWait time.Duration  `hcl:"power_wait,optional" default:"60s" min:"5s" doc:"How long the BMC may take to switch."`
	Return    time.Duration  `hcl:"return_within,optional" default:"20m" min:"1m" doc:"How long the node may take to rejoin."`
}

// Traits implements traits.Declarer.
func (*fenceDeviceArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Availability, Rank: 5, Effects: forecast.PowersOn}
}

// Validate checks the address, which becomes an argument on another host.
func (a *fenceDeviceArgs) Validate() error {
	if _, err := netip.ParseAddr(a.Address); err != nil {
		return schema.At("address", fmt.Errorf("%q is not a valid IP address", a.Address))
	}
	if len(a.Via) > 1 {
		return schema.At("via", fmt.Errorf("specify exactly one host to run ipmitool, not %d", len(a.Via)))
	}
	if a.User == "" || strings.HasPrefix(a.User, "-") {
		return schema.At("user", fmt.Errorf("%q is not a valid user name", a.User))
	}
	return nil
}

type fenceDeviceOut struct {
	Power  string `hcl:"power" doc:"The power status: on or off."`
	Proved bool   `hcl:"proved" doc:"Whether the node confirmed the BMC's address."`
}

func fenceDevice(turns *turns) module.Module {
	return module.Define(module.Spec{
		Name: "fence_device", Summary: "Check a node's BMC (IPMI), or switch its power", Doc: fenceDeviceDoc, Scope: module.PerHost, Risk: module.RiskDestructive,
		MayBeAway: true,
		Purpose:   module.Check,
	}, module.Funcs[fenceDeviceArgs, fenceDeviceOut]{
		Plan: func(ctx context.Context, t module.Target, args fenceDeviceArgs) ([]module.Change, error) {
			return planFence(ctx, t, args, turns)
		},
		Read: func(ctx context.Context, t module.Target, args fenceDeviceArgs) (fenceDeviceOut, error) {
			d, err := deviceOf(ctx, t, t.Host().Name, args)
			if err != nil {
				return fenceDeviceOut{}, err
			}
			power, err := d.status(ctx, t)
			if err != nil {
				return fenceDeviceOut{}, err
			}
			return fenceDeviceOut{Power: power, Proved: d.identify(ctx, t, power).proved}, nil
		},
	})
}

func planFence(ctx context.Context, t module.Target, args fenceDeviceArgs, turns *turns) ([]module.Change, error) {
	node := t.Host().Name
	d, err := deviceOf(ctx, t, node, args)
	if err != nil {
		return nil, err
	}
	power, err := d.status(ctx, t)
	if err != nil {
		return d.unread(ctx, t, turns, err)
	}
	whose := d.identify(ctx, t, power)
	if refusal := d.foreign(whose); refusal != nil {
		return nil, module.Refusals{refusal}
	}
	switch {
	case args.Power == "check":
		if !whose.proved {
			t.Warn(node, fmt.Sprintf("the BMC at %s responds, but pxrun cannot verify that it belongs to %s: %s", args.Address, node, whose.saw))
		}
		return nil, nil
	case args.Power == power:
		return nil, nil
	case args.Power == "on":
		return []module.Change{d.switchOn(turns)}, nil
	case args.Confirm != node:
		return nil, d.unconfirmed()
	case args.Power == "cycle" && power == "off":
		return []module.Change{d.revive(turns)}, nil
	}
	refusals := d.cutRefusals(ctx, t, whose)
	if refusal := d.severalRefuse(t); refusal != nil {
		refusals = append(refusals, refusal)
	}
	if len(refusals) > 0 {
		return nil, refusals
	}
	return planOutage(ctx, t, d.cutChange(turns, whose))
}

// unread refuses a controller that cannot be read. If an earlier task may bring ipmitool or the network that leads
// there, all gates are read at the task's turn.
func (d device) unread(ctx context.Context, t module.Target, turns *turns, cause error) ([]module.Change, error) {
	effects := forecast.Rewires
	if errors.As(cause, new(noToolError)) {
		effects = forecast.Installs
	}
	if !forecast.Of(t).On(d.via).May(effects | forecast.Opaque) {
		return nil, module.Refusals{d.refusal(cause)}
	}
	c := d.switchOn(turns)
	switch {
	case d.args.Power == "check":
		c.Summary = "check the fence device of " + d.node
	case d.args.Power == "on":
	case d.args.Confirm != d.node:
		return nil, d.unconfirmed()
	default:
		cut, err := planOutage(ctx, t, d.cutChange(turns, identity{proved: true}))
		if err != nil {
			return nil, err
		}
		c = cut[0]
	}
	c.Apply = func(context.Context, module.Target) error { return cause }
	c.Predicted = "the BMC cannot be queried from " + d.via + " yet, but an earlier task may fix that"
	return []module.Change{c}, nil
}

func (d device) unconfirmed() module.Refusals {
	return module.Refusals{module.WithOverride(&module.Refusal{
		Host: d.node, Gate: "cut the power of " + d.node, Saw: fmt.Sprintf("confirm = %q", d.args.Confirm),
		Want: fmt.Sprintf("confirm = %q", d.node),
	}, permit.Text("set confirm to the node's name"))}
}

// severalRefuse refuses to leave several nodes of a cluster without power by one task: each may be borne, all of them not.
func (d device) severalRefuse(t module.Target) *module.Refusal {
	if d.args.Power != "off" || t.Cluster() == nil {
		return nil
	}
	all := lists.Common(t.Tasks().TaskHosts(), t.Cluster().Nodes)
	if len(all) < 2 {
		return nil
	}
	return &module.Refusal{
		Host: d.node, Gate: "cut the power of " + d.node, Saw: fmt.Sprintf("the task would power off several nodes of the same cluster: %s", names(all)),
		Want: "one node at a time",
		Fix:  "list only one node in \"hosts\". Only power = \"cycle\" accepts several nodes, and handles them one at a time",
	}
}

// cutChange cuts the power, and gives it back with cycle.
func (d device) cutChange(turns *turns, whose identity) module.Change {
	summary := "cut the power of " + d.node
	if d.args.Power == "cycle" {
		summary = fmt.Sprintf("power-cycle %s, and wait until it rejoins the cluster", d.node)
	}
	risk, after := module.RiskDisruptive, map[string]any{"controller": d.args.Address}
	if d.args.Guests == "lose" {
		risk, after["guests"] = module.RiskDestructive, "those that run there die"
	}
	if !whose.proved {
		after["proved"] = fmt.Sprintf("no (%s); unproved = %q", whose.saw, d.args.Unproved)
	}
	c := module.Change{
		ID: d.node + "/power", Host: d.node, Action: module.Run, Summary: summary, Risk: risk, After: after, Imperative: d.args.Power == "cycle",
		Apply: func(ctx context.Context, t module.Target) error { return d.cut(ctx, t, turns) },
	}
	return c
}

// switchOn gives a node its power.
func (d device) switchOn(turns *turns) module.Change {
	return module.Change{
		ID: d.node + "/power", Host: d.node, Action: module.Run, Summary: "switch the power of " + d.node + " on",
		Apply: func(ctx context.Context, t module.Target) error {
			err := d.switchTo(ctx, t, "on", "on")
			if err == nil {
				turns.forgive(t, d.node)
			}
			return err
		},
	}
}

// revive is a cycle of a node that has no power: half of it is done already.
func (d device) revive(turns *turns) module.Change {
	c := d.switchOn(turns)
	c.Summary += ", and wait until it rejoins the cluster"
	apply := c.Apply
	c.Apply = func(ctx context.Context, t module.Target) error {
		before := d.before(ctx, t)
		if err := apply(ctx, t); err != nil {
			return err
		}
		return before.back(ctx, t, d.args.Return)
	}
	c.Imperative = true
	return c
}

// cut cuts the power in the node's turn, after its gates were read once more, and proves what came of it.
func (d device) cut(ctx context.Context, t module.Target, turns *turns) (err error) {
	mine, err := turns.take(ctx, t, d.node, d.args.Return)
	if err != nil {
		return err
	}
	defer func() { mine.end(err == nil && d.args.Power == "cycle") }()
	whose := d.identify(ctx, t, "on")
	if refusal := d.foreign(whose); refusal != nil {
		return module.Refusals{refusal}
	}
	if refusals := d.cutRefusals(ctx, t, whose); len(refusals) > 0 {
		return refusals
	}
	if _, err := planOutage(ctx, t, module.Change{Host: d.node}); err != nil { // replicated guests may have arrived
		return err
	}
	before := d.before(ctx, t)
	mine.begin()
	want := map[string]string{"off": "off", "cycle": "on"}[d.args.Power]
	if err := d.switchTo(ctx, t, d.args.Power, want); err != nil {
		return err
	}
	if err := before.gone(ctx, t, d.args); err != nil || d.args.Power == "off" {
		return err
	}
	return before.back(ctx, t, d.args.Return)
}
