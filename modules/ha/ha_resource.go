package ha

import (
	"context"
	_ "embed"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/modules/internal/moves"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

//go:embed ha_resource.md
var haResourceDoc string

type haResourceArgs struct {
	Resources   []string      `hcl:"resources" pve:"sid" min:"1" doc:"The guests, as vm:ID or ct:ID." example:"[\"vm:100\", \"ct:200\"]"`
	State       string        `hcl:"state,optional" also:"enabled=started" default:"keep" oneof:"keep started stopped disabled ignored" doc:"The requested HA state. With \"keep\", pxrun never starts or stops the guest."`
	MaxRestart  *int          `hcl:"max_restart,optional" min:"0" max:"10" doc:"Restart attempts on the same node (default: unchanged; 1 at creation)."`
	MaxRelocate *int          `hcl:"max_relocate,optional" min:"0" max:"10" doc:"Further start attempts on other nodes (default: unchanged; 1 at creation)."`
	Failback    *bool         `hcl:"failback,optional" doc:"Migrate back to a preferred node. Overrides ha_group, and needs version 9."`
	Rebalance   *bool         `hcl:"auto_rebalance,optional" doc:"Allow automatic rebalancing (default: unchanged; true at creation). Needs pve-ha-manager 5.2.3."`
	Group       string        `hcl:"group,optional" doc:"The guests' ha_group (default: unchanged)."`
	Comment     *string       `hcl:"comment,optional" doc:"A note (default: unchanged)."`
	Ensure      string        `hcl:"ensure,optional" default:"present" oneof:"present absent" doc:"With \"absent\", guests leave HA and keep running."`
	HATimeout   time.Duration `hcl:"ha_timeout,optional" default:"5m" min:"10s" doc:"How long HA may take to apply the change."`

	ShutdownTimeout time.Duration `hcl:"shutdown_timeout,optional" default:"3m" min:"1s" doc:"Time limit for a shutdown."`
	Force           bool          `hcl:"force,optional" doc:"Power off after shutdown_timeout instead of failing."`
}

// Traits implements traits.Declarer.
func (*haResourceArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:  traits.Availability,
		Rank:   1,
		Makes:  traits.Ref{Thing: "HA", In: "label|resources"},
		Part:   traits.AfterStart,
		Import: traits.Import{Runbook: "availability"},
	}
}

// Validate checks the ids.
func (a *haResourceArgs) Validate() error {
	if err := checkSIDs(a.Resources); err != nil {
		return schema.At("resources", err)
	}
	if a.Group != "" {
		if err := checkID(a.Group); err != nil {
			return schema.At("group", err)
		}
	}
	return nil
}

type haResourceOut struct {
	States map[string]string `hcl:"states" doc:"The HA state of each guest."`
	Nodes  map[string]string `hcl:"nodes" doc:"The node that each guest is on."`
}

func haResource() module.Module {
	m := module.Define(module.Spec{
		Name: "ha_resource", Summary: "Put guests under high availability (HA)", Doc: haResourceDoc, Scope: module.PerCluster,
	}, module.Funcs[haResourceArgs, haResourceOut]{
		Probes: func(t module.Target, _ haResourceArgs) []module.Probe { return failoverProbes(t) },
		Plan: func(ctx context.Context, t module.Target, args haResourceArgs) ([]module.Change, error) {
			args.claim(t)
			if err := checkComment(t, args.Comment); err != nil {
				return nil, err
			}
			w, err := lookAhead(ctx, t)
			if err != nil {
				return nil, err
			}
			if args.Ensure != "absent" && args.Group != "" {
				w.groupObject(t, args.Group).Ensure("present")
			}
			starts := args.Ensure != "absent" && (args.State == "started" || args.State == "")
			if args.Resources, err = w.notLost(ctx, t, "the HA resource", args.Resources, starts); err != nil {
				return nil, err
			}
			back := w.handBack(ctx, t, args)
			w.ask(ctx, t, args.Resources, args.State)
			if w.held, err = w.heldStates(ctx, t, args); err != nil {
				return nil, err
			}
			halfMade, err := w.refuseHalfMade(ctx, t, args)
			if err != nil {
				return nil, err
			}
			w.findUnprotected(t, args)
			if err := w.orderStops(ctx, t, args); err != nil {
				return nil, err
			}
			steps, refusals := w.resources(args)
			if refusals = append(halfMade, refusals...); len(refusals) > 0 {
				return nil, refusals
			}
			changes, err := w.plan(ctx, t, steps, nil, args.HATimeout)
			if err == nil && args.Ensure != "absent" {
				w.warnOfFailover(ctx, t, w.unplaced(args.Resources), changes)
				w.findUngrouped(t, args)
			}
			return append(back, changes...), err
		},
		Read: func(ctx context.Context, t module.Target, args haResourceArgs) (haResourceOut, error) {
			out := haResourceOut{States: map[string]string{}, Nodes: map[string]string{}}
			w, err := look(ctx, t)
			if err != nil {
				return out, err
			}
			for _, sid := range args.Resources {
				if v, ok := w.Service(sid); ok {
					out.States[sid], out.Nodes[sid] = v.State, v.Node
				} else if g, ok := w.Guest(sid); ok {
					out.Nodes[sid] = g.Node
				}
			}
			return out, nil
		},
	})
	return reconcile.Listed(m, haResourceArgs.declares, listResources)
}

