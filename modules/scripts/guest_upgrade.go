package scripts

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/patch"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/moves"
)

// The module guest_upgrade works in passes. The task is planned again after each:
//
//  1. All guests refresh their package lists, several at once. Those that need or can get no installation have their result.
//  2. Guests that an earlier run or process has left unverified are verified. The guests are then upgraded, one at a time.
//  3. So are the guests that were busy in the second pass, as with a backup.
//
// The plan for the approval shows all passes at once (guest_upgrade_plan.go).

//go:embed guest_upgrade.md
var guestUpgradeDoc string

// guestsAtOnce limits the reads and refreshes. Each starts Perl on a node.
const guestsAtOnce = 16

type guestUpgradeArgs struct {
	Guests         []int         `hcl:"guests,optional" each_min:"100" doc:"The IDs of the guests, in the order of their upgrades." example:"[200, 201]"`
	Tags           []string      `hcl:"with_tags,optional" doc:"Also select the guests with one of these tags."`
	Check          string        `hcl:"check_command,optional" doc:"A read-only shell command that succeeds in a healthy guest."`
	HealthyWithin  time.Duration `hcl:"healthy_within,optional" default:"90s" min:"1s" doc:"How long a guest may take to be healthy after its installation or reboot."`
	Reboot         string        `hcl:"reboot,optional" default:"never" oneof:"never needed outdated" doc:"When to reboot a guest: if its updates need that, or also if it has outdated processes."`
	RollbackWithin time.Duration `hcl:"rollback_within,optional" default:"0s" min:"0s" doc:"Roll a broken guest back if its snapshot is younger than this. It loses its writes since the snapshot."`
}

// Traits implements traits.Declarer.
func (*guestUpgradeArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Guests, Part: traits.AfterStart}
}

func newGuestUpgrade() module.Module {
	return module.Define(module.Spec{
		Name: "guest_upgrade", Summary: "Install the updates of guests with apt, apk or dnf, one guest at a time", Doc: guestUpgradeDoc,
		Scope: module.PerCluster, Risk: module.RiskDisruptive, Purpose: module.Procedure, Replans: true,
	}, module.Funcs[guestUpgradeArgs, struct{}]{Plan: planGuestUpgrade})
}

// stage is how far this process has come with a guest. Progress that must outlast the process is on the cluster: the guest's
// snapshot, and patch.BaselineFile.
type stage int64

const (
	selected stage = iota
	// refreshed is also reached by a guest that was too busy to refresh.
	refreshed
	// passedOver says that the guest was busy when its upgrade was due.
	passedOver
	// concluded says that the guest has its result.
	concluded
)

// guestUpgrade is the work on one selected guest in one pass.
type guestUpgrade struct {
	guest.Guest
	args guestUpgradeArgs
	// t and ops belong to the plan at first, and then to the change.
	t   module.Target
	ops *scriptGuest
	// progress is the guest's stage, which all passes share.
	progress *atomic.Int64

	// options, state and readAt are from the latest read. unread says why the plan has no state, or is nil.
	options map[string]string
	state   patch.State
	readAt  time.Time
	unread  error

	// noSnapshot says why the guest can have no snapshot, or is nil.
	noSnapshot *patch.Obstacle
	// deadRepository is set if the site accepts that the lists cannot be refreshed.
	deadRepository *patch.Obstacle
	// mustStayUp is why the guest is neither rebooted nor rolled back, or "". readings are shared by the guests of one plan.
	mustStayUp string
	readings   *gates.Readings

	// yields says that the guest lets the others go first if it is busy.
	yields bool
	// isCommitted says that the work on the guest is finished, whatever the time.
	isCommitted bool
	// triedAhead says that the guest has begun a download during the change of an earlier guest.
	triedAhead, downloaded bool
	hasFailed              bool
	attempt                patchAttempt
	done                   patchWork
}

// bind gives the guest the operations that Lua has. They ask no gate, because the guest's change already has the gate's turn.
func (u *guestUpgrade) bind(t module.Target) {
	u.t = t
	u.ops = &scriptGuest{c: clusterOf(t), id: u.ID, fields: told(u.Guest), withoutScript: true}
	u.ops.c.perform = ungated(inRun{t})
}

func (u *guestUpgrade) stage() stage      { return stage(u.progress.Load()) }
func (u *guestUpgrade) advance(to stage)  { u.progress.Store(int64(max(u.stage(), to))) }
func (u *guestUpgrade) isOpen() bool      { return u.stage() != concluded }
func (u *guestUpgrade) isListed() bool    { return slices.Contains(u.args.Guests, u.ID) }
func (u *guestUpgrade) isOutOfTime() bool { return u.t.Rules().OutOfTime() != "" }

