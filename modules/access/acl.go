package access

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
	"github.com/zclconf/go-cty/cty"
)

//go:embed acl.md
var aclDoc string

const aclPath = "/access/acl"

type aclArgs struct {
	Path         string   `hcl:"path" min:"1" doc:"The path that the roles apply to." example:"\"/pool/prod\""`
	Roles        []string `hcl:"roles" also:"," min:"1" doc:"The roles to grant." example:"[\"PVEVMUser\"]"`
	Users        []string `hcl:"users,optional" also:"," doc:"Users who get the roles." example:"[\"ann@pve\"]"`
	Groups       []string `hcl:"groups,optional" also:"," doc:"Groups that get the roles." example:"[\"ops\"]"`
	Tokens       []string `hcl:"tokens,optional" also:"," doc:"API tokens that get the roles." example:"[\"ann@pve!ci\"]"`
	Propagate    bool     `hcl:"propagate,optional" default:"true" doc:"Whether the roles also apply to all subpaths."`
	AllowMissing []string `hcl:"allow_missing,optional" doc:"Paths whose objects need not exist yet." example:"[\"/vms/200\"]"`
	Guard
	object.Presence
}

// Traits implements traits.Declarer.
func (*aclArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:         traits.Access,
		Rank:          4,
		Part:          traits.AfterStart,
		Import:        traits.Import{Runbook: "access"},
		NotInSnapshot: true,
	}
}

func (a *aclArgs) Validate() error {
	if len(a.Users)+len(a.Groups)+len(a.Tokens) == 0 {
		return errors.New("specify users, groups or tokens")
	}
	if slices.Contains(a.Users, root) && a.Ensure != "absent" {
		return schema.At("users", errors.New("root@pam always has all rights, and Proxmox VE ignores its ACL entries: remove root@pam from \"users\""))
	}
	return errors.Join(checkEach("roles", a.Roles, checkName), checkEach("users", a.Users, checkUserID),
		checkEach("groups", a.Groups, checkName), checkEach("tokens", a.Tokens, checkTokenID))
}

// subjects are the collections of those who can get a role, by their type in the API.
var subjects = map[string]*reconcile.Collection{"user": users, "group": groups, "token": tokens}

// grant is one entry. None of its parts can have a colon.
type grant struct{ path, kind, subject, role string }

func (g grant) key() string { return g.path + ":" + g.kind + ":" + g.subject + ":" + g.role }

// call writes the entry, with one more parameter.
func (g grant) call(name, value string) api.Call {
	params := url.Values{"path": {g.path}, "roles": {g.role}, g.kind + "s": {g.subject}, name: {value}}
	return api.Call{Method: http.MethodPut, Path: aclPath, Params: params}
}

func parseGrant(key string) (g grant) {
	g.path, key, _ = strings.Cut(key, ":")
	g.kind, key, _ = strings.Cut(key, ":")
	g.subject, g.role, _ = strings.Cut(key, ":")
	return g
}

func normalPath(path string) string {
	return "/" + strings.Join(strings.FieldsFunc(path, func(r rune) bool { return r == '/' }), "/")
}

func acl() module.Module {
	spec := module.Spec{Summary: "Grant permissions: roles on a path for users, groups or API tokens", Doc: aclDoc}
	return reconcile.Define(spec, aclKind())
}

func aclKind() reconcile.Kind[aclArgs] {
	return reconcile.Kind[aclArgs]{
		Collection: acls, Known: []string{"propagate,flag"},
		Wants: grantsOf, Check: checkGrant, Review: keepAdministrators[aclArgs], Import: importACL, After: noteRewritten[aclArgs],
		Describe: func(_ aclArgs, step reconcile.Step, c *module.Change) {
			g := parseGrant(step.Want.Key)
			if g.path == "/" {
				forecast.Add(c, onRoot)
			}
			c.Summary = fmt.Sprintf(map[module.Action]string{
				module.Create: "grant %s on %s to %s %s", module.Delete: "revoke %s on %s from %s %s",
				module.Update: "change propagate of %s on %s for %s %s",
			}[step.Action], g.role, g.path, g.kind, g.subject)
		},
		Calls: func(step reconcile.Step, _ api.Call) []api.Call {
			if step.Action == module.Delete {
				return []api.Call{parseGrant(step.Want.Key).call("delete", "1")}
			}
			return []api.Call{parseGrant(step.Want.Key).call("propagate", step.Want.Values["propagate"])}
		},
	}
}