// handBack ends the interrupted shutdowns of the task's guests. The rest is planned on the states that they get.
func (w *world) handBack(ctx context.Context, t module.Target, args haResourceArgs) (changes []module.Change) {
	for _, sid := range args.Resources {
		named, there := w.Guest(sid)
		if r, _ := w.Resource(sid); there && r.State == "ignored" && args.State != "ignored" && !w.projected[sid] {
			g := guest.Named(named)
			g.Managed.State = r.State
			back, state := moves.HandBack(ctx, t, g)
			w.editResource(sid, func(r *ha.Resource) { r.State = state })
			changes = append(changes, back...)
		}
	}
	return changes
}

// findUnprotected reports the guests that are under HA, and that HA would not recover.
func (w *world) findUnprotected(t module.Target, args haResourceArgs) {
	for _, sid := range args.Resources {
		have, there := w.Resource(sid)
		service, _ := w.Service(sid)
		f := finding.Finding{Subject: "HA resource " + sid, State: finding.Disabled}
		switch off := []string{"disabled", "ignored"}; {
		case !there || args.Ensure == "absent":
			continue
		case slices.Contains(off, args.State):
			t.Output().Intended(f.Subject, "")
			continue
		case service.State == "error":
			f.State, f.Text = finding.Stopped, f.Subject+" is in state error (check: ha-manager status)"
		case args.State == "keep" && slices.Contains(off, have.State):
			f.Text, f.Fix = f.Subject+" is "+have.State, "set the \"state\" argument in the guest's ha_resource task"
		case w.Manager != nil && w.Manager.Disarmed != "":
			f.Subject, f.Text = "HA", "HA is disarmed and does not recover guests (check: ha-manager status)"
		default:
			continue
		}
		t.Output().Found(f)
	}
}

// findUngrouped reports the guests that cannot enter their group while Proxmox VE 9 converts groups to rules.
func (w *world) findUngrouped(t module.Target, args haResourceArgs) {
	if w.mode != ha.Migrating || args.Group == "" {
		return
	}
	for _, sid := range args.Resources {
		if have, _ := w.before.Resource(sid); have.Group != args.Group {
			t.Output().Found(finding.Finding{
				Subject: "HA resource " + sid, State: finding.Pending, Fix: "apply again after the conversion",
				Text: fmt.Sprintf("%s cannot be added to %s until Proxmox VE has converted its HA groups to rules", sid, args.Group),
			})
		}
	}
}

// resources decides what to do for each guest.
func (w *world) resources(args haResourceArgs) ([]step, module.Refusals) {
	var steps []step
	var refusals module.Refusals
	for _, sid := range w.inStopOrder(lists.SortedSet(args.Resources)) {
		own := args
		if w.held[sid] {
			own.State = "keep"
		}
		s, refusal := w.resource(sid, own)
		if refusal != nil {
			refusals = append(refusals, refusal)
		}
		steps = append(steps, s...)
	}
	return steps, append(refusals, w.awaitTogether(steps, args.HATimeout)...)
}

func (w *world) resource(sid string, args haResourceArgs) ([]step, *module.Refusal) {
	have, there := w.Resource(sid)
	switch {
	case args.Ensure == "absent" && !there:
		return nil, nil
	case args.Ensure == "absent":
		purged := w.purge(sid)
		effects := append([]string{"remove " + sid + " from HA", "it keeps running"}, purged...)
		return []step{{
			id: sid, action: module.Delete, summary: strings.Join(effects, "; "), before: shownResource(have),
			leaves:   have,
			commands: [][]string{{"remove", sid}}, goal: goal{sid, removed},
		}}, nil
	}
	if refusal := w.resourceFits(sid, args); refusal != nil {
		return nil, refusal
	}
	var steps []step
	switch {
	case args.Group == "":
	case w.mode == ha.ByGroups:
		var refusal *module.Refusal
		if steps, refusal = w.provideGroup("put "+sid+" under HA", args.Group); refusal != nil {
			return nil, refusal
		}
	case w.mode == ha.ByRules && args.Failback == nil:
		inherited := w.runbook.failback(args.Group)
		current := !there || have.Failback
		if or(inherited, current) != current && !w.runbook.ownFailback(sid) {
			args.Failback = inherited
		}
	}
	if there {
		if s, changed := w.setResource(have, args); changed {
			steps = append(steps, s)
		}
	} else {
		s, refusal := w.addResource(sid, args)
		if refusal != nil {
			return nil, refusal
		}
		steps = append(steps, s)
	}
	if args.Group != "" && w.mode == ha.ByRules {
		s, refusal := w.enterRule(sid, args.Group, args.Resources)
		if refusal != nil {
			return nil, refusal
		}
		steps = append(steps, s...)
	}
	return steps, nil
}

