package journal

// StderrLog is the file in a run's folder that has the standard error of its detached processes.
const StderrLog = "stderr.log"

const cancelFile = "cancel.json"

// Cancellation asks a detached run to stop. It is a file, not a signal: it names its author, and cannot hit another process.
type Cancellation struct {
	By string `json:"by"`
	// Now stops without finishing or reverting anything.
	Now bool `json:"now,omitempty"`
	// HandOver stops without ending the run, so that another process goes on with it.
	HandOver bool `json:"hand_over,omitempty"`
}

// Cancel leaves a cancellation for the run's process. It never weakens an earlier one.
func (s *Store) Cancel(id string, c Cancellation) error {
	if earlier, ok := readCancellation(s.folder(id)); ok && !earlier.HandOver && (earlier.Now || !c.Now) {
		return nil
	}
	return writeJSON(s.folder(id), cancelFile, c)
}

// Cancellation is the request to stop that the run's latest process has got, if there is one.
func (s *Store) Cancellation(id string) (Cancellation, bool) { return readCancellation(s.folder(id)) }

// MarkDetached records that this process heeds cancellations.
func (r *Run) MarkDetached() error {
	return r.Update(func(m *Meta) { m.Detached = true })
}

// Cancellation is the request to stop, if there is one.
func (r *Run) Cancellation() (Cancellation, bool) { return readCancellation(r.Dir()) }

func readCancellation(dir string) (c Cancellation, ok bool) {
	ok = readJSON(dir, cancelFile, &c) == nil
	return c, ok
}
