package ha

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// lookAhead reads the world as the earlier tasks of the plan will leave it.
func lookAhead(ctx context.Context, t module.Target) (*world, error) {
	w, err := look(ctx, t)
	if err != nil {
		return nil, err
	}
	w.projected = map[string]bool{}
	w.projectGuests(members.ForeseeGuests(t))
	for _, p := range t.Planned() {
		if p.Module == "ha_resource" || p.Module == "ha_group" || p.Module == "ha_rule" {
			w.project(p.Change)
		}
		moves, _ := p.Intent.([]rolling.Relocation)
		for _, r := range moves {
			if i := slices.IndexFunc(w.Guests, func(g ha.Guest) bool { return g.SID == r.Guest.SID() }); i >= 0 {
				w.Guests[i].Node = r.To
			}
		}
	}
	w.before = w.Clone()
	return w, nil
}

// projectGuests applies what earlier tasks do to guests. One that is destroyed leaves HA and its rules.
func (w *world) projectGuests(earlier members.Guests) {
	w.earlier = earlier
	w.Guests = slices.DeleteFunc(w.Guests, func(g ha.Guest) bool {
		gone := earlier.Gone(guestID(g.SID))
		if gone {
			w.projected[g.SID] = true
			w.projectResource(g.SID, nil)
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

// project applies a planned change of this family to the state. It is the inverse of shownResource, shownGroup and shownRule.
func (w *world) project(c module.Change) {
	object, member, _ := strings.Cut(strings.TrimPrefix(c.ID, "ha/"), "/")
	kind, name, _ := strings.Cut(object, ":")
	after, _ := c.After.(map[string]any)
	if after == nil && c.Action != module.Delete {
		return // a wait
	}
	w.projected[object] = true
	switch {
	case kind == "rule":
		if have, there := w.groupRule(name); there && c.Action != module.Create {
			name = have.ID
		}
		w.projectRule(name, after)
	case kind == "group" && member != "":
		w.editResource(member, func(r *ha.Resource) { r.Group = field[string](after, "group") })
	case kind == "group":
		w.projectGroup(name, after)
	case kind == "failback":
		w.editResource(name, func(r *ha.Resource) { r.Failback = field[bool](after, "failback") })
	default:
		w.projectResource(object, after)
	}
}

func (w *world) projectRule(id string, after map[string]any) {
	w.Rules = slices.DeleteFunc(w.Rules, func(r ha.Rule) bool { return r.ID == id })
	if after != nil {
		w.Rules = append(w.Rules, ha.Rule{
			ID: id, Type: field[string](after, "type"), Resources: field[[]string](after, "resources"), Nodes: ha.ParseNodes(field[string](after, "nodes")),
			Strict: field[bool](after, "strict"), Affinity: field[string](after, "affinity"), Disabled: field[bool](after, "disabled"), Comment: field[string](after, "comment"),
		})
	}
}

func (w *world) projectGroup(name string, after map[string]any) {
	w.Groups = slices.DeleteFunc(w.Groups, func(g ha.Group) bool { return g.Name == name })
	if after != nil {
		w.Groups = append(w.Groups, ha.Group{
			Name: name, Nodes: ha.ParseNodes(field[string](after, "nodes")), Restricted: field[bool](after, "restricted"),
			NoFailback: !field[bool](after, "failback"), Comment: field[string](after, "comment"),
		})
	}
}

func (w *world) projectResource(sid string, after map[string]any) {
	w.Resources = slices.DeleteFunc(w.Resources, func(r ha.Resource) bool { return r.SID == sid })
	if after == nil {
		w.purge(sid)
		return
	}
	r := ha.Resource{
		SID: sid, State: field[string](after, "state"), MaxRestart: field[int](after, "max_restart"), MaxRelocate: field[int](after, "max_relocate"),
		Failback: field[bool](after, "failback"), Comment: field[string](after, "comment"),
	}
	if w.mode != ha.ByRules {
		r.Group = field[string](after, "group")
	}
	w.Resources = append(w.Resources, r)
	status := map[string]string{"started": "running", "stopped": "stopped", "disabled": "stopped"}[r.State]
	if i := slices.IndexFunc(w.Guests, func(g ha.Guest) bool { return g.SID == sid }); i >= 0 && status != "" {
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
		rest := slices.DeleteFunc(slices.Clone(r.Resources), func(other string) bool { return other == sid })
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

// field is a value that a change shows, or the zero value if it is left out.
func field[T any](shown map[string]any, key string) T {
	value, _ := shown[key].(T)
	return value
}
