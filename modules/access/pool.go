package access

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/claim"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/api"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
	"github.com/pxrun/pxrun/modules/storage"
	"github.com/zclconf/go-cty/cty"
)

//go:embed pool.md
var poolDoc string

type poolArgs struct {
	ID           string   `hcl:"id,optional" pve:"poolid,key" doc:"NAME or PARENT/NAME (default: the task's name)."`
	Comment      *string  `hcl:"comment,optional" pve:"comment" doc:"A description."`
	Guests       []int    `hcl:"guests,optional" pve:"vms,set" each_min:"100" each_max:"999999999" doc:"The IDs of all guests in the pool." example:"[100, 101]"`
	Storages     []string `hcl:"storages,optional" pve:"storage,set" doc:"All storages in the pool." example:"[\"local\"]"`
	AllowMissing []int    `hcl:"allow_missing,optional" doc:"Guests that need not exist yet." example:"[200]"`
	TakeFrom     []string `hcl:"take_from,optional" doc:"Pools from which guests may be moved." example:"[\"staging\"]"`
	Release      bool     `hcl:"release_members,optional" doc:"Remove the pool even if it has members."`
	object.Presence
}

// Traits implements traits.Declarer.
func (*poolArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:         traits.Guests,
		Rank:          4,
		Makes:         traits.Ref{Thing: traits.Pool, In: "label|id"},
		Part:          traits.BeforeRestore,
		GuestArgument: "guests",
		Import:        traits.Import{Runbook: "access"},
	}
}

var poolID = lazy.Compile(`^[\w.-]+(/[\w.-]+){0,2}$`)

func checkPoolID(id string) error {
	if id != "" && !poolID.MatchString(id) {
		return fmt.Errorf("%q is not a valid pool name: use up to three names of letters, digits, dots, hyphens and underscores, joined by /", id)
	}
	return nil
}

func (a *poolArgs) Validate() error {
	return errors.Join(schema.At("id", checkPoolID(a.ID)), checkText("comment", a.Comment), checkEach("storages", a.Storages, checkName))
}

func (a *poolArgs) ValidateTask(name string) error { return checkTaskName(a.ID, name, checkPoolID) }

// Members are the pool of the task and its guests.
func (a *poolArgs) Members(task string) (pool string, guests []int) {
	return cmp.Or(a.ID, task), a.Guests
}

func pool() module.Module {
	return reconcile.Define(module.Spec{Summary: "Declare a resource pool and its members", Doc: poolDoc}, reconcile.Kind[poolArgs]{
		Collection: pools, Lost: "its ACL entries", Check: checkPool, Calls: poolCalls, Review: reviewPool,
		Import: alsoUnset(
			object.Arg{Name: "guests", Value: cty.EmptyTupleVal},
			object.Arg{Name: "storages", Value: cty.EmptyTupleVal},
		),
		Omit: omitNetworks,
		Claim: func(t module.Target, o claim.Object, want object.Object) claim.Object {
			for _, id := range (object.Field{}).Elements(want.Values["vms"]) {
				if !want.Absent {
					module.ClaimGuest(t, id).Set("pool", want.Key)
				}
			}
			return o
		},
		Describe: func(_ poolArgs, step reconcile.Step, c *module.Change) {
			if networks := elements(step.Have["network"]); step.Action == module.Delete && len(networks) > 0 {
				c.Final += ", and its users' access to " + strings.Join(networks, ", ")
			}
			c.Impact.Access = memberFields // the ACL entries of a pool hold for its members
		},
	})
}

// memberFields are the columns of user.cfg with a pool's members, by their names in the API. No argument declares the networks, which
// Proxmox VE 9.3 has added: they stay as they are until the pool is removed.
var memberFields = []string{"vms", "storage", "network"}

func membersOf(pool object.Values) []string {
	return elements(strings.Join(lists.Map(memberFields, func(field string) string { return pool[field] }), ","))
}

// omitNetworks names the networks that an import leaves out. A site with them could not be applied to a new cluster, since an import
// has no SDN.
func omitNetworks(id string, pool object.Values) []string {
	networks := pool["network"]
	delete(pool, "network")
	if networks == "" {
		return nil
	}
	return []string{fmt.Sprintf("not imported: the networks of pool %s, which its task leaves alone. On a new cluster, add them after SDN with: %s",
		id, shellescape.QuoteCommand([]string{"pveum", "pool", "modify", id, "--network", networks}))}
}

// reviewPool deletes the ACL entries of a nested pool, which Proxmox VE would keep for the next pool of that name
// (delete_pool_acl in AccessControl.pm). They go first, so that an interruption leaves none without its pool.
func reviewPool(ctx context.Context, s *reconcile.Session, a poolArgs, changes []module.Change) ([]module.Change, error) {
	if id := cmp.Or(a.ID, s.Target.Task()); len(changes) > 0 && changes[0].Action == module.Delete && strings.Contains(id, "/") {
		node, remove := s.Node, changes[0].Apply
		changes[0].Apply = func(ctx context.Context, t module.Target) error {
			if err := revokeAll(ctx, t, node, "/pool/"+id); err != nil {
				return err
			}
			return remove(ctx, t)
		}
	}
	return reviewBackups(ctx, s, a, changes)
}

// revokeAll deletes the ACL entries on and below a path. The API cannot delete those of a user or group that no longer exists.
func revokeAll(ctx context.Context, t module.Target, node, path string) error {
	s, err := reconcile.OpenOn(ctx, t, node, "ACL entries on "+path)
	if err != nil {
		return err
	}
	all, err := listACL(ctx, s)
	for _, key := range slices.Sorted(maps.Keys(all)) {
		if g := parseGrant(key); err == nil && strings.HasPrefix(g.path+"/", path+"/") {
			var subject object.Values
			if subject, err = s.Find(ctx, subjects[g.kind], g.subject); subject != nil {
				err = s.Do(ctx, g.call("delete", "1"), nil)
			}
		}
	}
	return err
}

