package upgrade

import (
	"context"
	_ "embed"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/patch"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/gates"
)

// This file plans the module host_upgrade. The first pass on a host refreshes its package lists, and the second has the installation
// and the reboot. The change that leaves no further work records the host's row (host_upgrade_run.go).
// A host that cannot be patched fails no task, so that the other hosts get their updates. The engine fails the run for its row.

//go:embed host_upgrade.md
var hostUpgradeDoc string

type hostUpgradeArgs struct {
	Check       string        `hcl:"check_command,optional" doc:"A read-only shell command that succeeds on a healthy host."`
	Reboot      string        `hcl:"reboot,optional" default:"needed" oneof:"never needed outdated" doc:"Reboot if the updates ask for it, or also for outdated processes."`
	Healthy     time.Duration `hcl:"healthy_within,optional" default:"5m" min:"10s" doc:"How long the services may take after the installation or the reboot."`
	Return      time.Duration `hcl:"return_within,optional" default:"30m" min:"10s" doc:"How long the host may take to respond after its reboot."`
	Removals    []string      `hcl:"allow_removals,optional" doc:"Exact names of packages that apt may remove." example:"[\"libfoo1\"]"`
	Repos       []string      `hcl:"allow_repositories,optional" doc:"Addresses of repositories that are not checked." example:"[\"http://mirror.example.com/pbs\"]"`
	MinFreeRoot int           `hcl:"min_free_root,optional" default:"512" min:"0" doc:"MiB that must be free on /, besides the download."`
	MinFreeBoot int           `hcl:"min_free_boot,optional" default:"200" min:"0" doc:"MiB that must be free on /boot."`
}

// Traits implements traits.Declarer.
func (*hostUpgradeArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Nodes, Effects: forecast.Installs | forecast.Upgrades | forecast.Reboots}
}

// Validate checks names.
func (a *hostUpgradeArgs) Validate() error { return (&upgradeArgs{Removals: a.Removals}).Validate() }

func hostUpgradeModule(ownBootID func() string) module.Module {
	return module.Define(module.Spec{
		Name: "host_upgrade", Summary: "Install the updates of hosts that are neither nodes nor guests, one at a time", Doc: hostUpgradeDoc,
		Risk: module.RiskDisruptive, Purpose: module.Procedure, Replans: true, InTurn: true, MayBeAway: true,
	}, module.Funcs[hostUpgradeArgs, struct{}]{
		Plan: func(ctx context.Context, t module.Target, args hostUpgradeArgs) ([]module.Change, error) {
			now := t.Situation()
			u := &hostUpgrade{t: t, task: now.Step, host: t.Host().Name, args: args, ownBootID: ownBootID(), approved: now.Approved}
			return u.plan(ctx)
		},
	})
}

// The reasons for "not patched" that package patch does not know.
const (
	hostUnreachable patch.Reason = "unreachable"
	hostUnreadable  patch.Reason = "unreadable"
	hostIsNode      patch.Reason = "node"
	hostNotPlanned  patch.Reason = "not_planned"
	otherRelease    patch.Reason = "other_release"
	needsRemovals   patch.Reason = "removals"
	voteIsNeeded    patch.Reason = "vote"
	stillPending    patch.Reason = "still_pending"
	hostCheckFailed patch.Reason = "check_failed"
)

// hostUpgrade is the work on one host.
type hostUpgrade struct {
	// t belongs to the plan at first, and then to the change.
	t         module.Target
	task      string
	host      string
	args      hostUpgradeArgs
	ownBootID string
	approved  []module.Change

	state patch.State
	apt   packages.State
	// mustStayUp is why the host is not rebooted, or "".
	mustStayUp string
}

func (u *hostUpgrade) plan(ctx context.Context) ([]module.Change, error) {
	if h := u.t.Host(); !h.IsOther() {
		return nil, fmt.Errorf("%s is a node or a guest: use the runbook rolling_upgrade for nodes, and guest_upgrade for guests. "+
			"The pattern kind:other selects all other hosts", h.Name)
	}
	u.announceHosts()
	if u.flag("concluded").Load() > 0 || u.t.Rules().Unapproved() {
		return nil, nil
	}
	err := u.read(ctx)
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	const noChange = "" // RepeatsWork then says whether an earlier process has completed the task
	wasPatched := u.t.Memory().RepeatsWork(noChange) && err == nil && !u.state.AwaitsRefresh && u.shortfall() == nil
	if u.flag("refreshed").Load() == 0 && !wasPatched {
		return u.predict(ctx, err), nil
	}
	switch {
	case err != nil:
		return []module.Change{u.refreshChange()}, nil //nolint:nilerr // the change reads again, and gives the host its row
	case u.needsInstallation():
		return append([]module.Change{u.installChange()}, u.planReboot(ctx, "the installed packages decide")...), nil
	}
	changes := u.planReboot(ctx, "")
	if changes == nil && u.t.Performing() { // An earlier process of the run has done the work.
		u.record(u.row())
	}
	return changes, nil
}

