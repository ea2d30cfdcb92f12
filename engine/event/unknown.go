package event

import (
	"maps"

	"github.com/pxrun/pxrun/engine/module"
)

// A change that was running at a kill has an unknown outcome (History.Unknown). A resume can check most changes on the host, but
// not a command. The command therefore stays unknown if a resume stops before it, so that the next resume warns again.

// leavesCommandUnknown reports whether pxrun has only stopped following a command, as after a lost connection. That counts as a kill.
func (f *Folding) leavesCommandUnknown(e Event) bool {
	done, _ := e.Body.(ChangeDone)
	return done.GoesOn && f.open[changeKey{e.Step, e.Host, done.ID}].Receipt != nil
}

// forgetCheckableChanges is called when a resume begins.
func (f *Folding) forgetCheckableChanges() {
	maps.DeleteFunc(f.open, func(_ changeKey, u Unfinished) bool { return !isCommand(u.Change) && u.Receipt == nil })
}

// closeSettledCommands forgets the unknown commands whose task or run has succeeded without running them again.
func (f *Folding) closeSettledCommands(e Event) {
	switch b := e.Body.(type) {
	case HostDone:
		if !f.planning && (b.Status == OK || b.Status == Changed) {
			maps.DeleteFunc(f.open, func(key changeKey, _ Unfinished) bool { return key.step == e.Step && f.subjects[key] == e.Host })
		}
	case RunDone:
		if b.Status == OK || b.Status == Changed {
			clear(f.open)
		}
	}
}

func isCommand(c module.Change) bool { return c.Imperative && c.Action != module.Reboot && !c.Asks }