// reviewBackups names what new members do to backups: a job that selects a pool also prunes the backups of its guests.
func reviewBackups(ctx context.Context, s *reconcile.Session, a poolArgs, changes []module.Change) ([]module.Change, error) {
	if len(changes) == 0 || a.Guests == nil && !a.Release {
		return changes, nil
	}
	forecast.Add(&changes[0], forecast.Pool{Name: cmp.Or(a.ID, s.Target.Task()), Guests: a.Guests})
	return changes, storage.CheckChange(ctx, s.Target, nil, &changes[0])
}

// listPools reads user.cfg: the API needs a call for each pool, and hides members that do not exist.
func listPools(ctx context.Context, s *reconcile.Session) (object.Objects, error) {
	out, err := read(ctx, s, "the pools in /etc/pve/user.cfg", transport.Command{
		Script: `cd /etc/pve/priv && { [ ! -e ../user.cfg ] || grep '^ *pool:' ../user.cfg || [ $? = 1 ]; }`,
	})
	all := object.Objects{}
	for line := range strings.Lines(out) {
		if f := strings.Split(strings.TrimSpace(line)+"::::", ":"); poolID.MatchString(f[1]) {
			all[f[1]] = object.Values{"comment": config.DecodeText(strings.TrimSpace(f[2])), "vms": f[3], "storage": f[4], "network": f[5]}
		}
	}
	return all, err
}

func checkPool(ctx context.Context, s *reconcile.Session, a poolArgs, step reconcile.Step) error {
	if err := keepsGuests(s, a.Guests...); err != nil && !step.Want.Absent {
		return err
	}
	if step.Action == "" {
		return nil
	}
	var st state
	if step.Action == module.Delete || step.Want.Values["vms"] != "" {
		var err error
		if st, err = foresee(ctx, s, pools); err != nil {
			return err
		}
	}
	id, all := step.Want.Key, st[pools.Name]
	switch first := path.Base(id)[0] | ' '; {
	case step.Action == module.Delete:
		return checkEmpty(s, a, id, all)
	case step.Action == module.Create && (first < 'a' || first > 'z'):
		return s.Refuse("the pool name does not start with a letter", "a name that starts with a letter", "rename the pool")
	case strings.Contains(id, "/"):
		if err := s.Needs(ctx, pools, id[:strings.LastIndexByte(id, '/')]); err != nil {
			return err
		}
	}
	for _, guest := range without(step.Want.Values["vms"], step.Have["vms"]) {
		if err := checkMember(ctx, s, a, id, guest, all); err != nil {
			return err
		}
	}
	return s.Needs(ctx, storages, without(step.Want.Values["storage"], step.Have["storage"])...)
}

func checkMember(ctx context.Context, s *reconcile.Session, a poolArgs, id, guest string, all object.Objects) error {
	for other, values := range all {
		if other != id && slices.Contains(elements(values["vms"]), guest) && !slices.Contains(a.TakeFrom, other) {
			return overridable(s.Refuse(fmt.Sprintf("guest %s is in pool %s", guest, other), "a guest that is not in another pool",
				"remove the guest from that pool in an earlier task"), permit.List("take_from", other))
		}
	}
	if slices.ContainsFunc(a.AllowMissing, func(allowed int) bool { return strconv.Itoa(allowed) == guest }) {
		return nil
	}
	vmid, _ := strconv.Atoi(guest) // the arguments have numbers
	return overridable(needsGuest(ctx, s, guest), permit.List("allow_missing", vmid))
}

func checkEmpty(s *reconcile.Session, a poolArgs, id string, all object.Objects) error {
	for _, other := range slices.Sorted(maps.Keys(all)) {
		if strings.HasPrefix(other, id+"/") {
			return s.Refuse("the pool contains pool "+other, "a pool without nested pools", "remove the nested pool in an earlier task")
		}
	}
	if held := membersOf(all[id]); len(held) > 0 && !a.Release {
		return overridable(s.Refuse("the pool has the members "+strings.Join(held, ", "), "an empty pool",
			"move the members to other pools first"), permit.Set("release_members", true))
	}
	return nil
}

// poolCalls name the pool in a parameter, as a nested one needs. Members are added and removed, never replaced.
func poolCalls(step reconcile.Step, _ api.Call) (calls []api.Call) {
	add := func(method string, params url.Values) {
		params.Set("poolid", step.Want.Key)
		calls = append(calls, api.Call{Method: method, Path: "/pools", Params: params})
	}
	out, in := url.Values{}, url.Values{}
	for _, field := range memberFields {
		want, declared := step.Want.Values[field]
		if step.Action == module.Delete {
			want, declared = "", true
		}
		if list := without(step.Have[field], want); declared && len(list) > 0 {
			out.Set(field, strings.Join(list, ","))
			out.Set("delete", "1")
		}
		if list := without(want, step.Have[field]); len(list) > 0 {
			in.Set(field, strings.Join(list, ","))
			in.Set("allow-move", "1") // checkMember has decided
		}
	}
	if comment, declared := step.Want.Values["comment"]; declared && step.Action != module.Delete {
		in.Set("comment", comment)
	}
	if step.Action == module.Create {
		add(http.MethodPost, url.Values{})
	}
	for _, params := range []url.Values{out, in} {
		if len(params) > 0 {
			add(http.MethodPut, params)
		}
	}
	if step.Action == module.Delete {
		add(http.MethodDelete, url.Values{})
	}
	return calls
}
