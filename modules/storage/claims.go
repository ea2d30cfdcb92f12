package storage

import (
	"cmp"
	"maps"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/plan/claim"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

func storageObject(t module.Target, id string) claim.Object {
	o := module.Claim(t, "/storage/"+id, "storage "+id)
	o.Same = reconcile.Alike
	return o
}

// claim also names what the storage lies on, on each node that may use it.
func (w *world) claim(t module.Target, a storageArgs) {
	o := storageObject(t, a.ID)
	if !o.Ensure(a.Ensure) {
		return
	}
	o.Set("type", a.Type)
	o.SetAll(a.wanted(), a.Remove...)
	have, _ := w.Storage(a.ID)
	then := a.wanted()
	then["nodes"] = cmp.Or(then["nodes"], have.Values["nodes"])
	o.Keys("storage", w.places(then), func() (all []claim.Thing) {
		for _, s := range w.Storages {
			other := storageObject(t, s.ID)
			all = append(all, claim.Thing{ID: other.ID, Name: other.Name, Keys: w.places(s.Values)})
		}
		return all
	})
}

// places are the natural keys of a storage. A share is identified by its server, not by where it is mounted.
func (w *world) places(values map[string]string) (keys []claim.Key) {
	what, where := "export", ""
	for _, option := range []string{
		"server", "export", "share", "subdir", "datastore", "namespace", "portal", "target", "vgname", "thinpool",
		"monhost", "pool", "fs-name",
	} {
		if value := strings.TrimRight(values[option], "/"); value != "" {
			where += option + "=" + value + " "
		}
	}
	if values["server"] == "" {
		what, where = "location", cmp.Or(where, strings.TrimRight(values["path"], "/"))
	}
	for _, node := range storage.NodesOf(config.Section{Values: values}, w.Nodes) {
		if where != "" {
			keys = append(keys, claim.Key{What: what, Value: node + " " + where})
		}
	}
	return keys
}

var (
	leadingZero = lazy.Compile(`\b0(\d)`)
	jobKey      = reconcile.KeyOf("schedule and guests", "schedule", "vmid", "pool", "all", "exclude", "node")
)

// jobKeys takes 01:00 for 1:00, and all = 0 for no selection.
func jobKeys(job object.Values) []claim.Key {
	job = maps.Clone(job)
	job["schedule"], job["all"] = leadingZero.ReplaceAllString(job["schedule"], "$1"), strings.TrimPrefix(job["all"], "0")
	return jobKey(job)
}