// flag is kept until the process ends.
func (u *hostUpgrade) flag(name string) *atomic.Int64 {
	return u.t.Memory().Counter(fmt.Sprintf("%s: %s is %s", u.task, u.host, name))
}

// announceHosts gives the hosts a row before the first one is changed, because a failure or the window may end the run early.
func (u *hostUpgrade) announceHosts() {
	if !u.t.Performing() || u.t.Memory().Counter(u.task+": rows").Add(1) > 1 {
		return
	}
	for _, host := range u.t.Tasks().TaskHosts() {
		if hasRow := u.t.Memory().HasEarlierChange(func(id string) bool { return strings.HasPrefix(id, host+"/") }); !hasRow {
			u.t.Record(host, module.PatchedGuest{Guest: host, Result: module.PatchNotAttempted})
		}
	}
}

// wasChangedEarlier reports whether an earlier process of the run has begun to install packages or to reboot.
func (u *hostUpgrade) wasChangedEarlier() bool {
	return u.t.Memory().HasEarlierChange(func(id string) bool { return id == u.host+"/"+Job || id == u.host+"/reboot" })
}

// read sets state and apt. Its error is a *patch.Obstacle that refreshing the lists would not remove.
func (u *hostUpgrade) read(ctx context.Context) error {
	r, err := u.send(ctx, patch.Inspect())
	if err != nil {
		return &patch.Obstacle{Reason: hostUnreachable, Detail: "it cannot be reached: " + err.Error()}
	}
	if u.state, err = patch.ParseState(r, u.t.Run()); err != nil {
		return asObstacle(hostUnreadable, err)
	}
	if u.state.Manager != patch.Apt {
		return &patch.Obstacle{Reason: patch.NoManager, Detail: "it uses " + string(u.state.Manager) + ", and host_upgrade needs apt"}
	}
	if u.apt, err = readPackages(ctx, u.t); err != nil {
		return asObstacle(hostUnreadable, err)
	}
	if u.apt.IsNode() {
		return &patch.Obstacle{Reason: hostIsNode, Detail: "it runs Proxmox VE: declare it as the node of a cluster, and use rolling_upgrade"}
	}
	microcode := lists.First(u.apt.Boot.Reasons(), func(r packages.Reason) bool { return r.Code == "microcode" })
	if microcode.Text != "" && !u.state.NeedsReboot {
		u.state.NeedsReboot, u.state.RebootCause = true, microcode.Text
	}
	return obstacleOf(u.objections().Only("sources"))
}

func asObstacle(reason patch.Reason, err error) error {
	if err == nil || patch.ReasonOf(err) != "" {
		return err
	}
	return &patch.Obstacle{Reason: reason, Detail: err.Error()}
}

// upgradeArgs leave the refresh to this module, and the holds to the host's admin.
func (u *hostUpgrade) upgradeArgs() upgradeArgs {
	return upgradeArgs{
		MaxAge: math.MaxInt64, Hold: u.apt.Held, Removals: u.args.Removals, Repos: u.args.Repos,
		MinFreeRoot: u.args.MinFreeRoot, MinFreeBoot: u.args.MinFreeBoot, sameRelease: true,
	}
}

func (u *hostUpgrade) objections() packages.Objections {
	return u.apt.Objections(u.upgradeArgs().limits())
}

// obstacleOf turns the first objection into a *patch.Obstacle. It is nil without one.
func obstacleOf(all packages.Objections) error {
	if len(all) == 0 {
		return nil
	}
	o := all[0]
	reason, known := map[string]patch.Reason{"sources": otherRelease, "release": otherRelease, "removals": needsRemovals, "space": patch.DiskFull}[o.About]
	if !known {
		reason = patch.Unresolved
	}
	if argument := map[string]string{"removals": "allow_removals", "space": "min_free_root and min_free_boot"}[o.About]; argument != "" {
		o.Saw += " (see " + argument + ")"
	}
	return &patch.Obstacle{Reason: reason, Detail: o.Saw}
}

func (u *hostUpgrade) isInstalling() bool {
	_, running := u.apt.Running(Job)
	return running
}

func (u *hostUpgrade) isInterrupted() bool { return u.apt.Interrupted || len(u.apt.Unfinished) > 0 }

func (u *hostUpgrade) needsInstallation() bool {
	return !u.apt.Upgrade.Nothing() || u.apt.Unknown != "" || u.state.Begun || u.isInterrupted() || u.isInstalling()
}

// shortfall is what keeps a host from counting as patched. dist-upgrade may still install what the state lists as kept back.
func (u *hostUpgrade) shortfall() error {
	switch {
	case u.state.RefreshFailed:
	case u.needsInstallation():
		return nil
	case len(u.state.Updates) > 0: // A run keeps to its versions.
		return &patch.Obstacle{Reason: stillPending, Detail: "newer updates need a new run: " + humanize.Few(patch.Names(u.state.Updates), 8)}
	}
	return u.state.Shortfall()
}

