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
	text, journaled := s.earlierReading(address{s.name, key}, nth)
	if !journaled && s.IsRerun() {
		return 0, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	seconds, err := strconv.ParseFloat(text, 64)
	if isReplayed := err == nil; isReplayed {
		s.clockLag = actual - seconds
	} else {
		seconds = float64(int64((actual-s.clockLag)*1000+0.5)) / 1000 // rounded to milliseconds
	}
	if journaled {
		return seconds, true
	}
	if isPlan := !s.Records(); isPlan && s.awaitsDeadline(address{s.name, digest}, incomplete) {
		return seconds, true // the run must not replay this reading
	}
	s.addPending(pendingEntry{Entry: Entry{Kind: Clock, Scope: s.name, Key: key, Value: strconv.FormatFloat(seconds, 'f', -1, 64)}})
	return seconds, true
}

// earlierReading returns what an earlier pass got for the scope's nth reading, or "". journaled means that the reading
// need not be recorded again.
func (s *Scope) earlierReading(at address, nth int) (text string, journaled bool) {
	if recorded := s.past.calls[at]; recorded != nil {
		return recorded.Value, true
	}
	// An edit can move the line, which changes its address. The readings are then matched by their order.
	inCompletedStep := s.IsRerun()
	mayHaveMoved := s.cfg.Edited || inCompletedStep
	if readings := s.past.clocks[s.name]; mayHaveMoved && nth < len(readings) {
		return readings[nth], inCompletedStep
	}
	return s.planned[at], false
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
