package upgrade

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/pkgarchive"
	"github.com/pxrun/pxrun/internal/remote/detach"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// A repository may no longer offer the old package versions when a rollback needs them. Before an upgrade, pxrun
// therefore archives them on the host, and repacks installed files into packages where necessary. If space is short,
// it deletes (evicts) the archives of earlier upgrades.

const repackLimit = 30 * time.Minute

func readRollbackArchive(ctx context.Context, t module.Target, host string, probe transport.Command) (pkgarchive.Host, error) {
	r, err := members.Try(ctx, t, host, probe)
	if err != nil {
		return pkgarchive.Host{}, err
	}
	return pkgarchive.Read(r)
}

// prepareRollback archives the installed package versions that a rollback of the upgrade would need. A failure is only
// a warning, unless the upgrade needs the disk space of earlier archives.
func prepareRollback(ctx context.Context, t module.Target, host string, state packages.State, limits packages.Limits) error {
	if state.Upgrade.Nothing() {
		return nil
	}
	err := keepOldVersions(ctx, t, host, state, limits)
	if err == nil {
		return nil
	}
	cancelled, needsArchiveSpace := ctx.Err() != nil, state.LacksSpace(limits)
	if cancelled || needsArchiveSpace {
		return err
	}
	t.Warn(host, "a rollback of this upgrade may not be possible: "+err.Error())
	return nil
}

func keepOldVersions(ctx context.Context, t module.Target, host string, state packages.State, limits packages.Limits) error {
	archive, err := readRollbackArchive(ctx, t, host, pkgarchive.FullProbe())
	if err != nil {
		return err
	}
	plan := archive.PlanArchive(state, state.Needs(limits))
	if err := members.Do(ctx, t, host, plan.PrepareCommand()); err != nil {
		return fmt.Errorf("cannot write to %s: %w", pkgarchive.Dir, err)
	}
	if len(plan.Evicted) > 0 {
		t.Warn(host, "to free up space, the old versions from before run "+strings.Join(plan.Evicted, ", ")+" were deleted")
	}
	repack, needed := plan.RepackCommand()
	if !needed {
		return nil
	}
	pollRarely := detach.Unhurried(ctx)
	r, err := t.Detach(pollRarely, host, module.Job{Name: "way-back", Command: repack, Timeout: repackLimit})
	if err != nil {
		return err
	}
	for _, text := range pkgarchive.Failures(r.Out()).Texts() {
		t.Warn(host, "no rollback is possible for "+text)
	}
	return r.Err(repack)
}

// describeRollback adds two texts to an upgrade's plan. impact.Permanent says what cannot be rolled back, and impact.WayBack
// says how to roll back the rest.
func describeRollback(ctx context.Context, t module.Target, state packages.State, limits packages.Limits, impact *module.Impact) module.Refusals {
	if t.Performing() { // the plan is already approved, so nobody would read the description
		return nil
	}
	// If an error says that pxrun does not understand the archive or one of its records, the user must accept that problem.
	refuseIfNotUnderstood := func(err error) module.Refusals {
		return gates.RefuseUnaccepted(t, t.Host().Name, forms.AcceptableUnreadIn(err))
	}
	archive, err := readRollbackArchive(ctx, t, t.Host().Name, pkgarchive.Probe())
	if err != nil {
		impact.Permanent = "package upgrades (" + err.Error() + ")"
		return refuseIfNotUnderstood(err)
	}
	if refusals := refuseIfNotUnderstood(archive.Damage); len(refusals) > 0 {
		return refusals
	}
	plan := archive.PlanArchive(state, state.Needs(limits))
	lost := plan.Lost.Texts()
	if len(lost) > 0 {
		impact.Permanent = "the upgrade of " + strings.Join(lost, ", ")
	}
	// This function is called only if an upgrade is planned. If apt lists nothing to upgrade, the packages are not known yet,
	// and only a general warning is possible.
	if state.Upgrade.Nothing() {
		impact.Permanent = plan.Caveat
	}
	if !plan.AllowsRollback() {
		return nil
	}
	impact.WayBack = "the old versions are kept on each node: pxrun apply rollback"
	if t.Cluster() == nil {
		impact.WayBack = "the old versions are kept for the downgrade module"
	}
	return nil
}
