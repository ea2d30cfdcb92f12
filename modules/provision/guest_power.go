package provision

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

const (
	stateRunning = "running"
	stateStopped = "stopped"

	// powerWait bounds a start. The HA manager may need two minutes to take its lock.
	powerWait = 5 * time.Minute
	// copyWait bounds work on a guest's disks.
	copyWait = 6 * time.Hour
)

// shutdownIgnored is what Proxmox VE says of a guest that does not shut down.
var shutdownIgnored = lazy.Compile(`quit/powerdown failed|container did not stop|VM is paused`)

// guestCall is a call that writes below a guest's path.
func guestCall(method string, g guest.Guest, params url.Values, below ...string) api.Call {
	return api.Call{Method: method, Params: params, Path: api.Join(pathOf(g), below...)}
}

// callPatiently makes a call, and repeats it while its task fails for a lock that others hold for a moment.
func callPatiently(ctx context.Context, t module.Target, node string, c api.Call) error {
	return members.WhileLocked(ctx, t, node+": "+c.String(), func() error { return members.Call(ctx, t, node, c, nil) })
}

// observed is a guest as it is now.
type observed struct {
	guest.Detail
	text string // its config
}

var errGone = errors.New("it does not exist")

// observe reads one guest, and asks its node whether it runs: the cluster's own status is up to ten seconds old.
func observe(ctx context.Context, t module.Target, id int) (observed, error) {
	w, err := readGuests(ctx, t, id)
	if err != nil {
		return observed{}, err
	}
	g, there := w.Guest(id)
	if !there {
		return observed{}, fmt.Errorf("guest %d: %w", id, errGone)
	}
	conn, err := t.Conn(ctx, g.Node)
	if err != nil {
		return observed{}, err
	}
	running, err := guest.Runs(ctx, conn, g)
	return observed{withPower(g, running), w.texts[id]}, err
}

func (o observed) config() guestconf.Config { return guestconf.Parse(o.Kind, o.text) }

func withPower(g guest.Guest, running bool) guest.Detail {
	if g.Status = stateStopped; running {
		g.Status = stateRunning
	}
	return guest.Detail{Guest: g}
}

// toState is the operation that leads to a state.
func (l *lifecycle) toState(state string) guest.Operation {
	if state == stateRunning {
		return guest.Start{}
	}
	return l.shutdown()
}

func (l *lifecycle) shutdown() guest.Shutdown {
	return guest.Shutdown{Timeout: l.ShutdownTimeout, Force: l.Force}
}

// planPower is the change that brings a guest into the declared state, if it is not.
func (p *planning) planPower(d guest.Detail) ([]module.Change, error) {
	if p.State == "" {
		return nil, nil
	}
	step, err := p.toState(p.State).Decide(d)
	if err != nil {
		return nil, p.refuse(err.Error(), "a guest whose state can be changed", "fix the cause, or remove the \"state\" argument")
	}
	if step == nil {
		return nil, nil
	}
	l := p.lifecycle
	c := module.Change{
		ID: guestID(d.ID) + "/start", Host: d.Node, Action: module.Run, Summary: step.Summary,
		Slots: nodeSlots(d.Node), Intent: forecast.Power{Guest: d.ID, Status: stateRunning},
		Apply: l.withGuest(func(ctx context.Context, t module.Target, now observed) error {
			return l.switchTo(ctx, t, now.Detail, l.State)
		}),
	}
	if p.State == stateStopped {
		c.ID, c.Risk, c.Impact.Stops = guestID(d.ID)+"/stop", module.RiskDisruptive, []module.Stop{{Guest: d.String()}}
		c.Intent = forecast.Power{Guest: d.ID, Status: stateStopped}
	} else {
		c.Impact.On = d.String()
	}
	if p.State == stateStopped && d.Running() && !p.comparing {
		stop := gates.Stop{Guest: d.Guest, Verb: "stop", StaysOff: true, Destroys: p.Ensure == "absent"}
		if err := stop.Guard(p.ctx, p.t, &c); err != nil {
			return nil, err
		}
	}
	if d.ByHA() && !p.comparing {
		err = p.foreseeHA(d, step.HAState, &c)
	}
	return []module.Change{c}, err
}

