package scripts

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/moves"
	"github.com/pxrun/pxrun/modules/internal/patch"
)

// This file plans the module guest_upgrade. Its first pass refreshes the package lists of all guests. The task is then planned
// again, and its second pass has a change for each guest with updates (guest_upgrade_run.go).

//go:embed guest_upgrade.md
var guestUpgradeDoc string

const (
	// snapshotPrefix is followed by the ID of the run.
	snapshotPrefix = "pxrun-patch-"
	// guestsAtOnce limits the reads and refreshes. Each starts Perl on a node.
	guestsAtOnce = 16
)

type guestUpgradeArgs struct {
	Guests         []int         `hcl:"guests,optional" each_min:"100" doc:"The IDs of the guests." example:"[200, 201]"`
	Tags           []string      `hcl:"with_tags,optional" doc:"Also select the guests with one of these tags."`
	Check          string        `hcl:"check_command,optional" doc:"A read-only shell command that succeeds in a healthy guest."`
	Reboot         string        `hcl:"reboot,optional" default:"never" oneof:"never needed" doc:"Whether to reboot a guest whose updates need it."`
	RollbackWithin time.Duration `hcl:"rollback_within,optional" default:"0s" min:"0s" doc:"Roll a broken guest back if its snapshot is younger than this. The guest loses its writes since the snapshot."`
}

// Traits implements traits.Declarer.
func (*guestUpgradeArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Guests, Part: traits.AfterStart}
}

func newGuestUpgrade() module.Module {
	return module.Define(module.Spec{
		Name: "guest_upgrade", Summary: "Install the updates of Debian and Ubuntu guests, one guest at a time", Doc: guestUpgradeDoc,
		Scope: module.PerCluster, Risk: module.RiskDisruptive, Purpose: module.Procedure, Replans: true,
	}, module.Funcs[guestUpgradeArgs, struct{}]{Plan: planGuestUpgrade})
}

// guestUpgrade is the work on one selected guest.
type guestUpgrade struct {
	guest.Guest
	args guestUpgradeArgs
	// t and ops belong to the plan at first, and then to the change.
	t   module.Target
	ops *scriptGuest
	// row has the result NotAttempted while there is work to do.
	row         module.PatchedGuest
	state       patch.State
	canSnapshot bool
	// baseline are the services that ran before the installation.
	baseline string
	attempt  patch.Attempt
	// isCommitted says that the snapshot and the installation follow, whatever the time.
	isCommitted bool
	// mustStayUp is why the guest is neither rebooted nor rolled back, or "". readings are shared by the guests of one plan.
	mustStayUp string
	readings   *gates.Readings
}

// bind gives the guest the operations that Lua has. They ask no gate, because the guest's change already has the gate's turn.
func (u *guestUpgrade) bind(t module.Target) {
	u.t = t
	u.ops = &scriptGuest{c: clusterOf(t), id: u.ID, fields: told(u.Guest), withoutScript: true}
	u.ops.c.perform = ungated(t)
}

func planGuestUpgrade(ctx context.Context, t module.Target, args guestUpgradeArgs) (changes []module.Change, _ error) {
	all, err := selectGuests(ctx, t, args)
	if err != nil {
		return nil, err
	}
	refusals := wait.All(all, guestsAtOnce, func(u *guestUpgrade) error { return u.examine(ctx) })
	for _, u := range all {
		if u.row.Result == module.PatchNotAttempted {
			u.row.Detail = module.HeldBack(t)
		}
		u.warnOfDependents()
		if t.Performing() {
			t.Record(u.Node, u.row)
		} else if u.row.Result == module.PatchSkipped {
			t.Warn("", u.row.String())
		}
		if u.row.Result == module.PatchNotAttempted && !u.isOutOfTime() {
			change, closed := u.plan(ctx)
			changes = append(changes, change)
			refusals = append(refusals, closed)
		}
	}
	return append(planRefresh(all), changes...), sitegate.Join(refusals...)
}

