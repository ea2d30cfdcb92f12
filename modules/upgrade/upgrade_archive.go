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
// therefore archives them on the host, and repacks installed files into packages where necessary. In package pkgarchive,
// PlanArchive plans this: what is archived, what cannot be (Lost), and which older archives must make space (Evicted).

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
func prepareRollback(ctx context.Context, t module.Target, host string, s packages.State, l packages.Limits) error {
	if s.Upgrade.Nothing() {
		return nil
	}
	err := keepOldVersions(ctx, t, host, s, l)
	if err == nil {
		return nil
	}
	cancelled, needsArchiveSpace := ctx.Err() != nil, s.LacksSpace(l)
	if cancelled || needsArchiveSpace {
		return err
	}
	t.Warn(host, "a rollback of this upgrade may not be possible: "+err.Error())
	return nil
}

func keepOldVersions(ctx context.Context, t module.Target, host string, s packages.State, limits packages.Limits) error {
	archive, err := readRollbackArchive(ctx, t, host, pkgarchive.FullProbe())
	if err != nil {
		return err
	}
	plan := archive.PlanArchive(s, s.Needs(limits))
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

// describeRollback adds to an upgrade's plan what cannot be rolled back (impact.Permanent), and how to roll back the
// rest (impact.WayBack). It refuses the upgrade if the archive, or one of its records (Damage), is not understood,
// unless that problem is accepted.
func describeRollback(ctx context.Context, t module.Target, s packages.State, limits packages.Limits, impact *module.Impact) module.Refusals {
	if module.Performing(t) { // the plan is already approved, so nobody would read the description
		return nil
	}
	archive, err := readRollbackArchive(ctx, t, t.Host().Name, pkgarchive.Probe())
	if err != nil {
		impact.Permanent = "package upgrades (" + err.Error() + ")"
		return gates.RefuseUnaccepted(t, t.Host().Name, forms.AcceptableUnreadIn(err))
	}
	if refusals := gates.RefuseUnaccepted(t, t.Host().Name, forms.AcceptableUnreadIn(archive.Damage)); len(refusals) > 0 {
		return refusals
	}
	plan := archive.PlanArchive(s, s.Needs(limits))
	lost := plan.Lost.Texts()
	if len(lost) > 0 {
		impact.Permanent = "the upgrade of " + strings.Join(lost, ", ")
	}
	// An upgrade is planned, so an empty simulation means that its packages are not known yet.
	if s.Upgrade.Nothing() {
		impact.Permanent = plan.Caveat // what is expected to be lost, in general terms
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
