package scripts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve/patch"
)

// This file gives each guest its row, and names its problem.

// The reasons for "not patched" that package patch cannot see.
const (
	noSnapshot     patch.Reason = "no_snapshot"
	snapshotFailed patch.Reason = "snapshot_failed"
	checkFailed    patch.Reason = "check_failed"
	guestBusy      patch.Reason = "busy"
	unreachable    patch.Reason = "unreachable"
	stillPending   patch.Reason = "still_pending"
	unfinished     patch.Reason = "unfinished"
)

// patchWork is what the changes of a pass have done to a guest.
type patchWork struct {
	// packages include the earlier ones, which are those of an unfinished upgrade that has now passed its verification.
	packages, earlier []patch.Package
	// verified says that an installation or a reboot has passed its verification.
	verified, rebooted bool
	// keptSnapshot is why the snapshot could not be deleted, or nil.
	keptSnapshot error
}

func (u *guestUpgrade) problem(reason patch.Reason) checks.Problem {
	return checks.Problem{Check: "patching", Subject: fmt.Sprintf("%s%d:%s", u.Kind, u.ID, reason)}
}

func (u *guestUpgrade) refusal(o *patch.Obstacle) *module.Refusal {
	r := &module.Refusal{Host: u.Node, Gate: "upgrade " + u.String(), Saw: u.String() + ": " + firstLine(o.Detail), Want: "a guest that can be patched"}
	if o.Reason == noSnapshot {
		r.Want, r.Fix = "a snapshot, so that a failed upgrade can be rolled back", adviseSnapshots(u.Guest)
	}
	return r
}

// accepts reports whether the site accepts the problem, and records that for the summary.
func (u *guestUpgrade) accepts(o *patch.Obstacle) bool {
	return accept.RefuseProblem(u.t, accept.PolicyOf(u.t), u.problem(o.Reason), u.refusal(o)) == nil
}

func (u *guestUpgrade) row(result module.PatchResult, details ...string) module.PatchedGuest {
	row := module.PatchedGuest{Guest: u.String(), Result: result, Detail: strings.Join(lists.Without(details, ""), ", "), Tags: u.Tags}
	for _, p := range u.done.packages {
		row.Packages = append(row.Packages, module.PatchedPackage{Name: p.Name, From: p.From, To: p.To})
	}
	return row
}

func (u *guestUpgrade) record(row module.PatchedGuest) { u.t.Record(u.Node, row) }

func (u *guestUpgrade) conclude(row module.PatchedGuest) {
	u.advance(concluded)
	u.record(row)
}

func (u *guestUpgrade) skip(why string) { u.conclude(u.row(module.PatchSkipped, why)) }

// concludeByState gives the result of a healthy guest from its latest state. shortfall is why it lacks updates, or nil.
func (u *guestUpgrade) concludeByState(shortfall *patch.Obstacle) {
	result := module.PatchUpToDate
	if u.done.verified {
		result = module.PatchUpdated
	}
	row := u.row(result, slices.Concat(u.done.describe(), u.state.Remarks())...)
	row.NeedsReboot = u.state.NeedsReboot || u.wantsReboot() && !u.done.rebooted
	if shortfall != nil {
		row = u.asNotPatched(row, shortfall)
	}
	u.conclude(row)
}

func (u *guestUpgrade) asNotPatched(row module.PatchedGuest, o *patch.Obstacle) module.PatchedGuest {
	row.Result, row.Problem, row.Accepted = module.PatchNotPatched, u.problem(o.Reason).Name(), u.accepts(o)
	const longestCause = 240 // apt repeats its complaint for each repository
	row.Detail = strings.TrimSuffix(humanize.Shorten(firstLine(o.Detail), longestCause)+"; otherwise: "+row.Detail, "; otherwise: ")
	return row
}

func (w patchWork) describe() (details []string) {
	if len(w.packages) > 0 {
		details = append(details, humanize.Count(len(w.packages), "package"))
	}
	if w.rebooted {
		details = append(details, "rebooted")
	}
	if w.keptSnapshot != nil {
		details = append(details, "its snapshot is left")
	}
	return details
}

// giveUp gives the result of a guest whose packages are unchanged. The run continues, unless it returns an error.
func (u *guestUpgrade) giveUp(ctx context.Context, cause error) error {
	_, isRefused := errors.AsType[*module.Refusal](cause)
	switch stop := u.mustStop(ctx); {
	case stop != nil:
		return module.Untouched(stop)
	case isRefused || errors.As(cause, new(gateError)):
		return module.Untouched(cause)
	case errors.Is(cause, errWindowClosed): // The next pass gives the guest its row.
	case errors.Is(cause, errBusy) && u.yields:
		u.t.Log(u.Node, u.String()+" waits until the other guests are done: "+firstLine(cause.Error()))
	case errors.Is(cause, errNotRunning):
		u.skip(errNotRunning.Error())
	default:
		u.conclude(u.asNotPatched(u.row(""), obstacleOf(cause)))
	}
	return nil
}

// mustStop returns an error after an interrupt. Whatever has failed since then says nothing about the guest.
func (u *guestUpgrade) mustStop(ctx context.Context) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return u.t.Rules().GoOn(ctx, u.Node)
}

func obstacleOf(err error) *patch.Obstacle {
	reason := cmp.Or(patch.ReasonOf(err), unreachable)
	if errors.Is(err, errBusy) {
		reason = guestBusy
	}
	return &patch.Obstacle{Reason: reason, Detail: err.Error()}
}

// stopIfFailed returns the error of a guest's change, and tells in the rows of the others why they get no updates.
func (u *guestUpgrade) stopIfFailed(err error, others []*guestUpgrade) error {
	switch {
	case err == nil:
	case u.hasFailed:
		leaveOut(others, u.String()+" has failed")
	default:
		leaveOut(others, "the run has stopped")
	}
	return err
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return line
}
