package resume

import "slices"

// Advice says what to do if neither choice alone may end well. It returns complete lines, or "".
func Advice(doubts []Item) (text string) {
	switch {
	case slices.ContainsFunc(doubts, func(d Item) bool { return d.OldLost }):
		text = "BEFORE YOU CHOOSE: a first value is lost. If the run has changed that state, for example by stopping a service, " +
			"restore the state by hand, and then start over.\n"
	case slices.ContainsFunc(doubts, func(d Item) bool { return d.KeepsOld }):
		text = "If you have corrected one of the old values, restore the other old values on the hosts by hand, and then start over.\n"
	}
	if slices.ContainsFunc(doubts, func(d Item) bool { return d.Reason == RetryMayRevert }) {
		text += "Starting over can repeat a stop without its start: tasks for other hosts stay finished, " +
			"and creates or unless can still skip a command. Run such a start by hand afterwards.\n"
	}
	return text
}