// resourceFits refuses what this release of Proxmox VE has no place for.
func (w *world) resourceFits(sid string, args haResourceArgs) *module.Refusal {
	gate := "put " + sid + " under HA"
	have, _ := w.Resource(sid)
	regroups := args.Group != "" && args.Group != have.Group
	switch {
	case w.mode == ha.Mixed && (regroups || args.Failback != nil):
		return mixedRefusal(gate)
	case args.Failback != nil && w.mode == ha.ByGroups:
		return &module.Refusal{
			Gate: gate, Saw: "failback is set, but the cluster runs Proxmox VE 8", Want: "failback as a setting of the group",
			Look: "ha-manager groupconfig", Fix: "set failback in the ha_group task instead",
		}
	}
	exempts := !or(args.Rebalance, true) && !have.NoRebalance
	for _, node := range w.nodes { // any node can become the master
		if installed, asked := w.packages[node]; asked && exempts && !ha.OwnRebalance.In(installed) {
			return &module.Refusal{
				Gate: gate, Saw: fmt.Sprintf("auto_rebalance is false, and %s has %s", node, ha.OwnRebalance.Saw(installed)),
				Want: ha.OwnRebalance.Want() + " on all nodes", Look: ha.OwnRebalance.Look(),
				Fix: "upgrade first, or remove auto_rebalance",
			}
		}
	}
	if v, ok := w.Service(sid); ok && v.State == "error" {
		return &module.Refusal{
			Gate: gate, Saw: fmt.Sprintf("%s is in state error on %s", sid, v.Node), Want: "an HA resource that the HA manager can act on",
			Look: "ha-manager status; journalctl -u pve-ha-crm",
			Fix:  fmt.Sprintf("fix the cause, then: ha-manager set %s --state disabled; wait until the guest is stopped; ha-manager set %s --state started", sid, sid),
		}
	}
	return nil
}

func noGroup(gate, group string) *module.Refusal {
	return &module.Refusal{
		Gate: gate, Saw: fmt.Sprintf("there is no group or rule %q", group), Want: "an existing HA group", Look: "cat /etc/pve/ha/groups.cfg /etc/pve/ha/rules.cfg",
		Fix: "add an ha_group task of that name to this runbook",
	}
}

// addResource puts a guest under HA. Its requested state is what the guest does now, unless the task names one: Proxmox
// VE would start every guest that is added without a state.
func (w *world) addResource(sid string, args haResourceArgs) (step, *module.Refusal) {
	gate := "put " + sid + " under HA"
	g, exists := w.Guest(sid)
	want := ha.Resource{SID: sid, State: args.State, MaxRestart: 1, MaxRelocate: 1, Failback: true, Group: args.Group}
	if refusal := w.stays(gate, sid); refusal != nil {
		return step{}, refusal
	}
	predicted := w.earlier.Forecast(guestID(sid), exists)
	switch {
	case !exists && predicted != "":
	case !exists && (w.coming == "" || w.noNewGuests):
		return step{}, &module.Refusal{Gate: gate, Saw: sid + " does not exist in the cluster", Want: "an existing guest", Look: "cat /etc/pve/.vmlist",
			Fix: "correct the id, or create the guest first"}
	case !exists:
		predicted = sid + " does not exist yet: " + w.coming
	case g.Template:
		return step{}, &module.Refusal{Gate: gate, Saw: sid + " is a template", Want: "a guest that can run", Look: "qm list"}
	}
	if args.State == "keep" {
		switch {
		case g.Running == "stopped":
			want.State = "stopped"
		case g.Running != "":
			want.State = "started"
		case predicted == "" && w.coming == "":
			return step{}, &module.Refusal{
				Gate: gate, Saw: g.Node + " does not report whether " + sid + " is running",
				Want: "a known guest state, because HA starts or stops a guest to match the requested state",
				Look: "qm status, or pct status, on its node",
				Fix:  `set the guest's state to "started" or "stopped" in an ha_resource task. Put that task before any group or rule that lists the guest`,
			}
		case predicted == "":
			predicted = "the state of " + sid + " is not known yet: " + w.coming
		}
	}
	overlay(&want, args)
	s := step{id: sid, action: module.Create, summary: "put " + sid + " under HA", after: shownResource(want), leaves: want, predicted: predicted}
	if w.mode != ha.ByGroups {
		want.Group = ""
	}
	s.commands = [][]string{append([]string{"add", sid, "--state", want.State}, resourceOptions(ha.Resource{MaxRestart: 1, MaxRelocate: 1, Failback: true}, want, false)...)}
	w.runs(&s, ha.Resource{}, want, args)
	return s, nil
}

