package claim

import "slices"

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
func FindDuplicates(planned []Natural, removed func(id string) bool) (twins []Duplicate) {
	will, had, listed := map[string][]Key{}, map[string][]Key{}, map[string]bool{}
	for _, n := range planned {
		will[n.ID] = n.Keys
	}
	first := map[Key]Thing{}
	enter := func(thing Thing, key Key) {
		keys, changed := will[thing.ID]
		if _, taken := first[key]; !taken && !removed(thing.ID) && (!changed || slices.Contains(keys, key)) {
			first[key] = thing
		}
	}
	for i, n := range planned {
		if !listed[n.kind] {
			listed[n.kind] = true
			for _, thing := range n.existing() {
				had[thing.ID] = thing.Keys
				for _, key := range thing.Keys {
					enter(thing, key)
				}
			}
		}
		own := len(twins)
		for _, key := range n.Keys {
			enter(n.Thing, key)
			original, taken := first[key]
			if !taken || original.ID == n.ID || slices.Contains(had[n.ID], key) {
				continue
			}
			at := own + slices.IndexFunc(twins[own:], func(t Duplicate) bool { return t.Original.ID == original.ID })
			if at < own {
				at, twins = len(twins), append(twins, Duplicate{At: i, Original: original})
			}
			twins[at].Shared = slices.Compact(append(twins[at].Shared, key.What))
		}
	}
	return twins
}
