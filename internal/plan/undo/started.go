package undo

// Started is the event that is written to the journal before the undo of a hook or script runs. It tells a resume that the
// temporary change may have been reverted, even if the process crashed before it could record the undo's result.
type Started struct {
	ID string `json:"id"`
	// Of is the run that has registered the undo, if that is another run.
	Of string `json:"of,omitempty"`
}

// Kind implements event.Body.
func (Started) Kind() string { return "undo_started" }
