package lua

// A script may compute a value from the time, such as the name of a snapshot. Its undo function may run later in another
// process, which first repeats the script's preamble: the code before the first access to a host or a server. To get the
// same values there, the undo's record has the times that the preamble has read, and the script's last reading.

// trackClockReading remembers a time for the records of undos, or replaces it while an undo runs.
func (s *session) trackClockReading(seconds float64) float64 {
	const maxReadings = 100
	if s.undos.invocation != nil {
		return s.undos.invocation.replayClock(seconds)
	}
	if s.undos.preambleEndedBy == "" && len(s.undos.clockReadings) < maxReadings {
		s.undos.clockReadings = append(s.undos.clockReadings, seconds)
	}
	s.undos.lastReading = seconds
	return seconds
}
