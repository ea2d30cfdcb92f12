package ceph

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/oldcode"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/incidents"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// settleWithin is how long a run waits for a healthy Ceph before it gives the restarts up.
const settleWithin = 5 * time.Minute

// stepTakes is about how long a restart takes, with the waits for Ceph.
const stepTakes = 30 * time.Second

// pointUpdate is an upgrade within one release. The processes say which daemons are outdated: the version that Ceph
// reports need not change with a build.
type pointUpdate struct {
	*upgrade
	restartArgs
	seen []glance
	// begun says that an earlier run has left settings, so that an obstacle is a failure.
	begun bool
	// partial says that the run leaves out a node that has to take part.
	partial bool
}

func (p *pointUpdate) of(host string) glance {
	return lists.First(p.seen, func(g glance) bool { return g.host == host })
}

func (p *pointUpdate) plan(ctx context.Context, t module.Target) ([]module.Change, error) {
	if err := p.survey(ctx, t); err != nil {
		return nil, err
	}
	p.begun = len(p.running.Notes) > 0
	if why := module.HeldBack(t); why != "" && len(p.outdated) > 0 {
		reportObstacle(t, errors.New(why))
		p.outdated = nil // settings are still restored
	}
	changes := p.inOrder(ctx, t, p.Start, p.Soak)
	if len(changes) == 0 {
		return p.done(t, nil)
	}
	if ahead(t) {
		p.coming = "runs after the last node's upgrade, unless a reboot has already restarted the daemon"
	} else if len(p.outdated) > 0 {
		p.judgeNow(ctx, t)
	}
	p.warnOfCosts()
	p.guard(t, changes)
	return p.doneIfOpen(ctx, t, changes, nil)
}

// survey reads the cluster, and refuses one whose daemons cannot all end up on one version.
func (p *pointUpdate) survey(ctx context.Context, t module.Target) error {
	for _, g := range p.seen {
		if g.err != nil {
			return fmt.Errorf("%s: cannot check for outdated processes: %w", g.host, g.err)
		}
	}
	w, err := look(ctx, t)
	if err != nil {
		return err
	}
	w.coming = ""
	p.upgrade = &upgrade{
		world: w, gate: restartGate, admin: w.actor(), hostOf: map[string]string{},
		args:   upgradeArgs{Within: max(p.Within, time.Minute)},
		policy: accept.PolicyOf(t),
		watch:  incidents.New(), replaced: p.stillOld,
	}
	if !w.answers(restartGate) {
		return w.refusals
	}
	if p.running, err = p.read(ctx, t); err != nil {
		return err
	}
	p.locate()
	var all []hosted
	for _, daemon := range p.running.InOrder() {
		host := p.hostOf[daemon.String()]
		if host == "" { // not on a node of this cluster
			continue
		}
		g := p.of(host)
		d := hosted{
			Process: daemon, host: host, selected: t.Selected(host),
			installed: cmp.Or(g.coming, p.local[host].Packages["ceph-"+daemon.Kind]),
			old:       g.willBeOld() || slices.Contains(g.old, daemon.Unit()),
		}
		if d.old {
			p.outdated = append(p.outdated, daemon)
		}
		all = append(all, d)
		p.partial = p.partial || !d.selected
	}
	p.step = ceph.Step{From: p.running.MonRelease, To: p.running.MonRelease}
	if o := judgePoint(all, p.step.To, p.Optional); o != nil && len(p.outdated) > 0 {
		return module.Refusals{o.Refusal("", p.gate)}
	}
	return nil
}

// hosted is a daemon with the version that it would start with.
type hosted struct {
	ceph.Process
	host, installed string
	old, selected   bool
}