// setResource changes what differs of a guest under HA.
func (w *world) setResource(have ha.Resource, args haResourceArgs) (step, bool) {
	want := have
	if args.State != "keep" {
		want.State = args.State
	}
	if args.Group != "" && w.mode == ha.ByGroups {
		want.Group = args.Group
	}
	overlay(&want, args)
	if want == have {
		return step{}, false
	}
	sid := have.SID
	s := step{id: sid, action: module.Update, summary: "change the HA settings of " + sid, before: shownResource(have), after: shownResource(want), leaves: want}
	command := []string{"set", sid}
	if want.State != have.State {
		command = append(command, "--state", want.State)
		w.runs(&s, have, want, args)
	}
	s.commands = [][]string{append(command, resourceOptions(have, want, true)...)}
	return s, true
}

// runs sets the goal of a step that requests a state, and says when that starts or stops the guest. A guest is shut down
// before the manager hears of it: it would power a VM off after a minute, and put a container into the state error.
func (w *world) runs(s *step, have, want ha.Resource, args haResourceArgs) {
	g, _ := w.Guest(want.SID)
	s.goal = goal{want.SID, want.State}
	unasked := g.Running == "" && w.Manager != nil && w.Manager.Nodes[g.Node] == "online"
	switch {
	case want.State == "started" && g.Running == "stopped":
		s.summary += ", which starts it"
	case want.Stops() && !have.Stops() && (g.Running == "running" || unasked):
		op, running := guest.Shutdown{Timeout: args.ShutdownTimeout, Force: args.Force}, guest.Named(g)
		running.Managed.State = have.State
		s.summary, s.shutsDown = s.summary+", which stops it"+op.Threat(), true
		s.risk, s.stops = module.RiskDisruptive, []module.Stop{{Guest: running.String()}}
		s.first = func(ctx context.Context, t module.Target, _ string) error {
			return moves.ShutDown(ctx, t, running, op, want.State)
		}
	}
}

// overlay puts what the task names over what is there.
func overlay(want *ha.Resource, args haResourceArgs) {
	if args.MaxRestart != nil {
		want.MaxRestart = *args.MaxRestart
	}
	if args.MaxRelocate != nil {
		want.MaxRelocate = *args.MaxRelocate
	}
	if args.Failback != nil {
		want.Failback = *args.Failback
	}
	want.NoRebalance = !or(args.Rebalance, !want.NoRebalance)
	want.Comment = said(args.Comment, want.Comment)
}

// resourceOptions are the options of add and set that bring one to the other, the state left out.
func resourceOptions(have, want ha.Resource, exists bool) []string {
	var out, remove []string
	if want.MaxRestart != have.MaxRestart {
		out = append(out, "--max_restart", strconv.Itoa(want.MaxRestart))
	}
	if want.MaxRelocate != have.MaxRelocate {
		out = append(out, "--max_relocate", strconv.Itoa(want.MaxRelocate))
	}
	if want.Failback != have.Failback {
		out = append(out, "--failback", flag(want.Failback))
	}
	if want.NoRebalance != have.NoRebalance {
		out = append(out, "--auto-rebalance", flag(!want.NoRebalance))
	}
	for _, o := range []struct{ name, have, want, argument string }{
		{"group", have.Group, want.Group, want.Group}, {"comment", have.Comment, want.Comment, ha.CommentArgument(want.Comment)},
	} {
		switch {
		case o.want == o.have:
		case o.want == "":
			remove = append(remove, o.name)
		default:
			out = append(out, "--"+o.name, o.argument)
		}
	}
	if len(remove) > 0 && exists {
		out = append(out, "--delete", strings.Join(remove, ","))
	}
	return out
}

func flag(b bool) string {
	if b {
		return "1"
	}
	return "0"
}

func shownResource(r ha.Resource) map[string]any {
	out := map[string]any{"state": r.State, "max_restart": r.MaxRestart, "max_relocate": r.MaxRelocate, "failback": r.Failback}
	if r.NoRebalance {
		out["auto_rebalance"] = false
	}
	if r.Group != "" {
		out["group"] = r.Group
	}
	if r.Comment != "" {
		out["comment"] = r.Comment
	}
	return out
}
