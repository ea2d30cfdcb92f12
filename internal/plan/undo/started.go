package undo

// Started is the event that is on disk before the undo of a hook or script runs. From then on, a resume cannot rely on the
// temporary change, whether or not the journal has the undo's result.
type Started struct {
	ID string `json:"id"`
	// Of is the run that has registered the undo, if that is another run.
	Of string `json:"of,omitempty"`
}

// Kind implements event.Body.
func (Started) Kind() string { return "undo_started" }
