package ceph

import (
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

//go:embed ceph_upgrade_daemons.md
var upgradeDaemonsDoc string

type upgradeDaemonsArgs struct {
	upgradeArgs
	soakArgs
	Start time.Duration `hcl:"start_within,optional" default:"20m" min:"1m" doc:"How long a restarted daemon may take to join."`
}

// GateRole implements sitegate.Guarded.
func (upgradeDaemonsArgs) GateRole() sitegate.Role { return sitegate.Leaves | sitegate.Returns }

// Traits implements traits.Declarer.
func (upgradeDaemonsArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Steps, Rank: 15, Effects: forecast.Ceph, Part: traits.BeforeRestore}
}

// statsDelay covers two periods of the OSDs' reports. Until then the manager may show placement groups as they were before a restart.
// It is in seconds of the node's clock, which times those reports.
const statsDelay = "10"

func cephUpgradeDaemons() module.Module {
	return module.Define(module.Spec{
		Name: "ceph_upgrade_daemons", Summary: "Restart Ceph's daemons on the newly installed release, in order", Doc: upgradeDaemonsDoc,
		Scope: module.PerCluster, Risk: module.RiskDisruptive,
		Purpose: module.Procedure,
	}, funcs(func(ctx context.Context, t module.Target, args upgradeDaemonsArgs) ([]module.Change, error) {
		return planUpgrade(ctx, t, args.upgradeArgs, func(u *upgrade) []module.Change { return u.restarts(ctx, t, args) })
	}))
}

// batches are the outdated daemons as they restart: the OSDs of a node together, all others alone.
func (u *upgrade) batches() [][]ceph.Process {
	var out [][]ceph.Process
	osdsOf := map[string]int{}
	for _, p := range u.outdated {
		if host := u.hostOf[p.String()]; p.Kind == "osd" {
			if i, ok := osdsOf[host]; ok {
				out[i] = append(out[i], p)
				continue
			}
			osdsOf[host] = len(out)
		}
		out = append(out, []ceph.Process{p})
	}
	return out
}

// inOrder are the restarts between the settings that they need.
func (u *upgrade) inOrder(ctx context.Context, t module.Target, start, soak time.Duration) []module.Change {
	of := func(kind string) []module.Change { return u.restartsOf(ctx, t, kind, start, soak) }
	changes := slices.Concat(u.underNoout(slices.Concat(of("mon"), of("mgr"), of("osd"))), u.onOneRank(of("mds")))
	for i := range changes {
		changes[i].Impact.Takes = cmp.Or(changes[i].Impact.Takes, stepTakes)
	}
	return changes
}

func (u *upgrade) warnIfSingle() {
	if u.single() {
		u.warn("", "this cluster has one node: guests on Ceph cannot read or write while the Ceph daemons restart")
	}
}

func (u *upgrade) restarts(ctx context.Context, t module.Target, args upgradeDaemonsArgs) []module.Change {
	changes := u.inOrder(ctx, t, args.Start, args.Soak)
	if len(u.outdated) == 0 {
		return changes
	}
	u.refuseLasting(t)
	u.warnIfSingle()
	if why := u.unhealthy(u.lastHealth()); why != "" {
		u.warn("", "pxrun will not restart any daemon until Ceph is healthy: %s", why)
	}
	behind := slices.DeleteFunc(slices.Clone(u.nodes), func(host string) bool {
		return len(u.local[host].Daemons) == 0 || len(u.step.Missing(u.local[host].Packages)) == 0
	})
	if len(behind) > 0 {
		return u.blocked(changes, module.Diagnosis{
			Saw: u.step.To + " is not installed on " + strings.Join(behind, ", "), Want: "the new packages on all nodes", Look: "dpkg -l 'ceph*'", Fix: "put ceph_upgrade_packages before this task",
		})
	}
	return changes
}

// blocked makes changes a forecast that rests on an earlier task, which may be only planned, or refused. They refuse to be applied.
func (u *upgrade) blocked(changes []module.Change, o module.Diagnosis) []module.Change {
	changes[0].Predicted = o.Saw + " until an earlier task has run"
	for i := range changes {
		changes[i].Apply = func(context.Context, module.Target) error { return module.Untouched(o.Refusal("", u.gate)) }
	}
	return changes
}

func listed(daemons []ceph.Process) string {
	return strings.Join(lists.Map(daemons, ceph.Process.String), ", ")
}

