package claim

import "slices"

// This file finds objects that a plan would duplicate by mistake. For example, a user changes the ID of a VM in the
// site, and the plan creates a second VM with the same MAC address. Modules declare such values with Object.Keys while
// they plan, and the engine then calls FindDuplicates.

// Key is a natural key: something beside its ID that only one object should have, such as a MAC address.
type Key struct{ What, Value string }

// Thing is an object with its natural keys.
type Thing struct {
	ID, Name string
	Keys     []Key
}

// Natural is an object that a task creates or changes, with the natural keys that it will have afterwards.
type Natural struct {
	Thing
	kind     string
	existing func() []Thing
}

// Keys declares the natural keys that an object will have. existing lists the present objects of the same kind. It is
// called once for each kind, when the plan is complete, and must not contact hosts.
func (o Object) Keys(kind string, keys []Key, existing func() []Thing) {
	if o.sheet != nil {
		o.sheet.Naturals = append(o.sheet.Naturals, Natural{Thing{o.ID, o.Name, keys}, kind, existing})
	}
}

// Duplicate reports that the planned object at index At would share the keys in Shared with the object Original.
type Duplicate struct {
	At       int
	Original Thing
	Shared   []string
}

// FindDuplicates finds the planned objects that would share a key with an existing object or an earlier planned one.
// It ignores an original that the plan removes or that gives up the key, and a key that the planned object already
// has.
func FindDuplicates(planned []Natural, removed func(id string) bool) (duplicates []Duplicate) {
	plannedKeys, presentKeys := map[string][]Key{}, map[string][]Key{} // by the object's ID
	listedKinds := map[string]bool{}
	for _, object := range planned {
		plannedKeys[object.ID] = object.Keys
	}
	firstOwner := map[Key]Thing{}
	noteOwner := func(thing Thing, key Key) {
		keys, changed := plannedKeys[thing.ID]
		keepsKey := !changed || slices.Contains(keys, key)
		if _, taken := firstOwner[key]; !taken && !removed(thing.ID) && keepsKey {
			firstOwner[key] = thing
		}
	}
	for i, object := range planned {
		if !listedKinds[object.kind] {
			listedKinds[object.kind] = true
			for _, thing := range object.existing() {
				presentKeys[thing.ID] = thing.Keys
				for _, key := range thing.Keys {
					noteOwner(thing, key)
				}
			}
		}
		var found []Duplicate // one for each original
		for _, key := range object.Keys {
			noteOwner(object.Thing, key)
			original, taken := firstOwner[key]
			if !taken || original.ID == object.ID || slices.Contains(presentKeys[object.ID], key) {
				continue
			}
			at := slices.IndexFunc(found, func(d Duplicate) bool { return d.Original.ID == original.ID })
			if at < 0 {
				at = len(found)
				found = append(found, Duplicate{At: i, Original: original})
			}
			found[at].Shared = slices.Compact(append(found[at].Shared, key.What))
		}
		duplicates = append(duplicates, found...)
	}
	return duplicates
}
