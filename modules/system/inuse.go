package system

import (
	"context"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/inuse"
)

// noteKeys follows noteUnmounted. It prints the note "keys" if the file $p is small enough for a key, and some data set
// may have its key in a file. Only then is it worth asking who uses the content.
const noteKeys = `if has_zfs && [ -f "$p" ] && [ "$(stat -c %s "$p")" -le 4096 ]; then
	case $(key_locations 3 || echo file://) in *file://*) echo keys yes ;; esac
fi
`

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
}

// check refuses if somebody needs the path. If earlier tasks may end all its uses, it returns the reason for a forecast.
func (k taking) check(ctx context.Context, t module.Target) (coming string, err error) {
	host := t.Host().Name
	h, err := inuse.Read(ctx, t, host, k.path)
	if err != nil {
		return "", err
	}
	var uses []inuse.Use
	var names []string
	for _, u := range k.users(h, k.path) {
		switch {
		case u.Kind != k.firm && slices.Contains(k.allowed, u.Name):
		case forecast.Of(t).Awaits(forecast.Opaque), forecast.Of(t).Some(func(c forecast.Change) bool { return mayEnd(c, host, u) }):
			coming = "an earlier task may end its use by " + u.Name
		default:
			uses, names = append(uses, u), append(names, u.Name)
		}
	}
	if len(uses) == 0 {
		return coming, nil
	}
	r := &module.Refusal{Host: host, Gate: k.gate, Want: "a path that nothing else uses", Look: "findmnt"}
	r.Saw, r.Fix = inuse.Tell(uses)
	if !slices.ContainsFunc(uses, func(u inuse.Use) bool { return u.Kind == k.firm }) {
		permit.Offer(r, permit.List("allow_in_use", names...))
	}
	return "", r
}

// mayEnd reports whether an earlier change may end a use on a host.
func mayEnd(p forecast.Change, host string, u inuse.Use) bool {
	switch name, isAccount := forecast.Value[account](p); {
	case p.Does(forecast.Storages):
		return u.Kind == "storage" && p.Action != module.Create
	case p.Does(forecast.Guests):
		return u.Kind == "guest" && p.Action != module.Create
	case isAccount:
		return p.Host == host && p.Action == module.Delete && u.Name == "account "+string(name)
	case p.Does(forecast.Opaque):
		return p.Host == host
	case u.Kind == "export":
		return p.Host == host && strings.HasPrefix(p.Path().File, "/etc/exports")
	}
	return p.Host == host && changesMounts(p) && !slices.Contains([]string{"storage", "guest", "account"}, u.Kind)
}
