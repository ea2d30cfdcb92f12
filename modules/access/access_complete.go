package access

import (
	"context"
	_ "embed"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/plan/rights"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

//go:embed access_complete.md
var completeDoc string

const completeName = "access_complete"

type completeArgs struct {
	Keep   []string `hcl:"keep,optional" doc:"Users, tokens, @groups or paths to keep; * is a wildcard." example:"[\"backup@pve\", \"@students\"]"`
	Ignore []string `hcl:"ignore_runbooks,optional" doc:"Runbooks whose declarations do not count." example:"[\"guest_login\"]"`
	Guard
}

// Traits implements traits.Declarer.
func (*completeArgs) Traits() traits.Traits {
	return traits.Traits{Topic: traits.Access, Part: traits.AfterStart, NotInSnapshot: true}
}

// Granting implements rights.Surveyor.
func (*completeArgs) Granting() []string {
	return []string{users.Name, groups.Name, roles.Name, tokens.Name, acls.Name, completeName}
}

func (a *completeArgs) tasks(s rights.Survey) rights.Tasks {
	return s.Declared(s.Peers(), append(a.Granting(), anyObject)...)
}

var holding = []*reconcile.Collection{realms, users, groups, roles, tokens, acls}

// Survey implements rights.Surveyor.
func (a *completeArgs) Survey(ctx context.Context, s rights.Survey) (found []rights.Right, err error) {
	tasks := a.tasks(s)
	if len(tasks) == len(tasks.Of(anyObject)) && !s.Everything {
		return nil, nil
	}
	st, session := state{}, &reconcile.Session{Node: s.Host.Name, Conn: s.Conn}
	for _, c := range holding {
		if st[c.Name], err = session.List(ctx, c); err != nil {
			return nil, err
		}
	}
	complete := tasks.Of(completeName).Running()
	for _, e := range undeclared(st, tasks) {
		if !complete || e.RevokedBy == "" {
			found = append(found, e.Right)
		}
	}
	if len(poolGrants(st)) == 0 {
		return found, nil
	}
	if st[pools.Name], err = session.List(ctx, pools); err != nil {
		return nil, err
	}
	return append(found, undeclaredPools(st, s.Declared(s.Peers(), pools.Name, completeName))...), nil
}

func accessComplete() module.Module {
	return module.Define(module.Spec{
		Name: completeName, Summary: "Revoke all Proxmox VE access that is not declared in the site", Doc: completeDoc,
		Scope: module.PerCluster,
	}, module.Funcs[completeArgs, struct{}]{Plan: planComplete})
}

func planComplete(ctx context.Context, t module.Target, a completeArgs) ([]module.Change, error) {
	if depends.InRecovery(t) { // whoever helps may have been let in by hand
		return nil, nil
	}
	s, err := reconcile.Open(ctx, t, "revoke undeclared access")
	if err != nil {
		return nil, err
	}
	survey, err := module.SurveyOf(t, s.Conn)
	if err != nil {
		return nil, err
	}
	st, err := foresee(ctx, s, holding...)
	if err != nil {
		return nil, err
	}
	own := rights.Task{Module: completeName, Values: map[string][]string{"keep": a.Keep, "ignore_runbooks": a.Ignore}}
	extras := undeclared(st, append(a.tasks(survey), own))
	for _, e := range extras {
		if e.Doubt != "" {
			module.ReportDoubt(t, "", e.Right, e.holder)
		}
	}
	changes, err := revoke(ctx, *s, st, lists.Filter(extras, extra.Revocable))
	if err != nil {
		return nil, err
	}
	return keepAdministrators(ctx, s, a, changes)
}

// revoke plans what tasks of the other modules would.
func revoke(ctx context.Context, s reconcile.Session, st state, extras []extra) (all []module.Change, err error) {
	gone := object.Presence{Ensure: "absent"}
	leaves, removed := map[string][]string{}, map[string]bool{}
	for _, e := range extras {
		if e.group != "" {
			leaves[e.key] = append(leaves[e.key], e.group)
		} else {
			removed[e.key] = true
		}
	}
	for _, e := range extras {
		var changes []module.Change
		switch {
		case e.of == acls:
			changes, err = planPart(ctx, s, aclKind(), parseGrant(e.key).revocation())
		case e.of == tokens:
			changes, err = planPart(ctx, s, tokenKind(), tokenArgs{ID: e.key, Presence: gone})
		case e.group == "":
			changes, err = planPart(ctx, s, userKind(), userArgs{ID: e.key, Presence: gone})
		case !removed[e.key] && e.group == leaves[e.key][0]:
			stays := without(st[users.Name][e.key]["groups"], strings.Join(leaves[e.key], ","))
			changes, err = planPart(ctx, s, userKind(), userArgs{ID: e.key, Groups: append([]string{}, stays...)})
		}
		if err != nil {
			return nil, err
		}
		if e.of == acls && parseGrant(e.key).role == "NoAccess" && len(changes) > 0 {
			changes[0].Impact.Warnings = []string{e.Text + ": revoking NoAccess may grant additional rights"}
		}
		all = append(all, changes...)
	}
	return all, nil
}

// planPart leaves the review to the caller, who judges all changes together.
func planPart[A any](ctx context.Context, s reconcile.Session, k reconcile.Kind[A], a A) ([]module.Change, error) {
	k.Review = nil
	return reconcile.NewPlanner(k).Plan(ctx, &s, a)
}

func (g grant) revocation() aclArgs {
	ids := map[string][]string{g.kind: {g.subject}}
	return aclArgs{
		Path: g.path, Roles: []string{g.role}, Users: ids["user"], Groups: ids["group"], Tokens: ids["token"],
		Presence: object.Presence{Ensure: "absent"},
	}
}
