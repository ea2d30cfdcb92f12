package controller

import (
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/replay"
)

// After a failure, a person has probably repaired something, so a resume must expect changed hosts. Soon after a crash
// of pxrun itself, nobody has, and the resume continues as if the run had never stopped. Such a resume is a replay.

// replayWithin is how long after a crash pxrun assumes that nobody has worked on the hosts.
const replayWithin = time.Hour

// directlyFollowsCrash reports whether a resume follows a crash, either automatically or within replayWithin; see
// engine.Config.Replay. An earlier resume that was killed before it began any work, for example at its prompt, is
// ignored.
func directlyFollowsCrash(events []event.Event, automatic bool, now time.Time) bool {
	var crashedAt time.Time // zero if the run has ended
	working := true
	for _, e := range events {
		switch body := e.Body.(type) {
		case event.RunStarted:
			working = body.Command != "resume"
		case event.RunDone:
			working = false
			crashedAt = time.Time{}
		case event.ChangeStarted, replay.Batch:
			working = true
		case event.StepStarted, event.NodeStarted, event.Paused:
			working = working || beginsWork(body)
		}
		if working {
			crashedAt = e.Time
		}
	}
	return !crashedAt.IsZero() && (automatic || now.Sub(crashedAt) <= replayWithin)
}
