package access

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/object"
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
	return st.after(changesOf(s.Target.Planned())), nil
}

func changesOf(planned []module.Planned) []module.Change {
	changes := make([]module.Change, len(planned))
	for i, p := range planned {
		changes[i] = p.Change
	}
	return changes
}

// after returns the state that changes lead to. st stays as it is.
func (st state) after(changes []module.Change) state {
	next := state{}
	for name, objects := range st {
		next[name] = maps.Clone(objects)
	}
	for _, c := range changes {
		kind, key, _ := strings.Cut(c.ID, "/")
		if added, ok := c.Intent.(guest.Guest); ok && next[pools.Name][added.Pool] != nil {
			next.setMembers(added.Pool, append(elements(next[pools.Name][added.Pool]["vms"]), key))
		}
		if c.Action == module.Delete {
			next.remove(kind, key)
		} else if next[kind] != nil {
			next[kind][key] = changed(next[kind][key], c)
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

// changed is an object after a change. A field that is only in Before is cleared.
func changed(have object.Values, c module.Change) object.Values {
	values := object.Values{}
	maps.Copy(values, have)
	before, _ := c.Before.(map[string]any)
	after, _ := c.After.(map[string]any)
	for name := range before {
		delete(values, name)
	}
	for name, value := range after {
		values[name] = fmt.Sprint(value)
	}
	return values
}
