package access

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

// state has objects by the name of their collection.
type state map[string]object.Objects

// foresee reads collections as they will be when the earlier tasks of the plan are done.
func foresee(ctx context.Context, s *reconcile.Session, collections ...*reconcile.Collection) (st state, err error) {
	st = state{}
	for _, c := range collections {
		if st[c.Name], err = s.List(ctx, c); err != nil {
			return nil, err
		}
	}
	return st.after(forecast.Of(s.Target)), nil
}

// after returns the state that changes lead to. st stays as it is.
func (st state) after(changes forecast.Earlier) state {
	next := state{}
	for name, objects := range st {
		next[name] = maps.Clone(objects)
	}
	for c := range changes.All() {
		if added, ok := forecast.Value[guest.Guest](c); ok && next[pools.Name][added.Pool] != nil {
			next.setMembers(added.Pool, append(elements(next[pools.Name][added.Pool]["vms"]), strconv.Itoa(added.ID)))
		}
		if id, ok := forecast.Value[forecast.Destroyed](c); ok {
			next.remove(guests.Name, strconv.Itoa(int(id)))
		}
		changed, ok := forecast.Value[forecast.Object](c)
		if !ok {
			continue
		}
		kind, key := changed.Kind, changed.Key
		if c.Action == module.Delete {
			next.remove(kind, key)
		} else if next[kind] != nil {
			fields, _ := forecast.Value[forecast.Fields](c)
			next[kind][key] = fields.Over(next[kind][key])
		}
	}
	return next
}

func (st state) setMembers(id string, vms []string) {
	pool := maps.Clone(st[pools.Name][id])
	pool["vms"] = strings.Join(vms, ",")
	st[pools.Name][id] = pool
}

// remove takes an object away, with what refers to it.
func (st state) remove(kind, key string) {
	delete(st[kind], key)
	for id := range st[tokens.Name] {
		if owner, _ := splitToken(id); kind == users.Name && owner == key {
			st.remove(tokens.Name, id)
		}
	}
	maps.DeleteFunc(st[acls.Name], func(entry string, _ object.Values) bool {
		g := parseGrant(entry)
		return kind == roles.Name && g.role == key || kind == subjects[g.kind].Name && g.subject == key
	})
	for id, pool := range st[pools.Name] {
		if kind == guests.Name {
			st.setMembers(id, without(pool["vms"], key))
		}
	}
	if kind != groups.Name {
		return
	}
	for id, user := range st[users.Name] {
		user = maps.Clone(user)
		user["groups"] = strings.Join(without(user["groups"], key), ",")
		st[users.Name][id] = user
	}
}

// grantsOfToken are the keys of a token's ACL entries.
func (st state) grantsOfToken(id string) (keys []string) {
	for key := range st[acls.Name] {
		if g := parseGrant(key); g.kind == "token" && g.subject == id {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}