// foreseeHA adds the moves that the request of an HA state causes, also of the guests that rules relate to this one.
func (p *planning) foreseeHA(d guest.Detail, state string, c *module.Change) error {
	before, err := moves.ReadHA(p.ctx, p.t, p.From)
	if err != nil {
		return err
	}
	after := before.Clone()
	if i := slices.IndexFunc(after.Resources, func(r ha.Resource) bool { return r.SID == d.SID() }); i >= 0 {
		after.Resources[i].State = state
	}
	if i := slices.IndexFunc(after.Guests, func(g ha.Guest) bool { return g.SID == d.SID() }); i >= 0 {
		after.Guests[i].Running = d.Status
	}
	return moves.Edit{Before: before, After: after, Nodes: p.nodes, Timeout: powerWait}.Foresee(p.ctx, p.t, c)
}

// callStart starts a guest through the API. If another task has just locked the guest, it waits and tries again.
func (l *lifecycle) callStart(ctx context.Context, t module.Target, g guest.Guest) error {
	start := guestCall(http.MethodPost, g, nil, "status", "start")
	failure := members.Call(ctx, t, g.Node, start, nil)
	if !guest.FailedOnLock(failure) {
		return failure
	}
	return moves.Start{Guest: g, Command: g.StartCommand(powerWait), OnLocked: l.onLocked}.Run(ctx, t)
}

// switchTo starts a guest or shuts it down, with its HA state if it has one, and waits until its node confirms it.
func (l *lifecycle) switchTo(ctx context.Context, t module.Target, d guest.Detail, state string) error {
	err := l.applyState(ctx, t, d, state)
	if state == stateRunning && !d.Running() {
		return moves.RecordStart(ctx, t, d.Guest, err)
	}
	return err
}

func (l *lifecycle) applyState(ctx context.Context, t module.Target, d guest.Detail, state string) error {
	op := l.toState(state)
	step, err := op.Decide(d)
	watch := keepWaiting
	if step != nil && d.ByHA() && state == stateRunning {
		watch = watchStart(ctx, t, d.Guest)
	}
	switch {
	case err != nil || step == nil:
		return err
	case step.Script != "":
		err = moves.ShutDown(ctx, t, d.Guest, l.shutdown(), step.HAState)
	case step.HAState == "started":
		err = moves.Start{Guest: d.Guest, Command: d.HAStartCommand(powerWait), OnLocked: l.onLocked}.Run(ctx, t)
	case step.HAState != "":
		_, err = members.Run(ctx, t, d.Node, strings.Join(step.Argv[:2], " "), transport.Command{Argv: step.Argv})
	case state == stateRunning:
		err = l.callStart(ctx, t, d.Guest)
	default:
		err = l.callShutdown(ctx, t, d.Guest, "shutdown")
	}
	if err != nil {
		return err
	}
	return l.await(ctx, t, fmt.Sprintf("%s is %s", d, state), func(now observed) error {
		if err := now.RefuseHA("error"); err != nil {
			return module.Fatal(err)
		}
		switch left, _ := op.Decide(now.Detail); {
		case left == nil:
			return nil
		case step.HAState == "": // its task is over
			return module.Fatal(fmt.Errorf("the guest is %s again; check: pvenode task list --vmid %d", now.Status, d.ID))
		}
		return watch(errors.New("the HA manager has not changed the guest's state yet; check: ha-manager status"))
	})
}

// callShutdown makes the call shutdown or reboot. A VM's reboot cannot be forced. A container's always is: it kills after
// the timeout, and ends well (pve-container 6.1.10, LXC.pm, vm_reboot).
func (l *lifecycle) callShutdown(ctx context.Context, t module.Target, g guest.Guest, verb string) error {
	c := guestCall(http.MethodPost, g, url.Values{"timeout": {strconv.Itoa(int(l.ShutdownTimeout.Seconds()))}}, "status", verb)
	if c.Timeout = 2*l.ShutdownTimeout + powerWait; l.Force { // pct waits twice
		c.Params.Set("forceStop", "1")
	}
	err := members.Call(ctx, t, g.Node, c, nil)
	if err != nil && shutdownIgnored.MatchString(err.Error()) {
		return moves.NotShutDown(g, l.shutdown(), err)
	}
	return err
}

// await polls the guest until check accepts it.
func (l *lifecycle) await(ctx context.Context, t module.Target, name string, check func(observed) error) error {
	return t.WaitFor(ctx, module.Condition{Name: name, Timeout: l.ShutdownTimeout + powerWait, Check: func(ctx context.Context) error {
		now, err := observe(ctx, t, l.ID)
		if err != nil {
			return err
		}
		return check(now)
	}})
}

// nodeSlots limit how many guests of a node are configured or started at once.
func nodeSlots(node string) map[string]int { return map[string]int{"guests@" + node: 4} }
