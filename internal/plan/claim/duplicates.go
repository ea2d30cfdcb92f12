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

// KeyedObject is an object that a task creates or changes, with the natural keys that it will have afterwards.
type KeyedObject struct {
	Thing
	kind     string
	existing func() []Thing
}

// Keys declares the natural keys that an object will have. existing lists the present objects of the same kind. It is
// called once for each kind, when the plan is complete, and must not contact hosts.
func (o Object) Keys(kind string, keys []Key, existing func() []Thing) {
	if o.sheet != nil {
		o.sheet.KeyedObjects = append(o.sheet.KeyedObjects, KeyedObject{Thing{o.ID, o.Name, keys}, kind, existing})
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
func FindDuplicates(planned []KeyedObject, removed func(id string) bool) (duplicates []Duplicate) {
	index := keyIndex{removed: removed, planned: map[string][]Key{}, present: map[string][]Key{}, firstOwner: map[Key]Thing{}}
	for _, object := range planned {
		index.planned[object.ID] = object.Keys
	}
	listedKinds := map[string]bool{}
	for i, object := range planned {
		if !listedKinds[object.kind] { // existing objects are added first, so that they count as the originals
			listedKinds[object.kind] = true
			index.addExisting(object.existing())
		}
		duplicates = append(duplicates, index.addPlanned(object.Thing, i)...)
	}
	return duplicates
}

// keyIndex records which object has each key first.
type keyIndex struct {
	removed          func(id string) bool
	present, planned map[string][]Key // the keys before and after the run, by the object's ID
	firstOwner       map[Key]Thing
}

func (x keyIndex) addExisting(things []Thing) {
	for _, thing := range things {
		x.present[thing.ID] = thing.Keys
		for _, key := range thing.Keys {
			x.noteOwner(thing, key)
		}
	}
}

// addPlanned adds the object at a position of the plan. It returns one Duplicate for each earlier owner of its keys.
func (x keyIndex) addPlanned(object Thing, position int) (found []Duplicate) {
	for _, key := range object.Keys {
		x.noteOwner(object, key)
		original, taken := x.firstOwner[key]
		if !taken || original.ID == object.ID {
			continue
		}
		if slices.Contains(x.present[object.ID], key) { // the object had the key before this plan
			continue
		}
		i := slices.IndexFunc(found, func(d Duplicate) bool { return d.Original.ID == original.ID })
		if i < 0 {
			i = len(found)
			found = append(found, Duplicate{At: position, Original: original})
		}
		found[i].Shared = slices.Compact(append(found[i].Shared, key.What))
	}
	return found
}

// noteOwner gives a free key to an object that will still have it after the run.
func (x keyIndex) noteOwner(thing Thing, key Key) {
	keys, changed := x.planned[thing.ID]
	keepsKey := !changed || slices.Contains(keys, key)
	if _, taken := x.firstOwner[key]; !taken && !x.removed(thing.ID) && keepsKey {
		x.firstOwner[key] = thing
	}
}
