package provision

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

//go:embed recovery.md
var recoveryDoc string

type recoveryArgs struct {
	Step string `hcl:"step" oneof:"check terms restore start complete choose report" doc:"The recovery step to run." example:"\"restore\""`

	From   []string `hcl:"from,optional" doc:"Backup storages (default: all)."`
	Before string   `hcl:"restore_before,optional" doc:"Ignore backups after this time (default zone: UTC)."`
	Newest bool     `hcl:"newest,optional" doc:"Prefer the newest backup to a verified one."`
	Guests []int    `hcl:"guests,optional" each_min:"100" doc:"The IDs of the guests to recover. Without \"guests\", \"guest_tags\" and \"pools\", all guests are selected."`
	Tags   []string `hcl:"guest_tags,optional" doc:"Select the guests with one of these tags."`
	Pools  []string `hcl:"pools,optional" doc:"Select the guests in these pools."`
	Except []int    `hcl:"except,optional" each_min:"100" doc:"The IDs of guests to exclude."`

	Backups map[string]string `hcl:"backups,optional" doc:"Backup volumes by guest ID."`
	Forget  []string          `hcl:"forget,optional" doc:"Arguments whose saved values are discarded."`
	Unasked []string          `hcl:"unasked_clusters,optional" doc:"Clusters not to search for the original guests."`

	Storages   map[string]string `hcl:"storages,optional" doc:"New storages by old name; * matches the rest."`
	Bridges    map[string]string `hcl:"bridges,optional" doc:"New bridges by old name; * matches the rest."`
	PerNode    int               `hcl:"per_node,optional" default:"2" min:"1" doc:"Parallel restores per node."`
	PerStorage int               `hcl:"per_storage,optional" default:"2" min:"1" doc:"Parallel restores per storage."`
	Overcommit bool              `hcl:"overcommit,optional" doc:"Restore even if the disks exceed the free space."`

	Start       string            `hcl:"start,optional" default:"auto" oneof:"auto all none" doc:"Which restored guests are started."`
	StayStopped []int             `hcl:"stay_stopped,optional" doc:"Guests that are not started."`
	Gates       map[string]string `hcl:"gates,optional" doc:"A map from a startup order to a gate's name, or to \"ask\" for your confirmation. Guests with a higher order wait for that check."`

	OldNodes []netip.Addr `hcl:"old_nodes,optional" doc:"Old nodes' addresses, which must not respond."`
	OldIsOff bool         `hcl:"old_is_off,optional" doc:"Confirm that the old cluster and guests are off."`
	Reused   []string     `hcl:"reused_addresses,optional" doc:"Former IP and MAC addresses that other hosts now use. They may respond."`

	Lost    map[string]int `hcl:"lost_seconds,optional" doc:"For \"report\": each backup's age."`
	Took    map[string]int `hcl:"took_seconds,optional" doc:"For \"report\": each recovery's duration."`
	Missing []int          `hcl:"missing,optional" doc:"For \"report\": guests that were not recovered."`
}

// Traits implements traits.Declarer.
func (*recoveryArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Steps, Rank: 22, Effects: forecast.Guests, CreatesCluster: true}
}

// Validate checks what needs no cluster.
func (a *recoveryArgs) Validate() error {
	_, err := parseMoment(a.Before)
	errs := append(a.validateTerms(), schema.At("restore_before", err))
	for order := range a.Gates {
		if strings.Trim(order, "0123456789") != "" {
			errs = append(errs, schema.At("gates", fmt.Errorf("%q is not a startup order: write a number, as in { 1 = \"dns\" }", order)))
		}
	}
	return errors.Join(errs...)
}

// Recovers implements depends.Recoverer. The steps of a drill do not.
func (a *recoveryArgs) Recovers() bool { return a.Step == "restore" || a.Step == "complete" }

// RestoresGuests implements held.Restorer.
func (a *recoveryArgs) RestoresGuests() bool { return a.Step == "restore" }

// GateRole implements sitegate.Guarded. The task has no role, because it asks the gates itself.
func (*recoveryArgs) GateRole() sitegate.Role { return 0 }

type recoveryOut struct {
	Backups map[string]string `hcl:"backups" doc:"From \"choose\": each guest's backup volume."`
	Missing []int             `hcl:"missing" doc:"From \"choose\": guests without a backup."`
}

// recovery is one plan of one step. Its planning is of no guest.
type recovery struct {
	recoveryArgs
	*planning
	how *restoring
	// declared are the guests of the runbook's tasks, pools the pool of each guest that has one.
	declared map[int]*lifecycle
	pools    map[int]string
	// terms are those in force, and kept those of earlier runs. inherits says that the arguments lack some.
	terms    terms
	kept     keptTerms
	inherits bool
	// refused has the guest of each refusal that concerns only one.
	refused map[*module.Refusal]*candidate
}

