package resume

import "slices"

// Advice says what to do if neither choice alone may end well. It returns a complete line, or "".
func Advice(doubts []Item) string {
	switch {
	case slices.ContainsFunc(doubts, func(d Item) bool { return d.OldLost }):
		return "BEFORE YOU CHOOSE: a first value is lost. If the run has changed that state, for example by stopping a service, " +
			"restore the state by hand, and then start over.\n"
	case slices.ContainsFunc(doubts, func(d Item) bool { return d.KeepsOld }):
		return "If you have corrected one of the old values, restore the other old values on the hosts by hand, and then start over.\n"
	case slices.ContainsFunc(doubts, func(d Item) bool { return d.Reason == RetryMayRevert }):
		return "Starting over can repeat a stop without its start: tasks for other hosts stay finished, " +
			"and creates or unless can still skip a command. Run such a start by hand afterwards.\n"
	}
	return ""
}