func selectGuests(ctx context.Context, t module.Target, args guestUpgradeArgs) (all []*guestUpgrade, _ error) {
	if t.Cluster() == nil {
		return nil, members.ErrNoCluster
	}
	site, err := moves.Read(ctx, t, t.Host().Name)
	if err != nil {
		return nil, err
	}
	guests, _, err := site.Choose(guest.Selection{IDs: args.Guests, Tags: args.Tags})
	if err == nil && guests == nil {
		err = fmt.Errorf(`no guest is selected: give the IDs of guests, or tags that guests have (the tags are %q)`, args.Tags)
	}
	isInLimit := func(g guest.Guest) bool { return t.Selected(g.Node) }
	if err == nil && len(args.Tags) == 0 && !t.Performing() && !slices.ContainsFunc(guests, isInLimit) {
		err = fmt.Errorf("--limit selects the node of none of the guests: %s is on %s", guests[0], guests[0].Node)
	}
	readings := gates.NewReadings()
	for _, g := range guests {
		u := &guestUpgrade{Guest: g, args: args, readings: readings, row: module.PatchedGuest{Guest: g.String(), Result: module.PatchSkipped}}
		u.bind(t)
		all = append(all, u)
	}
	return all, err
}

// examine decides whether the guest is skipped, refused, up to date, or to be upgraded.
func (u *guestUpgrade) examine(ctx context.Context) error {
	if !u.t.Selected(u.Node) {
		u.row.Detail = "its node is not selected"
		return nil
	}
	isLeftOver := func(name string) bool { return strings.HasPrefix(name, snapshotPrefix) && name != u.snapshot() }
	if name, found := lists.Find(u.Snapshots, isLeftOver); found {
		u.row.Detail = "an earlier upgrade has failed or was interrupted, and has left the snapshot " + name
		return u.refuse("unfinished", u.row.Detail, "no unfinished upgrade",
			fmt.Sprintf("resume that run; or repair the guest, and then run on %s: %s delsnapshot %d %s", u.Node, u.Kind.Tool(), u.ID, name))
	}
	err := u.readState(ctx)
	if err == nil || u.isResumed() {
		u.examineDependents(ctx)
	}
	skip, isSkipped := errors.AsType[patch.Unavailable](err)
	switch {
	case u.isResumed(): // An interrupted reboot or rollback may have stopped the guest.
	case isSkipped:
		u.row.Detail = string(skip)
		return nil
	case err != nil:
		u.row.Result = module.PatchFailed
		return fmt.Errorf("%s: %w", u, err)
	case u.state.Current && !u.hasWork():
		u.conclude(module.PatchUpToDate)
		return nil
	}
	u.row.Result = module.PatchNotAttempted
	if !u.t.Performing() {
		if err := u.refuseVoteLoss(ctx, u.readings); err != nil {
			return err
		}
	}
	if u.canSnapshot, err = u.ops.CanSnapshot(ctx); err != nil || u.canSnapshot {
		return err
	}
	return u.refuse("no_snapshot", "it cannot have snapshots, so a failed upgrade could not be rolled back", "a guest that supports snapshots",
		"move its volumes to a storage with snapshots, or do not select the guest")
}

func (u *guestUpgrade) refuse(reason, saw, want, fix string) error {
	problem := checks.Problem{Check: "patching", Subject: fmt.Sprintf("%s%d:%s", u.Kind, u.ID, reason)}
	refusal := &module.Refusal{Host: u.Node, Gate: "upgrade " + u.String(), Saw: u.String() + ": " + saw, Want: want, Fix: fix}
	return accept.RefuseProblem(u.t, accept.PolicyOf(u.t), problem, refusal)
}

func (u *guestUpgrade) snapshot() string { return snapshotPrefix + u.t.Run() }

