package scripts

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/patch"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

// This file keeps a guest's upgrade from harming those who depend on the guest. They prevent its reboot and its rollback, but
// not its installation, unless that interrupts a vote that is needed.

// examineDependents decides for the plan whether the guest may stop.
func (u *guestUpgrade) examineDependents(ctx context.Context) {
	if u.args.Reboot == "never" && u.args.RollbackWithin == 0 {
		return
	}
	approved := u.t.Situation().Approved // It is empty if the task could not be planned in advance.
	isShownWithStop := func(c module.Change) bool { return c.ID == u.upgradeID() && len(c.Impact.Stops) > 0 }
	if u.t.Performing() && len(approved) > 0 && !slices.ContainsFunc(approved, isShownWithStop) {
		u.mustStayUp = "the approved plan does not stop it"
	} else {
		q := u.ops.inquiry(u.Guest)
		q.Readings = u.readings
		u.mustStayUp = u.reasonsOf(q.Look(ctx))
	}
}

// reasonsOf returns the problems that are not accepted, or "".
func (u *guestUpgrade) reasonsOf(objections gates.Objections) string {
	refusals := objections.Refusals(u.t, u.Node, "upgrade "+u.String())
	return strings.Join(lists.Map(refusals, func(r *module.Refusal) string { return r.Saw + " (" + r.Problem + ")" }), "; ")
}

// warnOfDependents says in the plan what the upgrade will not do.
func (u *guestUpgrade) warnOfDependents() {
	var omitted []string
	if u.args.Reboot != "never" {
		omitted = append(omitted, "rebooted")
	}
	if u.args.RollbackWithin > 0 {
		omitted = append(omitted, "rolled back")
	}
	if u.mustStayUp != "" && len(omitted) > 0 {
		u.t.Warn(u.Node, u.String()+" will not be "+strings.Join(omitted, " or ")+", because "+u.mustStayUp)
	}
}

// awaitDependents sets mustStayUp right before the guest would stop. It waits up to limit for backups.
func (u *guestUpgrade) awaitDependents(ctx context.Context, limit time.Duration) error {
	d, err := u.ops.locate(ctx)
	if err != nil || !d.Running() {
		return err
	}
	left, _, err := u.ops.inquiry(d.Guest).Await(ctx, u.t, 0, limit)
	u.mustStayUp = u.reasonsOf(left)
	return err
}

// refuseVoteLoss refuses an installation in a guest whose QDevice's vote is needed now.
func (u *guestUpgrade) refuseVoteLoss(ctx context.Context, readings *gates.Readings) error {
	if !u.state.NeedsInstallation() || u.state.Begun {
		return nil
	}
	q := u.ops.inquiry(u.Guest)
	q.Installs, q.Readings = true, readings
	if refusals := q.Look(ctx).Refusals(u.t, u.Node, "upgrade "+u.String()); len(refusals) > 0 {
		return refusals
	}
	return nil
}

// voteIsNeeded is the reason for "not patched" of a guest whose QDevice must not be interrupted now.
const voteIsNeeded patch.Reason = "vote"

// checkVote is for the moment before an installation. It takes the leases of the clusters that use the guest's QDevice.
func (u *guestUpgrade) checkVote(ctx context.Context) error {
	if !u.state.NeedsInstallation() {
		return nil
	}
	if why := u.reasonsOf(u.ops.inquiry(u.Guest).AskInstallation(transport.Afresh(ctx), u.t)); why != "" {
		return &patch.Obstacle{Reason: voteIsNeeded, Detail: why}
	}
	return nil
}
