package replay

import "strconv"

// A Lua script may put the time into the name of a snapshot. Its plan, its run and any resume must then see the same time,
// or they would mean different snapshots. So each reading of the clock is recorded, and later passes reuse it.
//
// After a reused reading, the script's clock continues from that time, so that the pause does not use up a timeout. If 10:00
// is reused at 10:30, the clock lags by 30 minutes, and a new reading at 10:31 returns 10:01. Each Scope, such as a step
// or a parallel item, has its own lag. The clock returns to the real time when a step begins or ends.

// ReadClock returns the time in seconds for a place in the script. actual is the real time. incompletePlan means that this
// pass is a plan that has used a value that it cannot know.
//
// ok is false if a resume replays a completed step, and the journal lacks the reading.
func (s *Scope) ReadClock(place string, actual float64, incompletePlan bool) (seconds float64, ok bool) {
	placeID := s.digest([]string{"clock", place})
	key, index := s.identifyReading(placeID)
	earlier, needsRecording := s.findEarlierReading(key, index)
	if s.InCompletedStep() && needsRecording {
		return 0, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	seconds = s.reuseOrReadTime(earlier, actual)
	if needsRecording {
		s.recordReading(placeID, key, seconds, incompletePlan)
	}
	return seconds, true
}

// identifyReading counts a reading in two ways. key is "PLACE#N" for the Nth reading at the place. index counts the
// readings at all places of the scope, and so survives an edit that moves lines.
func (s *Scope) identifyReading(placeID string) (key string, index int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	key, _ = s.nextKey(s.name, placeID)
	index = s.clockReads
	s.clockReads++
	return key, index
}

// findEarlierReading returns the time that an earlier pass has read, or "". It tries these sources in order:
//
//  1. The failed attempt that Lua's wait() is replaying, or the journal, by key. The reading needs no recording.
//  2. The journal, by index. The reading needs recording under its new key, unless its step is already completed.
//  3. The approved plan. The journal lacks the reading, so it needs recording. In a completed step, ReadClock fails instead.
func (s *Scope) findEarlierReading(key string, index int) (seconds string, needsRecording bool) {
	if inWait, _ := s.resultInFailedAttempt(key); inWait != "" {
		return inWait, false
	}
	at := address{s.name, key}
	if recorded := s.past.calls[at]; recorded != nil {
		return recorded.Value, false
	}
	lineMayHaveMoved := s.cfg.Edited || s.InCompletedStep() // a completed step may have been edited before an earlier resume
	if inOrder := s.past.clocks[s.name]; lineMayHaveMoved && index < len(inOrder) {
		return inOrder[index], !s.InCompletedStep() // a completed step records no readings
	}
	return s.approvedTimes[at], true
}

// reuseOrReadTime sets the scope's clock to the earlier reading, if there is one, and returns its time. Call it with mu held.
func (s *Scope) reuseOrReadTime(earlier string, actual float64) float64 {
	if seconds, err := strconv.ParseFloat(earlier, 64); err == nil {
		s.clockLag = actual - seconds
		return seconds
	}
	return float64(int64((actual-s.clockLag)*1000+0.5)) / 1000 // rounded to milliseconds
}

// recordReading keeps a reading for later passes. Call it with mu held.
//
// A plan leaves out the readings of a loop like "while time.now() < deadline". It skips the work that takes time, so its
// readings would make the run wait for too long or too short a time.
func (s *Scope) recordReading(placeID, key string, seconds float64, incompletePlan bool) {
	if isPlan := !s.IsRecording(); isPlan {
		loop := s.countPlanReading(address{s.name, placeID})
		if loop.awaitsDeadline(incompletePlan) {
			return
		}
	}
	s.addPending(pendingEntry{Entry: Entry{Kind: Clock, Scope: s.name, Key: key, Value: strconv.FormatFloat(seconds, 'f', -1, 64)}})
}

// clockLoop detects such a loop: the script reads the clock at one place again and again, and does nothing new in between.
type clockLoop struct {
	distinctCalls int // how many different calls the script had made at the last reading
	idleReadings  int // the readings since that number last grew
}

// countPlanReading adds a reading to the loop at a place, and returns that loop. Call it with mu held.
func (s *Scope) countPlanReading(place address) clockLoop {
	loop := clockLoop{distinctCalls: len(s.callCounts)}
	if last := s.loops[place]; last.distinctCalls == loop.distinctCalls {
		loop.idleReadings = last.idleReadings + 1
	}
	s.loops[place] = loop
	return loop
}

// maxIdleReadings is how often a complete plan may read the clock at one place without making a new call. Beyond that,
// the loop counts as waiting for a deadline.
const maxIdleReadings = 500

// awaitsDeadline reports whether the loop only waits. An incomplete plan may never see what it waits for, so there one
// idle reading is enough.
func (loop clockLoop) awaitsDeadline(incompletePlan bool) bool {
	return loop.idleReadings > maxIdleReadings || (incompletePlan && loop.idleReadings > 0)
}
