package replay

import "strconv"

// A Lua script may use the time in an argument, such as the name of a snapshot. Each execution ("pass") of the script
// must then see the same time: the plan, the run and any resume. This file records the readings of the clock, and
// replays them in later passes.

// ReadClock returns the time in seconds for a place in the script: the time that an earlier pass read there, or else
// actual. After a replayed reading, the clock continues from that reading until a step begins or ends, so that
// timeouts keep their length. incomplete means that this pass is a plan that has used a value that it cannot know.
//
// ok is false if the function of a completed step runs again, and has no recorded reading here.
func (s *Scope) ReadClock(place string, actual float64, incomplete bool) (seconds float64, ok bool) {
	digest := s.digest([]string{"clock", place})
	s.mu.Lock()
	key, _ := s.nextKey(s.name, digest)
	nth := s.clockReads
	s.clockReads++
	s.mu.Unlock()
	at := address{s.name, key}
	text, journaled := s.planned[at], false
	if c := s.past.calls[at]; c != nil {
		text = c.Value
		journaled = true
	} else if earlier := s.past.clocks[s.name]; nth < len(earlier) && (s.cfg.Edited || s.rerun != nil) {
		text = earlier[nth] // the line was edited
		journaled = s.rerun != nil
	}
	seconds, err := strconv.ParseFloat(text, 64)
	if !journaled && s.rerun != nil {
		return 0, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil {
		s.clockLag = actual - seconds
	} else {
		seconds = float64(int64((actual-s.clockLag)*1000+0.5)) / 1000
	}
	if !journaled && (s.Records() || !s.awaitsDeadline(address{s.name, digest}, incomplete)) {
		s.addPending(pendingEntry{Entry: Entry{Kind: Clock, Scope: s.name, Key: key, Value: strconv.FormatFloat(seconds, 'f', -1, 64)}})
	}
	return seconds, true
}

// clockLoop follows one place at which a plan reads the clock.
type clockLoop struct {
	// calls is how many different calls the script had made at the last reading. idle counts the readings since it grew.
	calls, idle int
}

// maxIdleReadings is how often a complete plan may read the clock at one place without making a new call. Beyond that,
// the loop counts as waiting for a deadline.
const maxIdleReadings = 500

// awaitsDeadline reports whether a plan reads the clock in a loop that only repeats its calls. The clock of a plan stands
// still, so its readings would make the deadline of such a loop longer or shorter. Call it with mu held.
func (s *Scope) awaitsDeadline(place address, incomplete bool) bool {
	loop := clockLoop{calls: len(s.callCounts)}
	if last := s.loops[place]; last.calls == loop.calls {
		loop.idle = last.idle + 1
	}
	s.loops[place] = loop
	return loop.idle > maxIdleReadings || (incomplete && loop.idle > 0)
}
