// Package access has the modules for who may do what: realms, users, groups, roles, API tokens, pools and ACLs.
package access

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/held"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
	"github.com/zclconf/go-cty/cty"
)

// All returns the modules of the package, each after those whose objects it refers to.
func All() []module.Module {
	return []module.Module{realm(), userGroup(), role(), user(), apiToken(), pool(), acl(), accessComplete()}
}

const root = "root@pam"

var (
	realms = &reconcile.Collection{Name: "realm", Noun: "realm", Path: "/access/domains", Key: "realm", Items: true}
	groups = &reconcile.Collection{Name: "user_group", Noun: "group", Path: "/access/groups", Key: "groupid"}
	roles  = &reconcile.Collection{Name: "role", Noun: "role", Path: "/access/roles", Key: "roleid"}
	users  = &reconcile.Collection{Name: "user", Noun: "user", Path: usersPath, Key: "userid", List: listUsers, One: readUser}
	tokens = &reconcile.Collection{Name: "api_token", Noun: "API token", Path: usersPath, Key: "tokenid", List: listTokens}
	pools  = &reconcile.Collection{Name: "pool", Noun: "pool", Path: "/pools", Key: "poolid", List: listPools}
	acls   = &reconcile.Collection{Name: "acl", Noun: "ACL entry", Path: aclPath, List: listACL, One: readGrant}

	storages = &reconcile.Collection{Name: "storage", Noun: "storage", Path: "/storage", Key: "storage"}
	guests   = &reconcile.Collection{
		Name: "guest", Noun: "guest", Path: "/cluster/resources", Params: url.Values{"type": {"vm"}}, Key: "vmid",
	}
)

var plainName = lazy.Compile(`^[A-Za-z0-9._-]+$`)

// checkName checks the name of a group or role. An empty one is not given.
func checkName(name string) error {
	if name != "" && !plainName.MatchString(name) {
		return fmt.Errorf("%q is not a valid name: use the letters A to Z, digits, dots, hyphens and underscores", name)
	}
	return nil
}

// checkTaskName checks the name of a task if it stands in for the argument id.
func checkTaskName(id, task string, check func(string) error) error {
	switch {
	case id != "":
		return nil
	case task == "":
		return errors.New("id is missing")
	}
	return check(task)
}

// checkText refuses the one text that Perl takes for none.
func checkText(argument string, text *string) error {
	if text != nil && strings.TrimSpace(*text) == "0" {
		return schema.At(argument, errors.New(`the value "0" is ignored by Proxmox VE: use another value`))
	}
	return nil
}

// checkEach checks the elements of a list argument.
func checkEach(argument string, list []string, check func(string) error) error {
	for i, element := range list {
		err := check(element)
		if element == "" {
			err = errors.New("the name is empty")
		}
		if err != nil {
			return schema.At(fmt.Sprintf("%s[%d]", argument, i), err)
		}
	}
	return nil
}

// elements splits a list of the API.
func elements(list string) []string { return object.Field{}.Elements(list) }

// without returns the elements of one list that another lacks.
func without(list, other string) []string {
	return lists.Without(lists.SortedSet(elements(list)), elements(other)...)
}

// overridable names the override of a refusal. Other errors, and nil, stay as they are.
func overridable(err error, override permit.Permission) error {
	if refusal, ok := errors.AsType[*module.Refusal](err); ok {
		module.Offer(refusal, override)
	}
	return err
}

// needsGuest is Session.Needs for a guest.
func needsGuest(ctx context.Context, s *reconcile.Session, id string) error {
	// Settings remove no guest, so an older list serves if it has this one.
	all, err := module.Remember(s.Target, s.Node+" had guests", module.AcrossSettings, func() (object.Objects, error) {
		return s.List(ctx, guests)
	})
	if err == nil && all[id] == nil {
		all, err = s.List(ctx, guests)
	}
	if err != nil {
		return err
	}
	number, _ := strconv.Atoi(id) // callers have checked its form
	forecast := members.ForeseeGuest(s.Target, number).Forecast(number, all[id] != nil)
	if s.Forecast = cmp.Or(s.Forecast, forecast); forecast != "" || all[id] != nil {
		return nil
	}
	if by, err := held.By(ctx, s.Target, held.Recovered(number)); by != "" || err != nil { // it may come back later
		return err
	}
	if depends.InRecovery(s.Target) { // the task's other guests must not suffer
		s.Target.Warn("", "guest "+id+" has not been restored: create it again, or remove it from the site")
		return nil
	}
	return s.Refuse("there is no guest "+id, "an existing guest", "create the guest first, or correct its ID")
}

// keepsGuests refuses guests that an earlier task destroys: Proxmox VE removes their ACL entries and pool membership.
func keepsGuests(s *reconcile.Session, ids ...int) error {
	for _, id := range ids {
		if r := members.ForeseeGuest(s.Target, id).Refuse("", id); r != nil {
			return s.Refuse(r.Saw, r.Want, r.Fix)
		}
	}
	return nil
}

// read runs a script that changes nothing, and returns its output.
func read(ctx context.Context, s *reconcile.Session, what string, c transport.Command) (string, error) {
	r, err := s.Conn.Run(ctx, c)
	if err == nil && r.Exit != 0 {
		err = fmt.Errorf("exit %d: %s", r.Exit, strings.TrimSpace(string(r.Stderr)))
	}
	if err != nil {
		return "", fmt.Errorf("%s: read %s: %w", s.Node, what, err)
	}
	return r.Out(), nil
}

var neverExpires = object.Arg{Name: "expires", Value: cty.StringVal("never")}

// alsoUnset is an Import that writes some arguments even where they are not set, so that a later change is drift.
func alsoUnset(unset ...object.Arg) func(*reconcile.Session, object.Objects, []object.Declared) []object.Declared {
	return func(_ *reconcile.Session, _ object.Objects, tasks []object.Declared) []object.Declared {
		for i, task := range tasks {
			for _, arg := range unset {
				if !slices.ContainsFunc(task.Args, func(given object.Arg) bool { return given.Name == arg.Name }) {
					tasks[i].Args = append(tasks[i].Args, arg)
				}
			}
		}
		return tasks
	}
}