// isResumed reports whether an earlier process of the run has left its snapshot.
func (u *guestUpgrade) isResumed() bool { return slices.Contains(u.Snapshots, u.snapshot()) }

// mayRollBack is false in a resume, and for an upgrade that has begun earlier.
func (u *guestUpgrade) mayRollBack() bool {
	resumes := u.t.Memory().HasEarlierChange(func(string) bool { return true })
	return u.canSnapshot && u.args.RollbackWithin > 0 && !u.state.Begun && !resumes && u.mustStayUp == ""
}

func (u *guestUpgrade) mayReboot() bool { return u.args.Reboot == "needed" && u.mustStayUp == "" }

func (u *guestUpgrade) needsReboot() bool { return u.state.NeedsReboot && u.mayReboot() }

func (u *guestUpgrade) changeID() string { return u.SID() + "/upgrade" }

func (u *guestUpgrade) hasWork() bool { return u.state.NeedsInstallation() || u.needsReboot() }

// conclude sets a successful result.
func (u *guestUpgrade) conclude(result module.PatchResult) {
	u.row.Result = result
	if u.state.NeedsReboot {
		u.row.Detail = strings.TrimPrefix(u.row.Detail+", needs a reboot", ", ")
	}
}

// planRefresh returns the change that refreshes the package lists, unless this run has done so in all guests.
func planRefresh(all []*guestUpgrade) []module.Change {
	due := lists.Filter(all, func(u *guestUpgrade) bool { return u.state.AwaitsRefresh && !u.isOutOfTime() })
	if due == nil {
		return nil
	}
	return []module.Change{{
		ID: "refresh", Host: due[0].Node, Summary: "refresh the package lists of " + humanize.Count(len(due), "guest"), Action: module.Update,
		CacheOnly: true, Recurs: true, Invalidates: func() bool { return true },
		Apply: func(ctx context.Context, t module.Target) error {
			// A guest whose refresh fails gets its own change, which tries again and reports the failure.
			wait.All(due, guestsAtOnce, func(u *guestUpgrade) error {
				u.bind(t)
				return u.write(ctx, "refresh")
			})
			return ctx.Err()
		},
	}}
}

// plan returns the guest's change. The error is the refusal of a closed gate.
func (u *guestUpgrade) plan(ctx context.Context) (c module.Change, err error) {
	updates := cmp.Or(humanize.Few(u.state.Updates, 8), "no known updates")
	c = module.Change{
		ID: u.changeID(), Host: u.Node, Summary: fmt.Sprintf("upgrade %s: %s", u, updates),
		Action: module.Update, Risk: module.RiskDisruptive, Recurs: true, Apply: u.apply, Invalidates: u.isOutOfTime,
	}
	if u.state.AwaitsRefresh {
		age := " (package lists " + humanize.Span(u.state.ListAge.Round(time.Minute)) + " old)"
		c.Summary, c.Volatile = c.Summary+age, updates+age // the guest may refresh its lists itself
		c.Predicted = "the refreshed package lists decide what is installed"
	}
	if u.mayRollBack() {
		c.Final = fmt.Sprintf("only if its upgrade fails: %s is rolled back, and loses up to %s of its writes", u, humanize.Span(u.args.RollbackWithin))
	}
	if c.Final != "" || u.mayReboot() {
		c.Impact.Stops = []module.Stop{{Guest: u.String()}}
		c.Impact.Warnings = []string{`a guest stops only for a rollback, or for a reboot with reboot = "needed"`}
	}
	if u.isResumed() {
		c.Final = "the snapshot that this run has taken of " + u.String() + " is deleted"
	}
	if mayHaveClosedGate := u.state.Begun && u.isResumed(); !mayHaveClosedGate {
		err = sitegate.GuardRestart(ctx, u.t, &c, &c, moves.Gated(u.Guest))
	}
	return c, err
}

func (u *guestUpgrade) isOutOfTime() bool { return module.HeldBack(u.t) != "" }
