package ceph

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/releases"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/incidents"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// upgradeArgs are shared by the three modules of a release upgrade.
type upgradeArgs struct {
	To     string        `hcl:"to" doc:"The next Ceph release." example:"\"squid\""`
	Within time.Duration `hcl:"healthy_within,optional" default:"1h" min:"1m" doc:"How long to wait each time for Ceph to become healthy."`
}

// Traits implements traits.Declarer.
func (*upgradeArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Steps, Rank: 16, Effects: forecast.Ceph, Part: traits.BeforeRestore, NeedsEveryNode: true}
}

// ChoicesByField replaces a oneof tag.
func (*upgradeArgs) ChoicesByField() map[string][]string {
	return map[string][]string{"to": releases.CephUpgrades()}
}

const (
	upgradePoll = 5 * time.Second
	healthLook  = "ceph -s; ceph health detail"
)

// upgrade is a cluster before, within or after the step to the next release. How far it has come is read, never remembered.
type upgrade struct {
	*world
	args    upgradeArgs
	policy  checks.Policy
	step    ceph.Step
	gate    string
	admin   string // the node that talks to the monitors
	running *ceph.Running
	hostOf  map[string]string // by daemon: "osd.3"
	watch   *incidents.Watch
	// outdated are the daemons to restart, in their order.
	outdated []ceph.Process
	// replaced, if set, tells which daemons of a batch are still outdated. Otherwise their release does.
	replaced func(context.Context, module.Target, []ceph.Process) ([]ceph.Process, error)
}

// planUpgrade reads the cluster, refuses one that cannot take the step, and lets plan decide.
func planUpgrade(ctx context.Context, t module.Target, args upgradeArgs, plan func(*upgrade) []module.Change) ([]module.Change, error) {
	step, ok := ceph.StepTo(args.To)
	if !ok {
		return nil, fmt.Errorf("there is no supported upgrade to Ceph %q", args.To)
	}
	w, err := look(ctx, t)
	if err != nil {
		return nil, err
	}
	u := &upgrade{world: w, args: args, step: step, gate: "upgrade Ceph to " + args.To, admin: w.firstMonitorHost(), hostOf: map[string]string{}}
	u.policy = accept.PolicyOf(t)
	w.coming = "" // the changes follow from what runs now; see blocked
	if !u.reachable(t) {
		return w.done(t, nil)
	}
	if u.running, err = u.read(ctx, t); err != nil {
		return nil, err
	}
	u.object("", step.JudgeCluster(u.running))
	u.outdated = u.running.Outdated(step.To)
	u.locate()
	if len(w.refusals) > 0 {
		return w.done(t, nil)
	}
	u.watch = incidents.New()
	changes := plan(u)
	if len(changes) > 0 {
		if err := incidents.New().Plan(ctx, t); err != nil {
			return nil, err
		}
	}
	return w.doneIfOpen(ctx, t, changes, nil)
}

// reachable refuses unless all nodes take part and the monitors answer.
func (u *upgrade) reachable(t module.Target) bool {
	for _, host := range u.nodes {
		switch {
		case !u.need(host, u.gate):
		case !t.Selected(host) || !slices.Contains(hostsOf(t), host):
			u.refuse("", u.gate, host+" is not part of this run", "a run that includes all nodes, because a Ceph upgrade is cluster-wide", "", "run without --limit")
		case u.local[host].Unread["daemons"]+u.local[host].Unread["packages"] != "":
			u.refuse(host, u.gate, "the node's daemons or packages could not be read", "a node that responds", "systemctl list-units 'ceph*'; dpkg -l 'ceph*'", "")
		}
	}
	switch {
	case len(u.errs)+len(u.refusals) > 0:
	case u.absent():
		u.refuse("", u.gate, "this cluster has no Ceph", "a Ceph cluster", "cat /etc/pve/ceph.conf", "")
	case !u.Answers && u.Conf != nil && !slices.ContainsFunc(u.nodes, func(host string) bool { return len(u.local[host].Daemons) > 0 }):
		u.refuse("", u.gate, "Ceph is configured, but does not respond and has no daemon on any node", "a Ceph cluster in use", "cat /etc/pve/ceph.conf; pvesm status",
			"if Ceph is no longer needed and no storage uses it, run pveceph purge, then remove the Ceph server packages. "+
				"Keep ceph-common and the libraries: QEMU depends on them")
	default:
		return u.answers(u.gate)
	}
	return false
}

