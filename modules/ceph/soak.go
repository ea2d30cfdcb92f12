package ceph

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/plan/reasons"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// Ceph cannot be rolled back, so each kind of daemon runs its new code on one node, the canary, before the others restart.
// The age of the canary's process says how much of the soak is over, whether this run, an earlier run or a reboot started it.

// soakArgs are shared by the modules that restart daemons.
type soakArgs struct {
	Soak time.Duration `hcl:"soak,optional" default:"1m" min:"0s" doc:"How long each kind of daemon runs the new version on one node before the others restart; 0s disables this."`
}

// canary is the node whose daemon of some kind has run the new code for the longest time.
type canary struct {
	host string
	age  time.Duration
}

// findCanary returns the zero value if no daemon of the kind is known to run the new code.
func (u *upgrade) findCanary(ctx context.Context, t module.Target, kind string, soak time.Duration) (oldest canary) {
	for _, p := range u.running.Processes {
		host := u.hostOf[p.String()]
		if p.Kind != kind || !p.Up || host == "" || slices.Contains(u.outdated, p) || oldest.age >= soak {
			continue
		}
		r, _ := members.Exec(ctx, t, host, transport.Command{ // without an answer, this daemon does not shorten the soak
			Script: `ps -o etimes= -p "$(systemctl show -P MainPID "$1")"`, Argv: []string{p.Unit()}, Timeout: quickTimeout,
		})
		seconds, err := strconv.Atoi(r.Out())
		if age := time.Duration(seconds) * time.Second; err == nil && age >= oldest.age {
			oldest = canary{host, age}
		}
	}
	return oldest
}

// restartsOf are the restarts of one kind of daemon, with a soak before the first restart on another node than the canary.
func (u *upgrade) restartsOf(ctx context.Context, t module.Target, kind string, start, soak time.Duration) (changes []module.Change) {
	var first canary
	for _, batch := range u.batches() {
		if batch[0].Kind != kind {
			continue
		}
		host := u.hostOf[batch[0].String()]
		if len(changes) == 0 {
			first = u.findCanary(ctx, t, kind, soak)
		}
		first.host = cmp.Or(first.host, host)
		if host != first.host && first.age < soak {
			changes = append(changes, u.soakChange(kind, first.host, soak-first.age))
			first.age = soak
		}
		changes = append(changes, u.restart(batch, start))
	}
	return changes
}

func (u *upgrade) soakChange(kind, host string, length time.Duration) module.Change {
	return module.Change{
		ID: "ceph-soak/" + kind, Host: host, Action: module.Run, Asks: true, Code: reasons.Soak, Impact: module.Impact{Takes: length},
		Summary: fmt.Sprintf("soak the new ceph-%s on %s for %s", kind, host, humanize.Span(length)),
		Apply: func(ctx context.Context, t module.Target) error {
			if err := u.watch.BeforeChange(ctx, t, host); err != nil { // stores the baseline, so that an incident binds a resume
				return err
			}
			if kind == "mds" || u.foreignNoout() {
				return u.watchCluster(ctx, t, length)
			}
			// A soak may take days, and noout would keep Ceph from healing meanwhile. The flag's undo stays registered.
			set, unset := u.around(nooutSetting)
			if err := unset.Apply(ctx, t); err != nil {
				return err
			}
			if err := u.watchCluster(ctx, t, length); err != nil {
				return err
			}
			return set.Apply(ctx, t)
		},
	}
}

func (u *upgrade) foreignNoout() bool { return u.running.Map.Has("noout") && !u.ownsNoout() }

// watchCluster checks for incidents and Ceph's health during a soak. The time in which Ceph is unhealthy does not count.
func (u *upgrade) watchCluster(ctx context.Context, t module.Target, length time.Duration) error {
	every := module.PollInterval(length, t.Situation().Rehearsal)
	for left := length; left > 0; left -= every {
		if err := t.Sleep(ctx, min(left, every)); err != nil {
			return err
		}
		// A failed read does not end the soak: the check before the next restart must succeed anyway.
		if incidents, found := errors.AsType[module.Refusals](u.watch.Poll(ctx, t)); found {
			return incidents
		}
		if err := u.awaitHealthy(ctx, t); err != nil {
			return err
		}
	}
	return nil
}