// judgePoint says why no daemon may restart. unasked says that the restarts only follow other work.
func judgePoint(all []hosted, release string, unasked bool) *module.Diagnosis {
	const look = "ceph versions; dpkg -l 'ceph*'"
	for _, d := range all {
		next := ceph.ReleaseOf(d.installed)
		switch {
		case d.installed == "":
			return &module.Diagnosis{
				Saw: fmt.Sprintf("ceph-%s is not completely installed on %s", d.Kind, d.host), Want: "a finished installation",
				Look: look, Fix: "pxrun apply rolling_upgrade",
			}
		case ceph.TooNew(d.installed):
			return ceph.Newer(d.installed)
		case next != release || ceph.ReleaseOf(d.Version) != release:
			fix := "pxrun apply ceph_upgrade --arg to=" + max(next, release)
			if _, supported := ceph.StepTo(max(next, release)); !supported {
				fix = ceph.FinishByHand
			}
			return &module.Diagnosis{
				Saw:  fmt.Sprintf("a Ceph release upgrade is unfinished: %s runs %s, but %s has %s installed", d, d.Version, d.host, d.installed),
				Want: "the same release installed and running", Look: look, Fix: fix,
			}
		case d.installed != all[0].installed:
			return &module.Diagnosis{
				Saw:  fmt.Sprintf("%s has Ceph %s, and %s has %s", all[0].host, all[0].installed, d.host, d.installed),
				Want: "the same version on all nodes with daemons", Look: look,
				Fix: "remove any apt hold on the Ceph packages, then upgrade all nodes, without --limit: pxrun apply rolling_upgrade",
			}
		case d.old && !d.selected:
			return &module.Diagnosis{
				Saw: d.host + " is not part of this run", Want: "a run that includes all nodes with outdated daemons, because the restart order is cluster-wide",
				Look: look, Fix: "without --limit: " + oldcode.Ceph.Command(),
			}
		case unasked && pve.CompareVersions(d.installed, d.Version) < 0:
			return &module.Diagnosis{
				Saw: fmt.Sprintf("%s would be downgraded from %s to %s", d, d.Version, d.installed), Want: "a newer version",
				Look: look, Fix: "if that is intended: " + oldcode.Ceph.Command(),
			}
		}
	}
	return nil
}

// judgeNow asks the gates before the first restart. Once restarts have begun, each waits for its own.
func (p *pointUpdate) judgeNow(ctx context.Context, t module.Target) {
	if p.begun {
		p.refuseLasting(t)
	} else {
		p.refuseUnready(ctx, t, p.settle(ctx, t))
	}
	if err := incidents.New().Plan(ctx, t); err != nil {
		p.fail(err)
	}
}

// settle gives Ceph time to get over the last node, and returns its health.
func (p *pointUpdate) settle(ctx context.Context, t module.Target) *gates.CephFacts {
	before := p.lastHealth()
	if !t.Performing() || p.unhealthy(before) == "" {
		return before
	}
	brief := *p.upgrade
	brief.args.Within = min(p.args.Within, settleWithin)
	if brief.awaitHealthy(ctx, t) != nil {
		return before
	}
	if now, err := p.readHealth(ctx, t); err == nil {
		return now
	}
	return before
}

func (p *pointUpdate) warnOfCosts() {
	if len(p.outdated) == 0 {
		return
	}
	p.warnIfSingle()
	first := p.outdated[0]
	host := p.hostOf[first.String()]
	next := cmp.Or(p.of(host).coming, p.local[host].Packages["ceph-"+first.Kind])
	if ceph.HasNewCipher(next) && !ceph.HasNewCipher(first.Version) {
		p.warn("", "Ceph %s reports the current keys as insecure, which causes HEALTH_ERR until the keys are rotated: "+
			"pxrun apply ceph_upgrade --arg to=%s --arg rotate_ceph_keys=true", next, p.step.To)
	}
}

// guard has the rest planned again when the time is up, and looks for incidents after the last change.
func (p *pointUpdate) guard(t module.Target, changes []module.Change) {
	last := len(changes) - 1
	for i := range changes[:last] {
		changes[i].Invalidates = func() bool { return len(p.outdated) > 0 && module.HeldBack(t) != "" }
	}
	changes[last].Apply = members.InOrder(changes[last].Apply, func(ctx context.Context, t module.Target) error {
		return p.watch.End(ctx, t, module.BlockPostponed) // the record of an unfinished update of the nodes stays
	})
}

// stillOld are those of one node's daemons that nobody has restarted since the plan.
func (p *pointUpdate) stillOld(ctx context.Context, t module.Target, batch []ceph.Process) ([]ceph.Process, error) {
	old, err := oldcode.Ask(ctx, p.hostOf[batch[0].String()], t.Conn)
	return lists.Filter(batch, func(d ceph.Process) bool { return slices.Contains(old.Names(), d.Unit()) }), err
}
