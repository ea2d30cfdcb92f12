package provision

import (
	"maps"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// earlier is an index of what the earlier tasks of a plan do. The forecast grows from task to task, so each task adds only
// what is new.
type earlier struct {
	// held is its lock. Nodes are asked under it, and simulated time stands still for whoever waits for a mutex.
	held chan struct{}
	// claims are the tasks that declare guests, by ID.
	claims map[int]string
	// blueprints are the guests that they create or change, as they will be.
	blueprints map[int]blueprint
	// reserved are the bytes that their volumes take.
	reserved map[reservation]int64
	taken    map[string]int64 // their sums, by place
	// restores are the most bytes that restored volumes take, by nodeHost.place.
	restores map[string]int64
	lists    survey
	foreseen
}

type foreseen struct {
	seen int
	last string // the ID of the last change seen

	actions  map[string]module.Action // by change ID
	guests   map[int]guest.Guest      // that are created
	restored map[int]blueprint        // by a recovery, as that leaves them
	placed   map[string]int64         // their memory and that of those that are started, by node
	storages map[string]forecast.Fields
	mappings map[string][]string
	joins    int
	nextID   *string // the datacenter's option, if one of them changes it
}

// takesMemory is the effect of starting a guest that exists.
type takesMemory struct {
	node  string
	bytes int64
}

// system are the effects that may provide a folder or a device.
const system = forecast.Devices | forecast.Installs | forecast.Storages | forecast.Mounts

// earlierOf returns the index for a task. It is locked until done is called.
func earlierOf(t module.Target) (e *earlier, done func()) {
	fresh := func() (*earlier, error) {
		return &earlier{
			held: make(chan struct{}, 1), claims: map[int]string{}, blueprints: map[int]blueprint{}, reserved: map[reservation]int64{},
			restores: map[string]int64{},
			taken:    map[string]int64{},
		}, nil
	}
	if t.Performing() || t.Cluster() == nil {
		e, _ = fresh()
	} else {
		e, _ = module.Remember(t, "earlier guests "+t.Cluster().Name, module.AcrossSettings, fresh)
	}
	e.held <- struct{}{}
	all := forecast.Of(t)
	if last, _ := all.From(max(e.seen-1, 0)).First(); e.seen == 0 || last.ID != e.last {
		e.foreseen = foreseen{
			actions: map[string]module.Action{}, guests: map[int]guest.Guest{}, placed: map[string]int64{},
			storages: map[string]forecast.Fields{}, mappings: map[string][]string{}, restored: map[int]blueprint{},
		}
	}
	for c := range all.From(e.seen).All() {
		e.add(c)
	}
	return e, func() { <-e.held }
}

func (f *foreseen) add(c forecast.Change) {
	f.seen++
	f.last, f.actions[c.ID] = c.ID, c.Action
	if m, starts := forecast.Value[takesMemory](c); starts {
		f.placed[m.node] += m.bytes
	}
	if m, ok := forecast.Value[forecast.Mapping](c); ok {
		f.mappings[m.Name] = m.Nodes
	}
	if b, ok := forecast.Value[blueprint](c); ok {
		f.restored[b.ID] = b
	}
	options, _ := forecast.Value[[]pve.DatacenterDiff](c)
	for _, d := range options {
		if d.Option == "next-id" {
			f.nextID = &d.Want
		}
	}
	s, isStorage := forecast.Value[forecast.Storage](c)
	switch g, isGuest := forecast.Value[guest.Guest](c); {
	case isGuest:
		f.guests[g.ID] = g
		if !g.Template {
			f.placed[g.Node] += g.Memory
		}
	case c.Does(forecast.Joins):
		f.joins++
	case isStorage && c.Action != module.Delete:
		options := forecast.Fields{}
		maps.Copy(options, f.storages[s.ID])
		maps.Copy(options, s.Options)
		f.storages[s.ID] = options
	}
}

// makes reports whether an earlier task creates or changes the object of a change ID.
func (f *foreseen) makes(id string) bool { return f.actions[id] != "" && !f.removes(id) }

func (f *foreseen) removes(id string) bool { return f.actions[id] == module.Delete }
