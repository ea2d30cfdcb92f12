package report

import (
	"fmt"

	"github.com/pxrun/pxrun/engine/event"
)

// rawChanges counts the user's own commands and scripts in a run.
type rawChanges struct {
	count int
	ids   map[string]bool
}

func (n *rawChanges) add(started event.ChangeStarted) {
	if !started.Raw {
		return
	}
	if n.count++; n.ids == nil {
		n.ids = map[string]bool{}
	}
	n.ids[started.Change.ID] = true
}

// discount leaves out a command that turned out not to be a change.
func (n *rawChanges) discount(done event.ChangeDone) {
	if done.Unchanged && n.ids[done.ID] {
		n.count--
	}
}

// proof ends the sentence that counts the changes of a successful run.
func (n rawChanges) proof(changes int) string {
	switch {
	case n.count == 0:
		return ", checked"
	case n.count >= changes:
		return ", not verified (your own commands)"
	}
	return fmt.Sprintf(", %d of them not verified (your own commands)", n.count)
}
