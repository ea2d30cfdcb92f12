package controller

import (
	"time"

	"github.com/pxrun/pxrun/internal/app/journal"
)

// The HCL function timestamp() has one value for a whole run. Otherwise a task that uses it would differ between the
// plan, the run and a resume.

// extraTimestamp is the key of a run's value of timestamp() in the journal's Extra.
const extraTimestamp = "timestamp"

// timestampOf is the value of timestamp() for a request. A resume and a saved plan bring their own value.
func (c *Controller) timestampOf(r Request) time.Time {
	switch {
	case !r.timestamp.IsZero():
		return r.timestamp
	case c.LoadCache != nil:
		return c.LoadCache.Time
	case c.Now != nil:
		return c.Now()
	}
	return time.Time{}
}

func (r Request) recordTimestamp(m *journal.Meta) {
	if !r.timestamp.IsZero() {
		setExtra(m, extraTimestamp, r.timestamp.UTC().Format(time.RFC3339))
	}
}

// recordedTimestamp falls back on the start of the run, because older versions did not record the value.
func recordedTimestamp(m journal.Meta) time.Time {
	if recorded, err := time.Parse(time.RFC3339, m.Extra[extraTimestamp]); err == nil {
		return recorded
	}
	return m.Created
}
