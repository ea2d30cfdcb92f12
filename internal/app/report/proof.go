package report

import (
	"fmt"

	"github.com/pxrun/pxrun/engine/event"
)

// rawChanges counts the user's own commands and scripts in a run.
type rawChanges int

func (n *rawChanges) add(started event.ChangeStarted) {
	if started.Raw {
		*n++
	}
}

// discount leaves out a command that turned out not to be a change.
func (n *rawChanges) discount(done event.ChangeDone) {
	if done.Unchanged {
		*n--
	}
}

// proof ends the sentence that counts the changes of a successful run.
func (n rawChanges) proof(changes int) string {
	switch {
	case n == 0:
		return ", checked"
	case int(n) >= changes:
		return ", not verified (your own commands)"
	}
	return fmt.Sprintf(", %d of them not verified (your own commands)", n)
}