func recoveryModule() module.Module {
	return module.Define(module.Spec{
		Name: "recovery", Summary: "Run one step of restoring lost guests from their backups", Doc: recoveryDoc,
		Scope: module.PerCluster, Purpose: module.Procedure,
	}, module.Funcs[recoveryArgs, recoveryOut]{
		Plan: func(ctx context.Context, t module.Target, a recoveryArgs) ([]module.Change, error) {
			switch a.Step {
			case "check":
				return nil, newRecovery(ctx, t, a).check()
			case "terms":
				return newRecovery(ctx, t, a).planEarlyTerms()
			case "report":
				return a.planReport(), nil
			case "choose":
				return nil, nil
			}
			steps := map[string]func(*recovery) ([]module.Change, error){
				"restore": (*recovery).planRestores, "start": (*recovery).planStarts, "complete": (*recovery).planCompletion,
			}
			return onCluster(ctx, t, a, steps[a.Step])
		},
		Read: func(ctx context.Context, t module.Target, a recoveryArgs) (recoveryOut, error) {
			if a.Step != "choose" {
				return recoveryOut{}, nil
			}
			return onCluster(ctx, t, a, (*recovery).chooseForDrill)
		},
	})
}

// poolTask is the arguments of a task that puts guests into a pool.
type poolTask interface {
	Members(task string) (pool string, guests []int)
}

func newRecovery(ctx context.Context, t module.Target, a recoveryArgs) *recovery {
	before, _ := parseMoment(a.Before) // Validate has read it
	r := &recovery{
		recoveryArgs: a, planning: &planning{lifecycle: &lifecycle{}, ctx: ctx, t: t, gate: "recover the guests"},
		declared: map[int]*lifecycle{}, pools: map[int]string{}, refused: map[*module.Refusal]*candidate{},
		how: &restoring{
			from: a.From, before: before, newest: a.Newest, Redirect: guestconf.Redirect{Storages: a.Storages, Bridges: a.Bridges},
			reused: a.Reused, overcommit: a.Overcommit, perNode: a.PerNode, perStorage: a.PerStorage, recovery: true,
		},
	}
	for task, args := range depends.Declared[guestArgs](t) {
		if l, _ := args.declared(task); l.ID != 0 { // its own plan reports an error
			r.declared[l.ID], r.pools[l.ID] = l, l.Pool
		}
	}
	for task, args := range depends.Declared[poolTask](t) {
		pool, ids := args.Members(task)
		for _, id := range ids {
			r.pools[id] = pool
		}
	}
	return r
}

// onCluster does a step that reads the cluster's guests.
func onCluster[T any](ctx context.Context, t module.Target, a recoveryArgs, step func(*recovery) (T, error)) (none T, err error) {
	r := newRecovery(ctx, t, a)
	e, done := earlierOf(t)
	defer done()
	if r.guests, err = lookAtGuests(ctx, t, r.gate, e.joins); err != nil {
		return none, err
	}
	r.addPools(r.guests)
	if a.Step != "choose" { // a drill is no part of a recovery
		if err := r.adoptTerms(); err != nil {
			return none, err
		}
	}
	r.earlier = e
	defer func() { e.seen = 0 }() // the next task adds this one's changes anew
	return step(r)
}

// addPools adds the cluster's pools to those of the site.
func (r *recovery) addPools(w *guests) {
	for pool, ids := range w.Pools {
		for _, id := range ids {
			if r.pools[id] == "" {
				r.pools[id] = pool
			}
		}
	}
}

// of is the planning of one guest: as its task declares it, if it has one.
func (r *recovery) of(id int) *planning {
	l := lifecycle{Life: Life{ID: id, ShutdownTimeout: 3 * time.Minute}}
	if own := r.declared[id]; own != nil {
		l = *own
	}
	how := *r.how
	if own := l.restore; own != nil && how.before.IsZero() { // later backups may be known to be bad
		how.before = own.before
	}
	l.restore = &how
	return &planning{lifecycle: &l, guests: r.guests, ctx: r.ctx, t: r.t, earlier: r.earlier, gate: l.String()}
}

// remark shows a line in the plan.
func (r *recovery) remark(format string, args ...any) {
	if !r.t.Performing() {
		r.t.Record(r.t.Host().Name, module.Reading{Saw: fmt.Sprintf(format, args...), OK: true})
	}
}

// chosen reports whether the arguments choose a guest. tags is asked only if they decide.
func (a recoveryArgs) chosen(id int, pool string, tags func() []string) bool {
	switch {
	case slices.Contains(a.Except, id):
		return false
	case len(a.Guests)+len(a.Tags)+len(a.Pools) == 0, slices.Contains(a.Guests, id), slices.Contains(a.Pools, pool):
		return true
	}
	return len(a.Tags) > 0 && slices.ContainsFunc(tags(), func(tag string) bool {
		return slices.ContainsFunc(a.Tags, func(wanted string) bool { return strings.EqualFold(tag, wanted) })
	})
}
