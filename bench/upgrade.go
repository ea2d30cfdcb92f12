package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/app/snapshot"
	"github.com/pxrun/pxrun/internal/app/snapshot/synthetic"
)

// What the row of upgrades measures: planning one of a large cluster, by the whole command line, and rehearsing one in which a
// single node is behind.
const (
	upgradeRow   = "upgrade"
	planTarget   = 500 // milliseconds of pxrun's own time
	upgradeNodes = 32
	// baselineTarget is the most processor time that a plan may take, as a multiple of the baseline build's.
	baselineTarget = 1.2
)

var (
	allBehind = synthetic.Size{Nodes: upgradeNodes, Guests: 1000, HA: 100, Behind: upgradeNodes}
	oneBehind = synthetic.Size{Nodes: upgradeNodes, Guests: 1000, HA: 100, Behind: 1}
)

// upgrades measures `pxrun plan rolling_upgrade` against a lab that another process serves, and `pxrun rehearse`, which serves its
// own.
func (r *report) upgrades(ctx context.Context, dir string) error {
	o := r.options
	if !strings.Contains(upgradeRow, o.only) || o.most < upgradeNodes {
		return nil
	}
	dir = filepath.Join(dir, upgradeRow)
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	if err := r.planUpgrade(ctx, dir); err != nil {
		return err
	}
	if o.baseline != "" {
		return r.compareAutoPlan(ctx, dir)
	}
	return r.rehearseUpgrade(ctx, dir)
}

// onLargeLab serves a lab of all nodes from a snapshot while measure runs. name is that of a new folder in dir.
func (r *report) onLargeLab(ctx context.Context, dir, name string, cluster *snapshot.Snapshot, measure func(site) error) (err error) {
	dir = filepath.Join(dir, name)
	s := site{r.options.program, filepath.Join(dir, "site.hcl"), filepath.Join(dir, "state")}
	if err := errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(s.path, []byte(synthetic.Inventory(allBehind)), 0o600)); err != nil {
		return err
	}
	file, err := writeSnapshot(dir, name, cluster)
	if err != nil {
		return err
	}
	if _, err := run(ctx, s.pxrun("lab", "up", "--detach", "-i", s.path, "--snapshot", file, "--speed", "1")); err != nil {
		return err
	}
	defer func() {
		within, done := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
		defer done()
		_, down := run(within, s.pxrun("lab", "down", "-i", s.path))
		err = errors.Join(err, down)
	}()
	return measure(s)
}

// compareAutoPlan plans an upgrade with the policy auto, in turns with the baseline build, on the same lab.
func (r *report) compareAutoPlan(ctx context.Context, dir string) error {
	return r.onLargeLab(ctx, dir, "auto", withLocalContainers(synthetic.Cluster(allBehind)), func(s site) error {
		var plans [2]series
		for range r.options.rounds {
			for i, program := range []string{r.options.program, r.options.baseline} {
				m, err := run(ctx, site{program, s.path, s.state}.pxrun("plan", "rolling_upgrade", "-i", s.path, "--lab",
					"--arg", "policy=auto", "--arg", "containers=auto", "--arg", "bring_home=moved", "--arg", "reboot=always"))
				if err != nil {
					return err
				}
				plans[i] = append(plans[i], m)
			}
		}
		ratio := plans[0].ratio(plans[1], cpu)
		r.note("the plan with the policy auto, if 3 in 10 guests are containers with local disks: %.0f ms of CPU, the baseline %.0f ms; ratio %.2f (target: at most %.1f) %s",
			plans[0].median(cpu)*1000, plans[1].median(cpu)*1000, ratio, baselineTarget, verdict(ratio <= baselineTarget))
		return nil
	})
}

// withLocalContainers turns three in ten guests without HA into containers with a local disk. A third of those is too large to migrate.
func withLocalContainers(cluster *snapshot.Snapshot) *snapshot.Snapshot {
	cluster.Files["storage.cfg"] += "lvmthin: local-lvm\n\tthinpool data\n\tvgname pve\n\tcontent rootdir,images\n\n"
	for i := allBehind.HA; i < len(cluster.Guests); i++ {
		if g, gibs := &cluster.Guests[i], map[int]int{1: 1, 3: 4, 5: 48}[i%10]; gibs > 0 {
			g.Kind = "ct"
			g.Config = fmt.Sprintf("cores: 1\nhostname: g%d\nmemory: 1024\nrootfs: local-lvm:vm-%[1]d-disk-0,size=%dG\n", g.ID, gibs)
		}
	}
	return cluster
}

// planUpgrade plans the upgrade of all nodes.
// The target for its wall time is 2 s.
func (r *report) planUpgrade(ctx context.Context, dir string) error {
	return r.onLargeLab(ctx, dir, "all", synthetic.Cluster(allBehind), func(s site) error { return r.measurePlan(ctx, s) })
}

func (r *report) measurePlan(ctx context.Context, s site) error {
	var plans series
	for range min(r.options.rounds, longRounds) {
		m, err := run(ctx, s.pxrun("plan", "rolling_upgrade", "-i", s.path, "--lab", "--arg", "containers=restart_container"))
		if err != nil {
			return err
		}
		plans = append(plans, m)
	}
	if r.options.best {
		plans = plans.best()
	}
	took := plans.median(cpu) * 1000
	r.note("plan of a rolling upgrade of %d nodes with %d guests, by the command line, connecting and reading included: %.0f ms of CPU (target: under %d) %s; %.0f ms of wall time with the lab's answers, %.0f MiB",
		allBehind.Nodes, allBehind.Guests, took, planTarget, verdict(took < planTarget), plans.median(wall)*1000, plans.median(memory))
	return nil
}

// rehearseUpgrade rehearses the upgrade of one node, once. The lab is in the same process, and does most of the work.
func (r *report) rehearseUpgrade(ctx context.Context, dir string) error {
	s := site{r.options.program, "", filepath.Join(dir, "state")}
	file, err := writeSnapshot(dir, "one", synthetic.Cluster(oneBehind))
	if err != nil {
		return err
	}
	m, err := run(ctx, s.pxrun("rehearse", "--snapshot", file, "--arg", "containers=restart_container", "--arg", "soak=0s"))
	if err != nil {
		return err
	}
	r.note("rehearsal of the upgrade of one node in such a cluster: %.1f s, %.1f s of CPU, %.0f MiB, all of the simulation included", wall(m), cpu(m), memory(m))
	return nil
}

func writeSnapshot(dir, name string, cluster *snapshot.Snapshot) (file string, err error) {
	file = filepath.Join(dir, name+".json")
	f, err := os.Create(file) //nolint:gosec // in the benchmark's own folder
	if err != nil {
		return "", fmt.Errorf("the snapshot: %w", err)
	}
	return file, errors.Join(cluster.Write(f), f.Close())
}
