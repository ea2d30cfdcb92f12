package system

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/inuse"
	"github.com/pxrun/pxrun/modules/internal/keycopy"
)

// noteKeys follows noteUnmounted. It prints the note "keys" if the file $p is small enough for a key, and some data set
// or crypt device may have its key in a file. Only then is it worth asking who uses the content.
const noteKeys = `if [ -s /etc/crypttab ] && [ -f "$p" ] && grep -qsF "/${p##*/}" /etc/crypttab; then echo keys yes
elif has_zfs && [ -f "$p" ] && [ "$(stat -c %s "$p")" -le 4096 ]; then
	case $(key_locations 3 || echo file://) in *file://*) echo keys yes ;; esac
fi
`

// storageKey matches the files in which Proxmox VE keeps the keys of storages.
var storageKey = lazy.Compile(`^/etc/pve/priv/(storage/.*\.enc|ceph/.*\.(keyring|secret))$`)

// rewriting is a change of the content of a file that may be a key.
func rewriting(file string, allowed []string) taking {
	return taking{gate: "change " + file, path: file, users: (*inuse.Host).OfKey, allowed: allowed}
}

// taking is a change that takes a path away from whoever uses it.
type taking struct {
	gate, path string
	// users is the question to ask, such as (*inuse.Host).OfFile.
	users func(*inuse.Host, string) []inuse.Use
	// allowed names the users that do not count. Users of the kind firm always count.
	allowed []string
	firm    string
	// owner is an account that does not count either.
	owner string
	// warns says that the harm is not certain, so the users get a warning instead of a refusal.
	warns bool
	// staysReadable says that the users lose only the right to write. For storages without disks, that causes a warning.
	staysReadable bool
	// fix replaces the advice to end the uses.
	fix string
}

// clearance is the result of a check that has passed.
type clearance struct {
	// coming is the reason for a forecast, if earlier tasks may end a use.
	coming string
	// keys are the key files that the task is allowed to take away.
	keys []keycopy.Key
}

// keepKeys makes the change that deletes or overwrites the path final, with a copy of each key.
func (c clearance) keepKeys(t module.Target, changes []module.Change) []module.Change {
	if len(changes) > 0 {
		keycopy.Guard(&changes[0], keycopy.FolderOf(t.Host()), c.keys...)
	}
	return changes
}

// check refuses if somebody needs the path.
func (k taking) check(ctx context.Context, t module.Target) (cleared clearance, err error) {
	host := t.Host().Name
	h, err := inuse.Read(ctx, t, host, k.path)
	if err != nil {
		return clearance{}, err
	}
	var uses []inuse.Use
	var names []string
	for _, u := range k.users(h, k.path) {
		allowed := u.Kind != k.firm && (slices.Contains(k.allowed, u.Name) || u.Name == "account "+k.owner)
		key, isKey := u.Key()
		if allowed && isKey {
			cleared.keys = append(cleared.keys, key)
		}
		switch {
		case allowed && !isKey:
		case forecast.Of(t).Awaits(forecast.Opaque), u.Kind == "guest" && forecast.Of(t).MayFree(strings.TrimPrefix(u.Name, "guest ")),
			forecast.Of(t).Some(func(c forecast.Change) bool { return mayEnd(c, host, u) }):
			cleared.coming = "after an earlier task, the path may no longer be used by " + u.Name
		case !allowed:
			uses, names = append(uses, u), append(names, u.Name)
		}
	}
	if len(uses) == 0 {
		return cleared, nil
	}
	r := &module.Refusal{Host: host, Gate: k.gate, Want: "a path that nothing else uses", Look: "findmnt"}
	r.Saw, r.Fix = inuse.Describe(uses)
	r.Fix = cmp.Or(k.fix, r.Fix)
	if k.warns || k.staysReadable && !slices.ContainsFunc(uses, func(u inuse.Use) bool { return !u.NoDisks }) {
		t.Warn(host, k.gate+", and "+r.Saw)
		return cleared, nil
	}
	if !slices.ContainsFunc(uses, func(u inuse.Use) bool { return u.Kind == k.firm }) {
		module.Offer(r, permit.List("allow_in_use", slices.Concat(k.allowed, names)...))
	}
	return clearance{}, r
}

// mayEnd reports whether an earlier change may end a use on a host.
func mayEnd(p forecast.Change, host string, u inuse.Use) bool {
	switch name, isAccount := forecast.Value[account](p); {
	case u.Kind == "storage-key":
		return p.Does(forecast.Storages) && p.Action == module.Delete
	case p.Does(forecast.Storages):
		return u.Kind == "storage" && p.Action != module.Create
	case isAccount:
		return p.Host == host && p.Action == module.Delete && u.Name == "account "+string(name)
	case p.Does(forecast.Opaque):
		return p.Host == host
	case u.Kind == "export":
		return p.Host == host && strings.HasPrefix(p.Path().File, "/etc/exports")
	}
	return p.Host == host && changesMounts(p) && !slices.Contains([]string{"storage", "guest", "account"}, u.Kind)
}
