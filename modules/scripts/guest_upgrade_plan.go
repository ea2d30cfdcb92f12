package scripts

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/pve/patch"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// This file makes the changes of guest_upgrade, and words what its plan says about them.

// previewGuestUpgrades returns the changes of all passes.
func previewGuestUpgrades(ctx context.Context, all []*guestUpgrade) ([]module.Change, error) {
	entered := lists.Filter(all, func(u *guestUpgrade) bool {
		why := u.whySkipped()
		if why != "" {
			u.t.Warn("", u.row(module.PatchSkipped, why).String())
		}
		return why == ""
	})
	if err := examineGuests(ctx, entered); err != nil {
		return nil, err
	}
	var running, due []*guestUpgrade
	var verifications []module.Change
	var refusals []error
	for _, u := range entered {
		switch {
		case u.isUnverified():
			verifications = append(verifications, u.planVerification(nil))
		case errors.Is(u.unread, errNotRunning):
			u.t.Warn("", u.row(module.PatchSkipped, u.unread.Error()).String())
			continue
		}
		running = append(running, u)
		if u.previewObstacle() {
			due = append(due, u)
			u.warnOfDependents()
			refusals = append(refusals, u.refuseVoteLoss(ctx, u.readings))
		}
	}
	if verifications == nil && due == nil {
		refusals = append(refusals, refuseIfNoneHasSnapshots(running))
	}
	upgrades, closedGates := planUpgrades(ctx, due)
	return slices.Concat(planRefresh(running), verifications, upgrades), sitegate.Join(append(refusals, closedGates)...)
}

// previewObstacle warns of what keeps the guest from its updates now. It reports whether the run may upgrade the guest anyway.
func (u *guestUpgrade) previewObstacle() (mayUpgrade bool) {
	warn := func(what string, o *patch.Obstacle) {
		u.t.Warn(u.Node, fmt.Sprintf("%s %s: %s (%s)", u, what, firstLine(o.Detail), u.problem(o.Reason).Name()))
	}
	obstacle, isObstructed := errors.AsType[*patch.Obstacle](u.unread)
	switch {
	case isObstructed && !mayPass(obstacle):
		warn("will not be patched", obstacle)
		return false
	case u.noSnapshot != nil && !u.accepts(u.noSnapshot):
		warn("will get no updates", u.noSnapshot)
		return false
	case isObstructed && !errors.Is(u.unread, errBusy):
		warn("cannot be patched now", obstacle)
	case u.state.Hazard != nil: // The refreshed lists decide.
		warn("cannot be patched now", u.state.Hazard)
	}
	return true
}

// refuseIfNoneHasSnapshots refuses a run that can never install anything, unless the site accepts that a guest has no snapshot.
func refuseIfNoneHasSnapshots(running []*guestUpgrade) error {
	var refusals module.Refusals
	for _, u := range running {
		if hasOtherObstacle := u.unread != nil; u.noSnapshot == nil || hasOtherObstacle {
			return nil //nolint:nilerr // the guest's row names its obstacle
		}
		refusals.Add(accept.Named(u.refusal(u.noSnapshot), u.problem(noSnapshot)))
	}
	return sitegate.Join(refusals)
}

func (u *guestUpgrade) upgradeID() string      { return u.SID() + "/upgrade" }
func (u *guestUpgrade) verificationID() string { return u.SID() + "/verify" }

// isResumed reports whether an earlier process of the run has begun a change of the guest.
func (u *guestUpgrade) isResumed() bool {
	return u.t.Memory().HasEarlierChange(func(id string) bool { return id == u.upgradeID() || id == u.verificationID() })
}

// isUnverified reports whether an earlier upgrade has failed or was interrupted.
func (u *guestUpgrade) isUnverified() bool {
	return u.state.Begun || patchSnapshots(u.Snapshots) != nil
}

// planVerification returns the change for a guest that isUnverified. others are not attempted if it fails.
func (u *guestUpgrade) planVerification(others []*guestUpgrade) module.Change {
	c := module.Change{
		ID: u.verificationID(), Host: u.Node, Summary: "repair and verify the unfinished upgrade of " + u.String(), Action: module.Update,
		Apply: func(ctx context.Context, t module.Target) error {
			u.bind(t)
			return u.stopIfFailed(u.finishEarlierUpgrade(ctx), others)
		},
	}
	if u.isResumed() {
		c.Summary, c.Risk = "finish the upgrade of "+u.String(), module.RiskDisruptive
	}
	if names := patchSnapshots(u.Snapshots); names != nil {
		c.Final = fmt.Sprintf("only if it is healthy: %s loses its snapshot %s", u, strings.Join(names, " and "))
	}
	return c
}

// planUpgrades returns a change for each guest. The error has the refusals of closed gates.
func planUpgrades(ctx context.Context, queue []*guestUpgrade) (changes []module.Change, _ error) {
	var refusals []error
	for i, u := range queue {
		c := u.describeUpgrade()
		c.Apply = func(ctx context.Context, t module.Target) error {
			u.bind(t)
			return u.stopIfFailed(u.upgradeAndDownloadAhead(ctx, queue[i+1:]), queue)
		}
		if mayHaveClosedGate := u.isUnverified(); !mayHaveClosedGate {
			refusals = append(refusals, sitegate.GuardRestart(ctx, u.t, &c, &c, moves.Gated(u.Guest)))
		}
		changes = append(changes, c)
	}
	return changes, sitegate.Join(refusals...)
}

func (u *guestUpgrade) describeUpgrade() module.Change {
	updates := cmp.Or(humanize.Few(patch.Names(u.state.Updates), 8), "no known updates")
	c := module.Change{
		ID: u.upgradeID(), Host: u.Node, Summary: fmt.Sprintf("upgrade %s: %s", u, updates),
		Action: module.Update, Risk: module.RiskDisruptive, Recurs: true, Invalidates: u.isOutOfTime,
	}
	if !u.t.Performing() {
		var age string
		if u.state.HasLists {
			age = " (package lists " + humanize.Span(u.state.ListAge.Round(time.Minute)) + " old)"
		}
		c.Summary, c.Volatile = c.Summary+age, updates+age // the guest may refresh its lists itself
		c.Predicted = "the refreshed package lists decide what is installed"
	}
	var stopsIf []string
	if u.mayReboot() {
		stopsIf = append(stopsIf, "it needs a reboot")
	}
	if u.mayRollBack() {
		stopsIf = append(stopsIf, "it is rolled back")
		c.Final = fmt.Sprintf("only if its upgrade fails: %s is rolled back, and loses up to %s of its writes", u, humanize.Span(u.args.RollbackWithin))
	} else {
		c.Impact.Lasting = []string{"package upgrades in " + u.String()}
	}
	if stopsIf != nil {
		c.Impact.Stops = []module.Stop{{Guest: u.String(), If: strings.Join(stopsIf, ", or ")}}
	}
	if u.noSnapshot == nil {
		c.Impact.Warnings = snapshotWarnings(u.Guest, u.options)
	}
	return c
}

func (u *guestUpgrade) mayReboot() bool { return u.args.Reboot != "never" && u.mustStayUp == "" }

func (u *guestUpgrade) mayRollBack() bool {
	return u.noSnapshot == nil && u.args.RollbackWithin > 0 && u.mustStayUp == ""
}
