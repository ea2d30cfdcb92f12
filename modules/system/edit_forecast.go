package system

import (
	"path"
	"slices"
	"sync"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// afterPlanned is the file as the earlier tasks of the plan will leave it, and their edits of it.
func (f textFile) afterPlanned(t module.Target) (textFile, []*edit) {
	var earlier []*edit
	for c := range forecast.Touching(t, f.path) {
		e, _ := forecast.Value[*edit](c)
		if e != nil && c.Path().Place() == f.path && isSeenBy(c, t.Host().Name) {
			earlier = append(earlier, e)
		}
	}
	if len(earlier) == 0 {
		return f, nil
	}
	key := "edits of " + t.Host().Name + ":" + f.path
	r, _ := module.Remember(t, key, module.AcrossSettings, func() (*replay, error) { return &replay{}, nil }) // it cannot fail
	return r.apply(f, earlier), earlier
}

// replay remembers the result of a file's planned edits, so that each further task makes only the new ones.
type replay struct {
	mu            sync.Mutex
	edits         []*edit
	before, after textFile
}

func (r *replay) apply(f textFile, edits []*edit) textFile {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.before != f || len(edits) < len(r.edits) || !slices.Equal(edits[:len(r.edits)], r.edits) {
		r.edits, r.before, r.after = nil, f, f
	}
	for _, e := range edits[len(r.edits):] {
		if text, err := e.change(r.after.text); err == nil { // else that task fails, and this one does not run
			r.after.text, r.after.exists = text, text != "" || !e.own
		}
	}
	r.edits = edits
	return r.after
}

// undoesOne reports whether one of the earlier edits would change a text again. For a long text it tries only the newest.
func undoesOne(earlier []*edit, text string) bool {
	const leastEdits, mostBytes = 4, 64 << 10
	tried := min(len(earlier), max(leastEdits, mostBytes/(len(text)+1)))
	return slices.ContainsFunc(earlier[len(earlier)-tried:], func(other *edit) bool {
		again, err := other.change(text)
		return err != nil || again != text
	})
}

// behind is the file that an edit of a path will reach. That is another than now if an earlier task removes or replaces
// a link at the path. doubt is the reason for a forecast if the path becomes a link, whose target was not read.
func (f textFile) behind(t module.Target, name string) (_ textFile, doubt string) {
	for c := range forecast.Touching(t, name) {
		p := c.Path()
		left, known := forecast.Value[outcome](c)
		switch {
		case !known || !isSeenBy(c, t.Host().Name):
		case left.kind == "link" && isBelow(name+"/", p.File):
			doubt = "an earlier task changes the link " + p.File
		case p.File == path.Clean(name) && p.Place() != f.path:
			f, doubt = textFile{path: p.Place(), unmounted: f.unmounted, shared: f.shared}, ""
		}
	}
	return f, doubt
}
