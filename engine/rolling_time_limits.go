package engine

import (
	"fmt"
	"time"
)

// A rolling block starts a host only if the work is expected to finish within three limits, each of which is optional:
//
//  1. the window of the schedule that has started the run;
//  2. the block's own hours, such as weekday nights, which messages also call a window;
//  3. stop_after, the longest time that the block may take.
//
// Otherwise the remaining hosts are postponed until a resume. Only before its first host does a block wait for its hours.

// checkTimeLimits checks the limits for the next host, p.candidate, whose work takes about p.estimate.
func (p rollingSnapshot) checkTimeLimits() rollingDecision {
	block, scheduleEnds := p.block, p.scheduleEnds
	if !scheduleEnds.IsZero() && !block.earliestStart(p.now).Add(p.estimate).Before(scheduleEnds) {
		return p.postponef("the work would not finish before the schedule's window ends, %s", formatDayAndTime(scheduleEnds))
	}
	workEnds := p.now.Add(p.estimate)
	began, anyHostStarted := p.firstStart()
	if block.Hours != nil {
		open, nextChange := block.Hours.At(p.now) // An open window closes at nextChange, and a closed one opens.
		switch {
		case !open && !anyHostStarted:
			return rollingDecision{action: awaitWindow, until: nextChange}
		case !open:
			return p.postponef("the window is closed; resume the run when the window opens again, %s", formatDayAndTime(nextChange))
		case workEnds.After(nextChange):
			return p.postponef("the work takes about %s, and the window closes %s; resume the run in the next window",
				minutes(p.estimate), formatDayAndTime(nextChange))
		}
	}
	if end := began.Add(block.StopAfter); block.StopAfter > 0 && workEnds.After(end) {
		return p.postponef("the work takes about %s, and the time limit stop_after ends %s; resume the run when there is time",
			minutes(p.estimate), formatDayAndTime(end))
	}
	return rollingDecision{action: proceed}
}

func (p rollingSnapshot) postponef(format string, args ...any) rollingDecision {
	return rollingDecision{action: postponeRest, reason: p.candidate + " was not started: " + fmt.Sprintf(format, args...)}
}

// firstStart returns the time from which stop_after counts. After a takeover, that may be before this process began.
func (p rollingSnapshot) firstStart() (began time.Time, anyHostStarted bool) {
	began = p.began
	for _, h := range p.progress.Hosts {
		if at := h.Attempt.StartedAt; !at.IsZero() {
			anyHostStarted = true
			if at.Before(began) {
				began = at
			}
		}
	}
	return began, anyHostStarted
}

// earliestStart is the first moment from now on at which the block's own hours let a host begin.
func (b *Rolling) earliestStart(now time.Time) time.Time {
	if b.Hours != nil {
		if open, change := b.Hours.At(now); !open {
			return change
		}
	}
	return now
}

func formatDayAndTime(t time.Time) string { return t.Format("Mon 15:04 MST") }