// predict plans the refresh, and what may follow it. unread is the error of read.
func (u *hostUpgrade) predict(ctx context.Context, unread error) []module.Change {
	const why = "the refreshed package lists decide what is installed"
	refresh := u.refreshChange()
	if unread != nil && !u.wasChangedEarlier() && !u.state.Begun {
		u.warn("it cannot be patched", unread)
		refresh.Summary = "check " + u.host + " again, and report why it cannot be patched"
		return []module.Change{refresh}
	}
	if u.t.Performing() { // The task is planned again after the refresh.
		return []module.Change{refresh}
	}
	if !u.apt.Upgrade.Nothing() {
		u.warn("it may not be patched", obstacleOf(u.objections()))
		u.warn("it may not be patched", u.checkVote(ctx))
	}
	install := u.installChange()
	install.Predicted = why
	if unread == nil {
		_ = describeRollback(ctx, u.t, u.apt, u.upgradeArgs().limits(), &install.Impact) // A damaged archive must not stop the other hosts.
	}
	if u.apt.Upgrade.Nothing() && !u.state.Begun {
		install.Summary = "upgrade packages: no known updates"
	}
	return append([]module.Change{refresh, install}, u.planReboot(ctx, why)...)
}

func (u *hostUpgrade) warn(what string, obstacle error) {
	if obstacle != nil && !u.t.Performing() {
		u.t.Warn(u.host, fmt.Sprintf("%s: %s (%s)", what, firstOf(obstacle.Error()), u.problem(obstacle).Name()))
	}
}

func (u *hostUpgrade) refreshChange() module.Change {
	return u.withWork(u.refresh, module.Change{
		ID: u.host + "/refresh", Host: u.host, Summary: "refresh the package lists", Action: module.Update, CacheOnly: true,
	})
}

func (u *hostUpgrade) installChange() module.Change {
	c := upgradeChange(u.t, u.upgradeArgs(), u.apt)
	switch {
	case u.isInstalling():
		c.Summary = "wait for the running upgrade, and verify it"
	case u.state.Begun && u.apt.Upgrade.Nothing():
		c.Summary = "finish and verify the earlier upgrade"
	}
	return u.withWork(u.install, c)
}

// planReboot returns no change if the host needs no reboot, or must not have one. predicted says why the need is not known yet.
func (u *hostUpgrade) planReboot(ctx context.Context, predicted string) []module.Change {
	if u.args.Reboot == "never" || predicted == "" && u.rebootCause() == "" {
		return nil
	}
	if u.mustStayUp = u.standingRebootObstacle(); u.mustStayUp == "" && !u.t.Performing() {
		u.mustStayUp = u.dependents(ctx)
	}
	if u.mustStayUp != "" {
		if !u.t.Performing() {
			u.t.Warn(u.host, "it will not be rebooted, because "+u.mustStayUp)
		}
		return nil
	}
	c := module.Change{
		ID: u.host + "/reboot", Host: u.host, Action: module.Reboot, Risk: module.RiskDisruptive, Predicted: predicted,
		Summary: "reboot " + u.host + ": " + u.rebootCause(),
	}
	if u.rebootCause() == "" {
		c.Summary = "reboot " + u.host + " if its updates need that"
	} else if !u.t.Performing() {
		if hazards := describeRefusals(planNextBoot(ctx, u.t, u.host, false)); hazards != "" {
			u.t.Warn(u.host, "it may not be rebooted, because "+hazards)
		}
	}
	return []module.Change{u.withWork(u.reboot, c)}
}

// dependents says who would be harmed by a reboot now, or returns "".
func (u *hostUpgrade) dependents(ctx context.Context) string {
	return describeRefusals(gates.AboutHost(u.t, u.host).Look(ctx).Refusals(u.t, u.host, "reboot "+u.host))
}

// rebootCause is "" if the arguments ask for no reboot now.
func (u *hostUpgrade) rebootCause() string {
	switch {
	case u.state.NeedsReboot:
		return u.state.RebootCause
	case u.args.Reboot == "outdated" && len(u.state.Outdated) > 0:
		return "its processes use replaced files"
	}
	return ""
}

// standingRebootObstacle is a reason against the reboot that does not depend on other machines, or "".
func (u *hostUpgrade) standingRebootObstacle() string {
	switch {
	case u.ownBootID != "" && u.ownBootID == u.apt.Boot.BootID:
		return "pxrun runs on it"
	case !u.isApproved(u.host + "/reboot"):
		return "the approved plan does not reboot it"
	}
	return ""
}

// isApproved is also true for a task that was not planned in advance.
func (u *hostUpgrade) isApproved(id string) bool {
	return !u.t.Performing() || len(u.approved) == 0 || slices.ContainsFunc(u.approved, func(c module.Change) bool { return c.ID == id })
}

func describeRefusals(all module.Refusals) string {
	return strings.Join(lists.Map(all, func(r *module.Refusal) string {
		return strings.TrimSuffix(r.Saw+" ("+r.Problem+")", " ()")
	}), "; ")
}
