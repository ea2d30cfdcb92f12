package claim

import "slices"

// Key is a natural key: something beside its ID that only one object should have, such as a MAC address.
type Key struct{ What, Value string }

// Thing is an object with its natural keys.
type Thing struct {
	ID, Name string
	Keys     []Key
}

// Natural is an object that a task creates or changes, as it will be.
type Natural struct {
	Thing
	kind     string
	existing func() []Thing
}

// Keys says which natural keys an object will have. existing lists the objects of its kind as they are. It is called once
// for the kind, when the plan is complete, and must make no calls.
func (o Object) Keys(kind string, keys []Key, existing func() []Thing) {
	if o.sheet != nil {
		o.sheet.Naturals = append(o.sheet.Naturals, Natural{Thing{o.ID, o.Name, keys}, kind, existing})
	}
}

// Duplicate says that the Natural at an index gets keys which another object has.
type Duplicate struct {
	At       int
	Original Thing
	Shared   []string
}

// FindDuplicates finds the objects that get a key of an existing object, or of one before them. It does not count an original
// that the plan removes or that gives up the key, nor a key that an object has had before.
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