// locate finds the node of each daemon. A running unit counts for more than a folder, which a moved disk leaves behind.
func (u *upgrade) locate() {
	for _, host := range u.nodes {
		for name, d := range u.local[host].Daemons {
			if u.hostOf[name] == "" || d.Unit.Running() {
				u.hostOf[name] = host
			}
		}
	}
	for _, p := range u.outdated {
		if u.hostOf[p.String()] == "" {
			u.refuse("", u.gate, p.String()+" is not on any of the cluster's nodes", "daemons that pxrun can restart", "ceph "+p.Kind+" metadata "+p.ID,
				"add the daemon's host to the inventory, or upgrade the daemon manually")
		}
	}
}

func (u *upgrade) object(host string, o *module.Diagnosis) {
	if o != nil {
		u.refusals.Add(o.Refusal(host, u.gate))
	}
}

// noWayBack is the Final of every change that may start a daemon on the new release.
func (u *upgrade) noWayBack() string {
	if u.step.From == u.step.To {
		return ""
	}
	return fmt.Sprintf("a Ceph daemon that has started on %s cannot be downgraded to %s", u.step.To, u.step.From)
}

func (u *upgrade) read(ctx context.Context, t module.Target) (*ceph.Running, error) {
	r, err := members.Exec(ctx, t, u.admin, ceph.ProbeRunning())
	if err != nil {
		return nil, fmt.Errorf("%s: cannot read the versions of Ceph's daemons: %w", u.admin, err)
	}
	return ceph.ParseRunning(r.Stdout)
}

// until waits for a state of the daemons of one kind.
func (u *upgrade) until(ctx context.Context, t module.Target, kind, name string, limit time.Duration, check func(*ceph.Running) error) error {
	return t.WaitFor(ctx, module.Condition{Name: name, Timeout: limit, Every: upgradePoll, Check: func(ctx context.Context) error {
		out, err := members.Exec(ctx, t, u.admin, ceph.ProbeKind(kind))
		if err != nil {
			return fmt.Errorf("%s: cannot read the versions of Ceph's daemons: %w", u.admin, err)
		}
		r, err := ceph.ParseKind(out.Stdout, kind)
		if err != nil {
			return err
		}
		return check(r)
	}})
}

// lastHealth is what the plan has read.
func (u *upgrade) lastHealth() *gates.CephFacts { return gates.CephOf(u.running.Status, u.Map, u.Conf) }

// readHealth reads the map of the OSDs only if some are down, or in stretch mode.
func (u *upgrade) readHealth(ctx context.Context, t module.Target) (*gates.CephFacts, error) {
	s, err := status(ctx, t, u.admin)
	if err != nil {
		return nil, err
	}
	if s.OSDs.Up == s.OSDs.Total && !u.isStretched() {
		return gates.CephOf(s, nil, u.Conf), nil
	}
	c, err := readCluster(ctx, t, u.admin)
	if err != nil {
		return nil, err
	}
	return gates.CephOf(s, c.Map, u.Conf), nil
}

func (u *upgrade) judgeHealth(c *gates.CephFacts) []gates.Verdict {
	f := gates.Facts{Ceph: c, States: slices.Collect(maps.Values(u.states))}
	return gates.Decide("", u.policy, f.CephHealth(gates.Options{}))
}

// unhealthy says why no daemon should stop now; "" if one may.
func (u *upgrade) unhealthy(c *gates.CephFacts) string {
	stopping := lists.Filter(u.judgeHealth(c), gates.Verdict.Stops)
	return strings.Join(lists.Map(stopping, func(v gates.Verdict) string { return v.Saw + " (" + v.Problem + ")" }), "; ")
}

// awaitHealthy waits until Ceph is healthy and can spare the given daemons.
func (u *upgrade) awaitHealthy(ctx context.Context, t module.Target, spare ...ceph.Process) error {
	return t.WaitFor(ctx, module.Condition{Name: "Ceph is healthy", Timeout: u.args.Within, Every: upgradePoll, Check: func(ctx context.Context) error {
		now, err := u.readHealth(ctx, t)
		if err != nil {
			return err
		}
		if why := cmp.Or(u.unhealthy(now), stretchForbidsStop(now, spare)); why != "" {
			return fmt.Errorf("%s (check: %s)", why, healthLook)
		}
		return u.okToStop(ctx, t, spare)
	}})
}

