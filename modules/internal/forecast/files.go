package forecast

import (
	"cmp"
	"iter"
	"path"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine/module"
)

// MayBeShared reports whether other hosts may see the same file at a path.
func MayBeShared(file string) bool { return below(file+"/", "/etc/pve") || below(file, "/mnt") }

// Place is the file of a change with the links resolved, as far as they are known.
func (p Path) Place() string { return cmp.Or(p.Real, p.File) }

// fileIndex finds the changes of files for one host, at a cost that does not grow with the number of other files.
type fileIndex struct {
	mu     sync.Mutex
	seen   []module.Planned
	lastID string
	files  []Change
	// at and under are positions in files: of the changes of a path, and of those below it.
	at, under map[string][]int
	others    []module.Planned
}

// fileIndexOf returns the index for a task's host. It is locked.
func fileIndexOf(t module.Target, all Earlier) *fileIndex {
	x, host := &fileIndex{}, t.Host().Name
	if len(all.planned) > 0 {
		x, _ = module.Remember(t, "forecast of files on "+host, module.AcrossSettings, func() (*fileIndex, error) { return x, nil }) // it cannot fail
	}
	x.mu.Lock()
	n := len(x.seen)
	if !continues(all.planned, x.seen, x.lastID) {
		n, x.files, x.others = 0, nil, nil
		x.at, x.under = map[string][]int{}, map[string][]int{}
	}
	for c := range all.From(n).All() {
		x.add(c, host)
	}
	x.seen = all.planned
	return x
}

func (x *fileIndex) add(c Change, host string) {
	p := c.Path()
	x.lastID = c.ID
	if !p.Exact || c.Does(Opaque|Installs) {
		x.others = append(x.others, *c.planned)
	}
	if p.File == "" || (c.Host != host && !MayBeShared(p.Place())) {
		return
	}
	for _, name := range slices.Compact([]string{p.File, p.Place()}) {
		x.at[name] = append(x.at[name], len(x.files))
		for dir := range above(name) {
			x.under[dir] = append(x.under[dir], len(x.files))
		}
	}
	x.files = append(x.files, c)
}

// above yields the directories above a path, without the root.
func above(file string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for dir := path.Dir(file); len(dir) > 1 && yield(dir); {
			dir = path.Dir(dir)
		}
	}
}

// Touching yields the earlier changes at, above or below some clean paths, in their order. They are those of the task's
// host, and those of other hosts whose file may be shared.
func Touching(t module.Target, files ...string) iter.Seq[Change] {
	x := fileIndexOf(t, Of(t))
	defer x.mu.Unlock()
	var found []int
	for _, file := range slices.Compact(slices.Clone(files)) {
		found = append(append(found, x.at[file]...), x.under[file]...)
		for dir := range above(file) {
			found = append(found, x.at[dir]...)
		}
	}
	slices.Sort(found)
	found, changes := slices.Compact(found), x.files
	return func(yield func(Change) bool) {
		for _, i := range found {
			if !yield(changes[i]) {
				return
			}
		}
	}
}

// BesidesFiles is Of without the changes whose Path is Exact. Touching finds those.
func BesidesFiles(t module.Target) Earlier {
	e := Of(t)
	x := fileIndexOf(t, e)
	defer x.mu.Unlock()
	e.planned = slices.Clip(x.others)
	return e
}
