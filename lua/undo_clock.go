package lua

// A script may compute a value from the time, such as the name of a snapshot. Its undo function may run later in another
// process, which first repeats the script's preamble: the code before the first access to a host or a server. To get the
// same values there, the undo's record has the times that the preamble has read. It also has the script's last reading, from
// which the clock continues inside the undo function.

// trackClockReading remembers a time for the records of undos, and returns it. A running undo gets the recorded time instead.
func (s *session) trackClockReading(seconds float64) float64 {
	const maxReadings = 100 // bounds the record; further readings are treated like those inside the undo function
	if s.undos.isRunningUndo() {
		return s.undos.invocation.replayClock(seconds)
	}
	if s.undos.isInPreamble() && len(s.undos.clockReadings) < maxReadings {
		s.undos.clockReadings = append(s.undos.clockReadings, seconds)
	}
	s.undos.lastReading = seconds
	return seconds
}
