package provision

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// earlier is an index of what the earlier tasks of a plan do. Target.Planned grows from task to task, so each task adds only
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
	lists    survey
	foreseen
}

type foreseen struct {
	seen int
	last string // the ID of the last change seen

	actions  map[string]module.Action // by change ID
	guests   map[int]guest.Guest      // that are created
	placed   map[string]int64         // their memory, by node
	storages map[string]config.Section
	joins    int
	// opaque is a module whose changes could provide anything, networking one that could provide a bridge, system
	// one that could provide a folder or device.
	opaque, networking, system string
}

var opaqueModules = []string{"command", "script", "lua", "file", "template", "api_object"}

var systemModules = []string{"mount", "local_disk", "multipath", "package", "kernel", "service", "line", "reboot"}

// earlierOf returns the index for a task. It is locked until done is called.
func earlierOf(t module.Target) (e *earlier, done func()) {
	fresh := func() (*earlier, error) {
		return &earlier{
			held: make(chan struct{}, 1), claims: map[int]string{}, blueprints: map[int]blueprint{}, reserved: map[reservation]int64{},
		}, nil
	}
	if module.Performing(t) || t.Cluster() == nil {
		e, _ = fresh()
	} else {
		e, _ = module.Remember(t, "earlier guests "+t.Cluster().Name, module.AcrossSettings, fresh)
	}
	e.held <- struct{}{}
	planned := t.Planned()
	if e.seen == 0 || e.seen > len(planned) || planned[e.seen-1].ID != e.last {
		e.foreseen = foreseen{
			actions: map[string]module.Action{}, guests: map[int]guest.Guest{}, placed: map[string]int64{},
			storages: map[string]config.Section{},
		}
	}
	for ; e.seen < len(planned); e.seen++ {
		e.add(&planned[e.seen])
	}
	return e, func() { <-e.held }
}

func (f *foreseen) add(p *module.Planned) {
	f.last, f.actions[p.ID] = p.ID, p.Action
	name := members.StorageOf(&p.Change)
	switch g, isGuest := p.Intent.(guest.Guest); {
	case isGuest:
		f.guests[g.ID] = g
		if !g.Template {
			f.placed[g.Node] += g.Memory
		}
	case p.Module == "cluster_create" || p.Module == "node_join":
		f.joins++
	case name != "" && p.Action != module.Delete:
		f.storages[name], f.system = plannedStorage(name, p.After), p.Module
	case slices.Contains(opaqueModules, p.Module):
		f.opaque = p.Module
	case strings.HasPrefix(p.Module, "sdn") || strings.HasPrefix(p.Module, "network"):
		f.networking = p.Module
	case slices.Contains(systemModules, p.Module):
		f.system = p.Module
	}
}

// plannedStorage is a storage as far as its change shows it.
func plannedStorage(name string, after any) config.Section {
	s := config.Section{ID: name, Values: map[string]string{}}
	shown, _ := after.(map[string]any)
	for option, value := range shown {
		s.Values[option] = fmt.Sprint(value)
	}
	s.Type = s.Values["type"]
	return s
}

// makes reports whether an earlier task creates or changes the object of a change ID.
func (f *foreseen) makes(id string) bool { return f.actions[id] != "" && !f.removes(id) }

func (f *foreseen) removes(id string) bool { return f.actions[id] == module.Delete }
