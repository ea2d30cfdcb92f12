package replay

import "strconv"

// A Lua script may use the time in an argument, such as the name of a snapshot. Each execution ("pass") of the script
// must then see the same time: the plan, the run and any resume. A reading of the clock therefore returns the first of:
//  1. the reading that the journal has for this place in the script;
//  2. if an edit may have changed the line, the reading that the journal has at the same index in this scope;
//  3. the reading that the approved plan got at this place;
//  4. a new reading.
//
// A new reading continues from the last reused one, until a step begins or ends, so that timeouts keep their length.
// If 10:00 is reused at 10:30, the clock lags by 30 minutes, and a new reading at 10:31 returns 10:01.
//
// A scope is a step, a parallel item, or the code outside both. A plan has no journal: it hands its entries to the run,
// where they are s.approvedTimes.

// ReadClock returns the time in seconds for a place in the script, and records it for later passes. actual is the real
// time. incompletePlan means that this pass is a plan that has used a value that it cannot know.
//
// ok is false if the function of a completed step is being replayed, and the journal has no reading for it.
func (s *Scope) ReadClock(place string, actual float64, incompletePlan bool) (seconds float64, ok bool) {
	digest := s.digest([]string{"clock", place})
	s.mu.Lock()
	key, _ := s.nextKey(s.name, digest) // "DIGEST#N" for the Nth reading at this place
	index := s.clockReads               // counts all places of the scope, and so survives an edit that moves lines
	s.clockReads++
	s.mu.Unlock()
	earlier := s.findEarlierReading(address{s.name, key}, index)
	if s.InCompletedStep() && !earlier.isFinal {
		return 0, false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if earlier.found {
		seconds = earlier.seconds
		s.clockLag = actual - seconds
	} else {
		seconds = float64(int64((actual-s.clockLag)*1000+0.5)) / 1000 // rounded to milliseconds
	}
	if earlier.isFinal {
		return seconds, true
	}
	if isPlan := !s.IsRecording(); isPlan {
		loop := s.countPlanReading(address{s.name, digest}) // without N, because it follows all readings at the place
		if loop.awaitsDeadline(incompletePlan) {
			return seconds, true // the run must not reuse this reading
		}
	}
	s.addPending(pendingEntry{Entry: Entry{Kind: Clock, Scope: s.name, Key: key, Value: strconv.FormatFloat(seconds, 'f', -1, 64)}})
	return seconds, true
}

// earlierReading is the time that an earlier pass has read.
type earlierReading struct {
	seconds float64
	found   bool
	isFinal bool // it comes from the journal, and is not recorded again
}

// findEarlierReading tries the sources 1 to 3.
func (s *Scope) findEarlierReading(at address, index int) (reading earlierReading) {
	inCompletedStep := s.InCompletedStep()
	lineMayHaveChanged := s.cfg.Edited || inCompletedStep // a completed step may have been edited before an earlier resume
	atSamePlace, inOrder := s.past.calls[at], s.past.clocks[s.name]
	var text string
	switch {
	case atSamePlace != nil:
		text = atSamePlace.Value
		reading.isFinal = true
	case lineMayHaveChanged && index < len(inOrder):
		text = inOrder[index]
		reading.isFinal = inCompletedStep // any other code records the reading again, under its new place
	default:
		text = s.approvedTimes[at] // empty if the plan did not get here
	}
	seconds, err := strconv.ParseFloat(text, 64)
	reading.seconds = seconds
	reading.found = err == nil
	return reading
}

// clockLoop follows one place at which a plan reads the clock, to detect a loop like "while time.now() < deadline".
// A plan skips the work that takes time, so reusing its readings would make the run's deadline longer or shorter.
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