func listACL(ctx context.Context, s *reconcile.Session) (object.Objects, error) {
	var list []object.Values
	if err := s.Get(ctx, aclPath, nil, &list); err != nil {
		return nil, err
	}
	all := make(object.Objects, len(list))
	for _, v := range list {
		if subjects[v["type"]] == nil {
			return nil, fmt.Errorf("%s: an ACL entry on %s has the unknown type %q", s.Node, v["path"], v["type"])
		}
		all[grant{v["path"], v["type"], v["ugid"], v["roleid"]}.key()] = object.Values{"propagate": v["propagate"]}
	}
	return all, nil
}

func grantsOf(a aclArgs, o object.Object) (all []object.Object) {
	if o.Values["propagate"] = "0"; a.Propagate {
		o.Values["propagate"] = "1"
	}
	keys := map[string]bool{}
	for kind, ids := range map[string][]string{"user": a.Users, "group": a.Groups, "token": a.Tokens} {
		for _, id := range ids {
			for _, role := range a.Roles {
				keys[grant{normalPath(a.Path), kind, id, role}.key()] = true
			}
		}
	}
	for _, o.Key = range slices.Sorted(maps.Keys(keys)) {
		all = append(all, o)
	}
	return all
}

func checkGrant(ctx context.Context, s *reconcile.Session, a aclArgs, step reconcile.Step) error {
	g := parseGrant(step.Want.Key)
	if step.Want.Absent && step.Have == nil {
		return nil
	}
	if id, err := strconv.Atoi(strings.TrimPrefix(g.path, "/vms/")); err == nil && !step.Want.Absent {
		if err := keepsGuests(s, id); err != nil {
			return err
		}
	}
	existing, err := s.Find(ctx, subjects[g.kind], g.subject)
	switch left := existing == nil; {
	case err != nil:
		return err
	case step.Want.Absent && left:
		return s.Refuse(fmt.Sprintf("Proxmox VE cannot revoke the ACL entry, because %s %s no longer exists", g.kind, g.subject),
			"an existing "+g.kind, fmt.Sprintf("add the %s and remove it again; the removal also deletes its ACL entries", g.kind))
	case step.Want.Absent || step.Action == "" && left:
		return nil
	}
	if err := s.Needs(ctx, subjects[g.kind], g.subject); err != nil {
		return err
	}
	if err := s.Needs(ctx, roles, g.role); err != nil || step.Action == "" {
		return err
	}
	return checkPath(ctx, s, a, g.path)
}

// importACL writes one task for all subjects that have a role on a path.
func importACL(_ *reconcile.Session, all object.Objects, _ []object.Declared) (tasks []object.Declared) {
	shared := map[[3]string][]grant{}
	for _, key := range slices.Sorted(maps.Keys(all)) {
		g := parseGrant(key)
		by := [3]string{g.path, g.role, all[key]["propagate"]}
		shared[by] = append(shared[by], g)
	}
	for _, by := range slices.SortedFunc(maps.Keys(shared), func(a, b [3]string) int { return slices.Compare(a[:], b[:]) }) {
		task := object.Declared{Name: strings.Trim(by[1]+by[0], "/"), Args: []object.Arg{
			{Name: "path", Value: cty.StringVal(by[0])}, {Name: "roles", Value: cty.TupleVal([]cty.Value{cty.StringVal(by[1])})},
		}}
		ids := map[string][]cty.Value{}
		for _, g := range shared[by] {
			ids[g.kind] = append(ids[g.kind], cty.StringVal(g.subject))
			task.Add(acls.ID("", g.key()), fmt.Sprintf("%s %s has the role %s on %s", g.kind, g.subject, g.role, g.path))
		}
		for _, kind := range slices.Sorted(maps.Keys(ids)) {
			task.Args = append(task.Args, object.Arg{Name: kind + "s", Value: cty.TupleVal(ids[kind])})
		}
		if by[2] == "0" {
			task.Args = append(task.Args, object.Arg{Name: "propagate", Value: cty.False})
		}
		tasks = append(tasks, task)
	}
	return tasks
}
