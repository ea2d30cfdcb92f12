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
func (a downgradeArgs) readRollback(ctx context.Context, t module.Target) (plan rollback, err error) {
	if plan.state, err = readPackages(ctx, t); err != nil {
		return plan, err
	}
	if plan.archivedVersions, err = readRollbackArchive(ctx, t, t.Host().Name, pkgarchive.FullProbe()); err != nil {
		return plan, err
	}
	if plan.records, err = a.findUpgrades(ctx, t, plan.archivedVersions); err != nil {
		return plan, err
	}
	plan.request = pkgarchive.Request{KernelOnly: a.KernelOnly, Packages: a.Packages, UnreadPools: a.UnreadPools}
	plan.Plan = plan.archivedVersions.Plan(plan.state, plan.records, plan.request)
	return plan, nil
}

// findUpgrades returns the records of the host's upgrades that must be rolled back. The default is the cluster's last
// upgrade, which may not have reached this host. The other nodes are therefore read too, unless the host's own records
// contain the requested run.
func (a downgradeArgs) findUpgrades(ctx context.Context, t module.Target, own pkgarchive.Host) ([]pkgarchive.Record, error) {
	onlyThisHost := []pkgarchive.Host{own}
	if a.Run != "" && len(pkgarchive.UnknownRunOrPackages(onlyThisHost, a.Run, a.Packages)) == 0 {
		return own.Find(onlyThisHost, a.Run), nil
	}
	cluster, err := a.readCluster(ctx, t, own)
	if err != nil {
		return nil, err
	}
	if rs := refused(t.Host().Name, rollbackGate, pkgarchive.UnknownRunOrPackages(cluster, a.Run, a.Packages)); len(rs) > 0 {
		return nil, rs
	}
	return own.Find(cluster, a.Run), nil
}

// readCluster reads the upgrade history of every node. It skips an unreachable node only if that node is allowed to be
// down, or if the argument "run" names the upgrade.
func (a downgradeArgs) readCluster(ctx context.Context, t module.Target, own pkgarchive.Host) ([]pkgarchive.Host, error) {
	host := t.Host().Name
	if t.Cluster() == nil || !slices.Contains(t.Cluster().Nodes, host) {
		return []pkgarchive.Host{own}, nil
	}
	outOfService := t.Block().Out()
	policy := gatePolicy(t, a.Tolerate, nil, nil) // accepts no Ceph warning and ignores no gate
	read := func(node *string) (pkgarchive.Host, error) {
		if *node == host {
			return own, nil
		}
		h, err := readRollbackArchive(ctx, t, *node, pkgarchive.Probe())
		if err == nil || a.Run != "" || slices.Contains(outOfService, *node) {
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
func (plan rollback) check(ctx context.Context, t module.Target) error {
	host := t.Host().Name
	r, err := members.Exec(ctx, t, host, plan.ListDamagedCommand())
	if err != nil {
		return err
	}
	// Plan again without the damaged archives, to learn whether the rollback needs them.
	plan.request.Damaged = strings.Fields(r.Out())
	if rs := refused(host, rollbackGate, plan.archivedVersions.Plan(plan.state, plan.records, plan.request).Objections); len(rs) > 0 {
		return rs
	}
	args, possible := plan.SimulationArgs()
	if !possible { // no package changes, or one is half installed, which apt cannot simulate
		return nil
	}
	c := apt.Get(args...)
	c.Timeout = 5 * time.Minute
	if r, err = members.Try(ctx, t, host, c); err != nil {
		return err
	}
	sim, err := packages.ParseSimulation(r.Out())
	if extra := plan.Unplanned(sim); len(extra) > 0 {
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
