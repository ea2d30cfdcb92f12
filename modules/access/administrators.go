package access

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

// Guard is the argument of the modules that can take an administrator's rights away.
type Guard struct {
	AllowLast []string `hcl:"allow_last_administrator,optional" doc:"Users who may lose their rights although they are the last administrators." example:"[\"ann@pve\"]"`
}

func (g Guard) allowed() []string { return g.AllowLast }

// keepAdministrators is the Review of these modules.
func keepAdministrators[A interface{ allowed() []string }](
	ctx context.Context, s *reconcile.Session, a A, changes []module.Change,
) ([]module.Change, error) {
	if s.Target.Situation().Comparing { // a refusal would hide that somebody has become an administrator
		return changes, nil
	}
	if !slices.ContainsFunc(changes, mayTakeRights) || len(changes) == 1 && removesBystander(ctx, s, changes[0]) {
		return changes, nil
	}
	before, err := foresee(ctx, s, realms, users, roles, acls)
	if err != nil {
		return nil, err
	}
	own := forecast.Own(0, changes...)
	after, now := before.after(own), s.Target.WallTime().Unix()
	lost, none := lockout(before, after, now)
	if beside := forecast.Beside(s.Target); len(lost) == 0 && beside.Any() { // these may come first
		before = before.after(beside)
		after = before.after(own)
		lost, none = lockout(before, after, now)
	}
	names := strings.Join(lost, ", ")
	const fix = "grant another user the role Administrator on / in an earlier task"
	switch {
	case none:
		return nil, s.Refuse("nobody could administer the cluster afterwards: the last administrator is "+names,
			"an enabled, unexpired user who is root@pam or has Permissions.Modify on /", fix)
	case lists.ContainsAll(a.allowed(), lost):
		return changes, nil
	}
	kind := "other than root@pam"
	if slices.Contains(lost, root) || slices.ContainsFunc(after.administrators(now), isNotRoot) {
		kind = "without an expiry"
	}
	return nil, overridable(s.Refuse(fmt.Sprintf("this change removes the last administrator %s: %s", kind, names),
		"another enabled user, without an expiry date, who has Permissions.Modify on /", fix),
		permit.List("allow_last_administrator", lost...))
}

// onRoot marks the changes of ACL entries on /.
const onRoot forecast.Tag = "ACL entry on /"

// mayTakeRights spares most changes the reads. A new entry on / can: it replaces those of the user's groups.
func mayTakeRights(c module.Change) bool {
	switch changed, _ := forecast.Carried[forecast.Object](c); {
	case changed.Kind == acls.Name:
		return parseGrant(changed.Key).path == "/"
	case changed.Kind == users.Name && c.Action == module.Update:
		fields, _ := forecast.Carried[forecast.Fields](c)
		return slices.ContainsFunc([]string{"enable", "expire", "groups"}, func(name string) bool { _, set := fields[name]; return set })
	}
	return c.Action != module.Create
}

// removesBystander reports whether a change removes a user whom no entry on / names or will name, nor any of its groups.
// That spares it the comparison of all users, which also reports a read that fails here.
func removesBystander(ctx context.Context, s *reconcile.Session, c module.Change) bool {
	changed, _ := forecast.Carried[forecast.Object](c)
	id := changed.Key
	if changed.Kind != users.Name || c.Action != module.Delete || id == root || s.Planned(users, id) != nil {
		return false
	}
	user, err := s.Find(ctx, users, id)
	if err != nil {
		return false
	}
	concerned := map[string][]string{"user": {id}, "group": elements(user["groups"])}
	entries, err := grantsOn(ctx, s, "/", concerned)
	if err != nil {
		return false
	}
	concerns := func(key string) bool {
		return strings.HasPrefix(key, "/:") && slices.Contains(concerned[parseGrant(key).kind], parseGrant(key).subject)
	}
	for key := range entries {
		if concerns(key) {
			return false
		}
	}
	for _, others := range []forecast.Earlier{forecast.Tagged(s.Target, onRoot), forecast.Beside(s.Target)} {
		for _, other := range forecast.Each[forecast.Object](others) {
			if other.Kind == acls.Name && concerns(other.Key) {
				return false
			}
		}
	}
	return true
}

// lockout returns the administrators whom a change takes away, if they are the last ones: of all (then none is true),
// beside root@pam, or of those who never expire.
func lockout(before, after state, now int64) (lost []string, none bool) {
	if had := before.administrators(now); len(had) > 0 && len(after.administrators(now)) == 0 {
		return had, true
	}
	for _, at := range []int64{now, math.MaxInt64} {
		had, has := before.administrators(at), after.administrators(at)
		if len(has) == 0 {
			lost = append(lost, had...)
		} else if !slices.ContainsFunc(has, isNotRoot) {
			lost = append(lost, lists.Without(had, root)...)
		}
	}
	return lists.SortedSet(lost), false
}

func isNotRoot(user string) bool { return user != root }

// administrators are the users who can sign in at a time and give themselves every right.
func (st state) administrators(at int64) (names []string) {
	granted := map[[2]string][]string{}
	for key := range st[acls.Name] {
		if g := parseGrant(key); g.path == "/" {
			granted[[2]string{g.kind, g.subject}] = append(granted[[2]string{g.kind, g.subject}], g.role)
		}
	}
	administers := func(role string) bool {
		return slices.Contains(elements(st[roles.Name][role]["privs"]), "Permissions.Modify")
	}
	for id, user := range st[users.Name] {
		if user["enable"] == "0" || validUntil(user) < at || st[realms.Name][realmOf(id)] == nil {
			continue
		}
		held := granted[[2]string{"user", id}]
		if held == nil { // a user's own entries replace those of its groups
			for _, group := range elements(user["groups"]) {
				held = append(held, granted[[2]string{"group", group}]...)
			}
		}
		if id == root || !slices.Contains(held, "NoAccess") && slices.ContainsFunc(held, administers) {
			names = append(names, id)
		}
	}
	slices.Sort(names)
	return names
}
