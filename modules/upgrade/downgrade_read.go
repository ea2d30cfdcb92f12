package upgrade

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/offline"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/pkgarchive"
	"github.com/pxrun/pxrun/modules/internal/apt"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/sourcegraph/conc/iter"
)

// This file computes and checks a rollback for the module downgrade. Each upgrade leaves a pkgarchive.Record on its host,
// with an archive of the package versions that it replaced. A pkgarchive.Host holds all records of one host.

const rollbackGate = "roll back the upgrade"

// rollback is the rollback plan of one host, with the inputs from which the plan was computed.
type rollback struct {
	pkgarchive.Plan
	state            packages.State
	archivedVersions pkgarchive.Host
	records          []pkgarchive.Record
	request          pkgarchive.Request
}

// readRollback reads the host's packages and archives, and computes the rollback that the arguments request.
func (a downgradeArgs) readRollback(ctx context.Context, t module.Target) (b rollback, err error) {
	if b.state, err = readPackages(ctx, t); err != nil {
		return b, err
	}
	if b.archivedVersions, err = readRollbackArchive(ctx, t, t.Host().Name, pkgarchive.FullProbe()); err != nil {
		return b, err
	}
	if b.records, err = a.findUpgrades(ctx, t, b.archivedVersions); err != nil {
		return b, err
	}
	b.request = pkgarchive.Request{KernelOnly: a.KernelOnly, Packages: a.Packages, UnreadPools: a.UnreadPools}
	b.Plan = b.archivedVersions.Plan(b.state, b.records, b.request)
	return b, nil
}

// findUpgrades returns the records of the host's upgrades that must be rolled back. The default is the cluster's last
// upgrade, which may not have reached this host. The other nodes are therefore read too, unless the host's own records
// contain the requested run.
func (a downgradeArgs) findUpgrades(ctx context.Context, t module.Target, own pkgarchive.Host) ([]pkgarchive.Record, error) {
	cluster := []pkgarchive.Host{own}
	foundLocally := a.Run != "" && len(a.objections(cluster)) == 0
	if !foundLocally {
		var err error
		if cluster, err = a.readCluster(ctx, t, own); err != nil {
			return nil, err
		}
	}
	if rs := refused(t.Host().Name, rollbackGate, a.objections(cluster)); len(rs) > 0 {
		return nil, rs
	}
	return own.Find(cluster, a.Run), nil
}

// objections reports a requested run or package that the given hosts have no record of.
func (a downgradeArgs) objections(cluster []pkgarchive.Host) packages.Objections {
	return pkgarchive.UnknownRunOrPackages(cluster, a.Run, a.Packages)
}

// readCluster reads the upgrade history of every node. It skips an unreachable node only if that node is allowed to be
// down, or if the argument "run" names the upgrade.
func (a downgradeArgs) readCluster(ctx context.Context, t module.Target, own pkgarchive.Host) ([]pkgarchive.Host, error) {
	host := t.Host().Name
	if t.Cluster() == nil || !slices.Contains(t.Cluster().Nodes, host) {
		return []pkgarchive.Host{own}, nil
	}
	away := t.Block().Out()
	policy := gatePolicy(t, a.Tolerate, nil, nil)
	read := func(node *string) (pkgarchive.Host, error) {
		if *node == host {
			return own, nil
		}
		h, err := readRollbackArchive(ctx, t, *node, pkgarchive.Probe())
		if err == nil || a.Run != "" || slices.Contains(away, *node) {
			return h, nil
		}
		refusals := accept.RefuseProblem(t, policy, pve.UnreachableProblem(*node), &module.Refusal{
			Host: host, Gate: rollbackGate, Saw: fmt.Sprintf("cannot read the upgrade history of %s: %v", *node, err),
			Want: "the upgrade history of every node", Look: "pxrun runs", Fix: "set the \"run\" argument to the upgrade's run ID",
		})
		if len(refusals) > 0 {
			return h, refusals[0]
		}
		return h, nil
	}
	return iter.Mapper[string, pkgarchive.Host]{MaxGoroutines: 64}.MapErr(offline.Without(t, t.Cluster().Nodes), read)
}

// check refuses the rollback if its plan has objections, if a package archive is damaged, or if apt would deviate from
// the plan.
func (b rollback) check(ctx context.Context, t module.Target) error {
	host := t.Host().Name
	r, err := members.Exec(ctx, t, host, b.ListDamagedCommand())
	if err != nil {
		return err
	}
	b.request.Damaged = strings.Fields(r.Out())
	if rs := refused(host, rollbackGate, b.archivedVersions.Plan(b.state, b.records, b.request).Objections); len(rs) > 0 {
		return rs
	}
	args, possible := b.SimulationArgs()
	if !possible {
		return nil
	}
	c := apt.Get(args...)
	c.Timeout = 5 * time.Minute
	if r, err = members.Try(ctx, t, host, c); err != nil {
		return err
	}
	sim, err := packages.ParseSimulation(r.Out())
	if extra := b.Unplanned(sim); len(extra) > 0 {
		err = fmt.Errorf("apt would also remove %s", strings.Join(extra, ", "))
	}
	if err := cmp.Or(apt.Error(r, c), err); err != nil {
		return module.Refusals{{
			Host: host, Gate: rollbackGate, Saw: err.Error(), Want: "old versions that are compatible with the other packages",
			Look: "apt-get check", Fix: "remove the conflicting package, or limit the rollback with the \"packages\" argument",
		}}
	}
	return nil
}
