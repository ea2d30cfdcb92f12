package words

import (
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/modules"
	"github.com/stretchr/testify/assert"
)

// A row that leads nowhere would be skipped in silence, as after a renaming.
func TestEveryRowLeadsToSomethingThatExists(t *testing.T) {
	places := map[string]*Place{}
	var enter func(p *Place)
	enter = func(p *Place) {
		places[p.name] = p
		for _, f := range p.body.Blocks() {
			enter(p.Block(f.Name))
		}
	}
	for _, m := range modules.All() {
		enter(In(m.Spec().Name, m.Args()))
	}
	leads := map[string]bool{}
	for name, all := range rows() {
		if !slices.Contains([]string{"*", "task", "schedule"}, name) {
			assert.Contains(t, places, name)
		}
		for _, r := range all {
			for _, word := range r.theirs {
				_, err := path.Match(word, "")
				assert.NoError(t, err, word)
			}
			found := r.sentence != "" || name == "task" && places[r.ours] != nil
			for _, p := range places {
				if name == "*" || name == p.name {
					_, ok := p.resolve(r.ours, "", false)
					found = found || ok
				}
			}
			text := strings.Join(r.theirs, " ") + " -> " + r.ours
			leads[text] = leads[text] || found
		}
	}
	for text, found := range leads {
		assert.True(t, found, text)
	}
}
