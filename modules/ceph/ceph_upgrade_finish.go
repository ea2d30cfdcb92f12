package ceph

import (
	"context"
	_ "embed"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/ceph"
)

//go:embed ceph_upgrade_finish.md
var upgradeFinishDoc string

func cephUpgradeFinish() module.Module {
	return module.Define(module.Spec{
		Name: "ceph_upgrade_finish", Summary: "Set require_osd_release after all daemons run the new Ceph release", Doc: upgradeFinishDoc, Scope: module.PerCluster,
		Purpose: module.Procedure,
	}, funcs(func(ctx context.Context, t module.Target, args upgradeArgs) ([]module.Change, error) {
		return planUpgrade(ctx, t, args, (*upgrade).finish)
	}))
}

func (u *upgrade) finish() []module.Change {
	to := u.step.To
	u.warnOfOtherDaemons()
	if u.running.OSDRelease == to {
		return nil
	}
	changes := []module.Change{{
		ID: u.admin + "/ceph-require-release", Host: u.admin, Action: module.Update, Summary: "set require_osd_release to " + to,
		Before: map[string]any{"require_osd_release": u.running.OSDRelease}, After: map[string]any{"require_osd_release": to},
		Final: fmt.Sprintf("after require-osd-release %s, no OSD of an older release can join the cluster", to),
		Apply: func(ctx context.Context, t module.Target) error {
			if err := u.awaitHealthy(ctx, t); err != nil {
				return module.Untouched(err)
			}
			if err := u.watch.End(ctx, t, module.BlockComplete); err != nil {
				return module.Untouched(err)
			}
			return tell(ctx, t, u.admin, requireRelease(to, u.running.Map)...)
		},
	}}
	if old := u.running.Outdated(to); len(old) > 0 {
		return u.blocked(changes, module.Diagnosis{
			Saw: fmt.Sprintf("%s still runs %s", old[0], old[0].Version), Want: "all daemons on " + to, Look: "ceph versions", Fix: "put ceph_upgrade_daemons before this task",
		})
	}
	return changes
}

// requireRelease is the command that ends an upgrade. The monitors want a confirmation if no OSD is up, which is
// safe only if there is none.
func requireRelease(release string, m *ceph.OSDMap) []string {
	argv := []string{"osd", "require-osd-release", release}
	if m != nil && len(m.OSDs) == 0 {
		argv = append(argv, "--yes-i-really-mean-it")
	}
	return argv
}

// warnOfOtherDaemons names outdated daemons that Proxmox VE does not manage, such as object gateways.
func (u *upgrade) warnOfOtherDaemons() {
	for _, kind := range slices.Sorted(maps.Keys(u.running.Versions)) {
		outdated := slices.ContainsFunc(slices.Collect(maps.Keys(u.running.Versions[kind])), func(banner string) bool { return !strings.Contains(banner, u.step.To) })
		if outdated && kind != "overall" && !slices.Contains(ceph.RestartOrder, kind) {
			u.warn("", "%s daemons run an older release; upgrade and restart them manually, after the other daemons (check: ceph versions)", kind)
		}
	}
}
