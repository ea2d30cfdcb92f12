package ha

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// lookAhead reads the world as the earlier tasks of the plan will leave it.
func lookAhead(ctx context.Context, t module.Target) (*world, error) {
	w, err := look(ctx, t, failoverReads(t)...)
	if err != nil {
		return nil, err
	}
	w.former = formerRules(t, w.Rules)
	w.projected = map[string]bool{}
	w.projectGuests(members.ForeseeGuests(t))
	for p := range forecast.Of(t).All() {
		if s, ok := forecast.Value[effect](p); ok {
			w.project(s)
		}
		w.projectMoves(p)
	}
	w.before = w.Clone()
	return w, nil
}

func (w *world) projectMoves(c forecast.Change) {
	moves, _ := forecast.Value[[]rolling.Relocation](c)
	for _, r := range moves {
		if i := slices.IndexFunc(w.Guests, func(g ha.Guest) bool { return g.SID == r.Guest.SID() }); i >= 0 {
			w.Guests[i].Node = r.To
		}
	}
}

// projectGuests applies what earlier tasks do to guests. One that is destroyed leaves HA and its rules.
func (w *world) projectGuests(earlier members.Guests) {
	w.earlier = earlier
	w.Guests = slices.DeleteFunc(w.Guests, func(g ha.Guest) bool {
		gone := earlier.Gone(guestID(g.SID))
		if gone {
			w.projected[g.SID] = true
			w.dropResource(g.SID)
		}
		return gone
	})
	for _, g := range earlier.Added {
		w.Guests = append(w.Guests, ha.Guest{SID: g.SID(), Node: g.Node, Name: g.Name, Template: g.Template})
	}
	for i, g := range w.Guests {
		w.Guests[i].Running = cmp.Or(earlier.Status[guestID(g.SID)], g.Running)
	}
}

func guestID(sid string) int {
	_, number, _ := strings.Cut(sid, ":")
	id, _ := strconv.Atoi(number) // no guest has the ID 0
	return id
}

// stays refuses a guest that an earlier task destroys, or creates as the other kind.
func (w *world) stays(gate, sid string) *module.Refusal {
	if g, added := w.earlier.Added[guestID(sid)]; added && g.SID() != sid {
		return &module.Refusal{Gate: gate, Saw: "an earlier task creates " + g.String(), Want: sid, Fix: "write " + g.SID() + ", or correct the ID"}
	}
	return w.earlier.Refuse(gate, guestID(sid))
}

// effect is what a change of this family does to the state.
type effect struct {
	object string
	// leaves is the object afterwards: an ha.Rule, ha.Group or ha.Resource, or an edit. It is nil for a wait.
	leaves  any
	removes bool
}

// edit changes single settings of a resource.
type edit struct {
	sid   string
	apply func(*ha.Resource)
}

func (w *world) project(e effect) {
	switch then := e.leaves.(type) {
	case nil:
		return
	case ha.Rule:
		if w.Rules = slices.DeleteFunc(w.Rules, func(r ha.Rule) bool { return r.ID == then.ID }); !e.removes {
			w.Rules = append(w.Rules, then)
		}
	case ha.Group:
		if w.Groups = slices.DeleteFunc(w.Groups, func(g ha.Group) bool { return g.Name == then.Name }); !e.removes {
			w.Groups = append(w.Groups, then)
		}
	case ha.Resource:
		if e.removes {
			w.dropResource(then.SID)
		} else {
			w.putResource(then)
		}
	case edit:
		w.editResource(then.sid, then.apply)
	}
	w.projected[e.object] = true
}

func (w *world) dropResource(sid string) {
	w.Resources = slices.DeleteFunc(w.Resources, func(r ha.Resource) bool { return r.SID == sid })
	w.purge(sid)
}

func (w *world) putResource(r ha.Resource) {
	if w.mode == ha.ByRules {
		r.Group = ""
	}
	w.Resources = append(slices.DeleteFunc(w.Resources, func(old ha.Resource) bool { return old.SID == r.SID }), r)
	status := map[string]string{"started": "running", "stopped": "stopped", "disabled": "stopped"}[r.State]
	if i := slices.IndexFunc(w.Guests, func(g ha.Guest) bool { return g.SID == r.SID }); i >= 0 && status != "" {
		w.Guests[i].Running = status
	}
}

func (w *world) editResource(sid string, edit func(*ha.Resource)) {
	if i := slices.IndexFunc(w.Resources, func(r ha.Resource) bool { return r.SID == sid }); i >= 0 {
		edit(&w.Resources[i])
		w.projected[sid] = true
	}
}

// purge does to the rules what `ha-manager remove` does, and describes it.
func (w *world) purge(sid string) (effects []string) {
	var kept []ha.Rule
	for _, r := range w.Rules {
		rest := lists.Without(r.Resources, sid)
		switch {
		case len(rest) == len(r.Resources):
		case !ha.Purge.In(w.packages[w.actor]):
			effects, rest = append(effects, "rule "+r.ID+" still names it"), r.Resources
		case len(rest) == 0:
			effects = append(effects, "rule "+r.ID+" is removed with it")
			continue
		case len(rest) == 1 && r.Type == ha.ResourceAffinity:
			effects = append(effects, "it leaves rule "+r.ID+", which then has no effect")
		default:
			effects = append(effects, "it leaves rule "+r.ID)
		}
		r.Resources = rest
		kept = append(kept, r)
	}
	w.Rules = kept
	return effects
}