func planGuestUpgrade(ctx context.Context, t module.Target, args guestUpgradeArgs) ([]module.Change, error) {
	all, err := selectGuests(ctx, t, args)
	if err != nil {
		return nil, err
	}
	if !t.Performing() {
		return previewGuestUpgrades(ctx, all)
	}
	open := lists.Filter(all, (*guestUpgrade).isOpen)
	if isFirstPass := !slices.ContainsFunc(all, func(u *guestUpgrade) bool { return u.stage() != selected }); isFirstPass {
		return planFirstPass(open), nil
	}
	if err := examineGuests(ctx, open); err != nil {
		return nil, err
	}
	verifications := lists.Map(lists.Filter(open, (*guestUpgrade).isUnverified), func(u *guestUpgrade) module.Change { return u.planVerification(open) })
	why := t.Rules().OutOfTime()
	switch {
	case why == "":
		upgrades, err := planUpgrades(ctx, open)
		return append(verifications, upgrades...), err
	case verifications == nil && open != nil:
		leaveOut(open, why)
		t.Rules().Defer(fmt.Sprintf("%d of %s done, %d left for the next run: %s", len(all)-len(open), humanize.Count(len(all), "guest"), len(open), why))
	}
	return verifications, nil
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
	readings, task := gates.NewReadings(), fmt.Sprintf("%s %#v", t.Situation().Step, args)
	for _, g := range guests {
		u := &guestUpgrade{Guest: g, args: args, readings: readings, progress: new(atomic.Int64)}
		if t.Performing() {
			u.progress = t.Memory().Counter("patching of " + g.SID() + " by " + task)
		}
		u.bind(t)
		all = append(all, u)
	}
	slices.SortStableFunc(all, compareUpgrades)
	return all, err
}

// compareUpgrades puts the listed guests first, in their order. The others follow, the longest unpatched first.
func compareUpgrades(a, b *guestUpgrade) int {
	position := func(u *guestUpgrade) int {
		if i := slices.Index(u.args.Guests, u.ID); i >= 0 {
			return i
		}
		return len(u.args.Guests)
	}
	return cmp.Or(cmp.Compare(position(a), position(b)), a.state.PatchedAt.Compare(b.state.PatchedAt))
}

// planFirstPass gives each guest a row, so that a run that ends early omits none.
func planFirstPass(all []*guestUpgrade) []module.Change {
	for _, u := range all {
		switch why := u.whySkipped(); {
		case why != "":
			u.skip(why)
		case u.t.Rules().Unapproved():
			u.skip("it was not running when the plan was made")
		case !u.isResumed(): // Its earlier row may name what the run has installed.
			u.record(u.row(module.PatchNotAttempted, ""))
		}
	}
	return planRefresh(lists.Filter(all, (*guestUpgrade).isOpen))
}

// whySkipped returns "" for a guest that is to be entered.
func (u *guestUpgrade) whySkipped() string {
	switch {
	case !u.t.Selected(u.Node):
		return "its node is not selected"
	case u.Template:
		return "it is a template"
	}
	return ""
}

func planRefresh(due []*guestUpgrade) []module.Change {
	if due == nil {
		return nil
	}
	return []module.Change{{
		ID: "refresh", Host: due[0].Node, Summary: "refresh the package lists of the running guests", Action: module.Update,
		CacheOnly: true, Invalidates: func() bool { return true },
		Apply: func(ctx context.Context, t module.Target) error {
			t.Output().ReportUnchanged()
			return cmp.Or(wait.All(due, guestsAtOnce, func(u *guestUpgrade) error {
				u.bind(t)
				return u.triage(ctx)
			})...)
		},
	}}
}

// examineGuests reads what the guests' changes need, and puts the guests in their order.
func examineGuests(ctx context.Context, all []*guestUpgrade) error {
	err := cmp.Or(wait.All(all, guestsAtOnce, func(u *guestUpgrade) error { return u.examine(ctx) })...)
	slices.SortStableFunc(all, compareUpgrades)
	return err
}

// examine fails only for a cancellation. What it cannot read is left to the guest's change, which waits for it.
func (u *guestUpgrade) examine(ctx context.Context) error {
	if u.unread = u.checkIdle(ctx); u.unread == nil {
		u.unread = u.readState(ctx)
	}
	if !errors.Is(u.unread, errNotRunning) || u.isUnverified() {
		u.examineDependents(ctx)
		if !u.t.Performing() || u.args.RollbackWithin > 0 {
			_ = u.readSnapshotSupport(ctx) // The change asks again.
		}
	}
	return ctx.Err()
}

// leaveOut records why the guests without a result are not attempted.
func leaveOut(guests []*guestUpgrade, why string) {
	for _, u := range guests {
		if u.isOpen() && !u.hasFailed {
			u.record(u.row(module.PatchNotAttempted, why))
		}
	}
}