func (u *upgrade) restart(batch []ceph.Process, start time.Duration) module.Change {
	first := batch[0]
	host, name := u.hostOf[first.String()], first.String()
	if first.Kind == "osd" {
		name = "osds"
	}
	return module.Change{
		ID: host + "/ceph-restart/" + name, Host: host, Action: module.Update, Risk: module.RiskDisruptive, Final: u.noWayBack(),
		Summary: fmt.Sprintf("restart %s on %s", listed(batch), host),
		Apply: func(ctx context.Context, t module.Target) error {
			due, err := u.awaitTurn(ctx, t, batch)
			if err != nil || len(due) == 0 {
				return module.Untouched(err)
			}
			if err := u.watch.BeforeChange(ctx, t, host); err != nil {
				return module.Untouched(err)
			}
			if err := sitegate.Ask(ctx, t, host, module.Leaving); err != nil { // a soak may have passed since the last check
				return module.Untouched(err)
			}
			if err := u.restartNow(ctx, t, host, due, start); err != nil {
				return err
			}
			return sitegate.Ask(ctx, t, host, module.Back)
		},
	}
}

// awaitTurn waits until the daemons may stop. It returns those that are still outdated: a run that was cut off may have restarted them.
func (u *upgrade) awaitTurn(ctx context.Context, t module.Target, batch []ceph.Process) (due []ceph.Process, err error) {
	if err := u.awaitHealthy(ctx, t); err != nil {
		return nil, err
	}
	kind := batch[0].Kind
	err = u.until(ctx, t, kind, listed(batch)+" can restart safely", u.args.Within, func(r *ceph.Running) error {
		if kind != "mon" && r.MonRelease != u.step.To {
			return fmt.Errorf("min_mon_release is still %s (check: ceph mon dump)", r.MonRelease)
		}
		for _, fs := range r.Filesystems {
			if kind == "mds" && len(fs.Servers) > 0 && !fs.Single() {
				return fmt.Errorf("%s is not yet reduced to a single active metadata server (check: ceph fs status)", fs.Name)
			}
		}
		due = slices.DeleteFunc(slices.Clone(batch), func(p ceph.Process) bool { return r.Runs(p, u.step.To) })
		return nil
	})
	if err == nil && u.replaced != nil {
		due, err = u.replaced(ctx, t, batch)
	}
	if err != nil {
		return nil, err
	}
	return due, u.awaitHealthy(ctx, t, due...)
}

// restartNow needs no detached job: systemd finishes a restart whose client is gone.
func (u *upgrade) restartNow(ctx context.Context, t module.Target, host string, batch []ceph.Process, start time.Duration) error {
	units := lists.Map(batch, ceph.Process.Unit)
	// Ceph's units allow few starts in half an hour; reset-failed clears that count.
	restart := transport.Command{Script: `systemctl reset-failed "$@"; systemctl restart "$@"`, Argv: units, Mutates: true, Timeout: daemonTimeout}
	if _, err := members.Exec(ctx, t, host, restart); err != nil {
		return fmt.Errorf("%s: cannot restart %s: %s (check: journalctl -u %s)", host, listed(batch), said(err), strings.Join(units, " -u "))
	}
	back := func(r *ceph.Running) error {
		for _, p := range batch {
			if !r.Runs(p, u.step.To) {
				return fmt.Errorf("%s is not running release %s (check on %s: journalctl -u %s)", p, u.step.To, host, p.Unit())
			}
		}
		return nil
	}
	name := "Ceph reports " + listed(batch) + " on " + u.step.To
	if err := u.until(ctx, t, batch[0].Kind, name, start, back); err != nil {
		return err
	}
	pause := transport.Command{Argv: []string{"sleep", statsDelay}, Timeout: quickTimeout}
	if _, err := members.Exec(ctx, t, host, pause); err != nil {
		return fmt.Errorf("%s: failed while waiting for status reports from %s: %w", host, listed(batch), err)
	}
	// A standby that dies right after joining raises no health check.
	if err := u.until(ctx, t, batch[0].Kind, name, start, back); err != nil {
		return err
	}
	// Within one release, what Ceph remembers of the old process looks like the new one.
	alive := transport.Command{
		Script: `for unit in "$@"; do systemctl is-active "$unit" || exit; done`, Argv: units, Timeout: quickTimeout,
	}
	if _, err := members.Exec(ctx, t, host, alive); err != nil {
		return fmt.Errorf("%s: %s after the restart: %s (check: journalctl -u %s)",
			host, listed(batch), said(err), strings.Join(units, " -u "))
	}
	return u.awaitHealthy(ctx, t)
}