// stretchForbidsStop says why stretch mode needs daemons that Ceph's ok-to-stop would release; "" if it does not.
func stretchForbidsStop(now *gates.CephFacts, batch []ceph.Process) string {
	ids := map[string][]string{}
	for _, p := range batch {
		ids[p.Kind] = append(ids[p.Kind], p.ID)
	}
	return now.Map.StretchForbidsStop(now.Status, ids["osd"], ids["mon"])
}

var errNeeded = errors.New("cannot stop safely")

// okToStop asks Ceph whether monitors or OSDs, all of one kind, may stop together.
func (u *upgrade) okToStop(ctx context.Context, t module.Target, batch []ceph.Process) error {
	if len(batch) == 0 || batch[0].Kind != "mon" && batch[0].Kind != "osd" {
		return nil
	}
	if u.single() { // nothing else could serve: the plan says that I/O waits
		return nil
	}
	question := ceph.AskStop("", batch[0].Kind)
	for _, p := range batch {
		question.IDs = append(question.IDs, p.ID)
	}
	_, err := answer(transport.Afresh(ctx), t, u.admin, question)
	if _, no := errors.AsType[*transport.ExitError](err); !no {
		return err
	}
	why := strings.TrimPrefix(said(err), "Error ")
	if !ceph.RefusesStop(why) {
		return fmt.Errorf("no answer from ceph %s: %s", question, why)
	}
	return fmt.Errorf("%w: ceph %s: %s", errNeeded, question, why)
}

// refuseLasting refuses what no wait resolves: flags of others, and daemons that failed and have left Ceph's maps.
func (u *upgrade) refuseLasting(t module.Target) {
	for _, f := range ceph.MaintenanceFlags(u.running.Status, u.running.Map, nil) {
		if own := f == (ceph.Flag{Name: "noout"}) && u.ownsNoout(); !own {
			r := &module.Refusal{
				Gate: u.gate, Saw: f.String() + " is set", Want: "no maintenance flags except the flags that this upgrade sets", Look: "ceph osd dump | grep flags",
				Fix: "if no one is working on Ceph: " + f.Unset(),
			}
			u.refusals = append(u.refusals, accept.RefuseProblem(t, u.policy, ceph.FlagProblem(f.Name, f.On), r)...)
		}
	}
	for _, host := range u.nodes {
		var failed []string
		for _, d := range u.local[host].Daemons {
			if d.Kind != "osd" && d.Unit.Active == "failed" {
				failed = append(failed, ceph.Process{Kind: d.Kind, ID: d.ID}.Unit())
			}
		}
		slices.Sort(failed)
		for _, unit := range failed {
			u.refuse(host, u.gate, unit+" has failed", "no failed daemon", "journalctl -u "+unit, "fix the cause, then: systemctl reset-failed "+unit+"; systemctl start "+unit)
		}
	}
}

// refuseUnready asks what the restarts will ask, while there is still a way back.
func (u *upgrade) refuseUnready(ctx context.Context, t module.Target, now *gates.CephFacts) {
	u.refuseLasting(t)
	for _, v := range u.judgeHealth(now) {
		switch {
		case v.Stops():
			u.refusals.Add(v.Refusal("", u.gate))
			if !v.Fault.Acceptable() {
				return // ok-to-stop would only repeat it
			}
		case !v.OK:
			t.Record("", v.Reading)
		}
	}
	for _, batch := range u.batches() {
		if why := stretchForbidsStop(now, batch); why != "" {
			u.refuse("", u.gate, why, "a monitor and OSDs in each location during every restart", healthLook, "start the daemons that are down")
			return
		}
		switch err := u.okToStop(ctx, t, batch); {
		case errors.Is(err, errNeeded):
			u.refusals.Add(accept.Named(&module.Refusal{
				Gate: u.gate, Saw: err.Error(), Want: "a Ceph cluster that stays available while the daemons of one node restart",
				Look: "ceph mon stat; ceph osd pool ls detail",
				Fix:  "use three monitors, and spread each pool over three hosts, with size 3 and min_size 2",
			}, rolling.CephStopProblem(u.hostOf[batch[0].String()])))
			return
		case err != nil:
			u.fail(err)
			return
		}
	}
}
