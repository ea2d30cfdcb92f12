package journal

import (
	"time"

	"github.com/pxrun/pxrun/engine/event"
)

type waitKey struct{ step, host, condition string }

// openWaits has the last recorded reading of each wait in progress.
type openWaits map[waitKey]event.Waiting

// admit reports whether an event belongs in the journal. Of a wait, followers need the start, the end and new readings. Those get rarer
// as the wait gets older, down to one a minute.
func (w openWaits) admit(e event.Event) bool {
	switch b := e.Body.(type) {
	case event.Output, event.Dropped, event.CommandRan:
		return false
	case event.Waiting:
		key := waitKey{e.Step, e.Host, b.For}
		if last, open := w[key]; open && (b.Saw == last.Saw || b.Duration-last.Duration < min(b.Duration/10, time.Minute)) {
			return false
		}
		w[key] = b
	case event.Waited:
		key := waitKey{e.Step, e.Host, b.For}
		_, open := w[key]
		delete(w, key)
		return open
	}
	return true
}
