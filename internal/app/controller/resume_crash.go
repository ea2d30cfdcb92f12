package controller

import (
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/replay"
)

// After a failure, a person has probably repaired something, so a resume must expect changed hosts. Soon after a crash
// of pxrun itself, nobody has, and the resume continues as if the run had never stopped.

// untouchedAfterCrash is how long after a crash pxrun assumes that nobody has worked on the hosts.
const untouchedAfterCrash = time.Hour

// directlyFollowsCrash reports whether the run has crashed, and nobody is likely to have worked on the hosts since:
// the resume is automatic, or the crash is recent.
func directlyFollowsCrash(events []event.Event, automatic bool, now time.Time) bool {
	crashedAt := crashTime(events)
	return !crashedAt.IsZero() && (automatic || now.Sub(crashedAt) <= untouchedAfterCrash)
}

// crashTime returns when a run last worked, or zero if it has ended in an orderly way. A resume that was killed before it
// began any work, for example at its prompt, does not count.
func crashTime(events []event.Event) (lastWorkAt time.Time) {
	working := true // whether the process that wrote the event has begun its work
	for _, e := range events {
		switch body := e.Body.(type) {
		case event.RunStarted:
			working = body.Command != "resume"
		case event.RunDone:
			working = false
			lastWorkAt = time.Time{}
		case event.ChangeStarted, event.NodeStarted, event.Paused, replay.Batch: // a Batch logs the calls of a script
			working = true
		case event.StepStarted:
			working = working || !body.Planning
		}
		if working {
			lastWorkAt = e.Time
		}
	}
	return lastWorkAt
}
