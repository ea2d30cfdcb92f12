package resume

// This file is the decision table of a resume. For each piece of work that the run has begun, which is a task or a
// script's call on one host, the caller collects facts in a History. Decide then returns one of four actions:
//   - Retry runs unfinished work again.
//   - StartOver runs work again although it had finished.
//   - Ask leaves the choice between StartOver and Skip to the user, because either may do harm.
//   - Skip leaves finished work alone.

// History has the facts about one piece of work. Several may be true at once.
type History struct {
	StillRunning        bool // its command runs on the host, and the resume has waited for it in vain
	Finished            bool // it has neither failed nor been interrupted
	BeforePlace         bool // it precedes the place of --from, which answers a doubt with "continue"
	FromPlace           bool // it is at or after that place
	CleanedUp           bool // its step or block failed later, and cleaned up, as by unmounting what the work had mounted
	Undone              bool // an undo has reverted it
	CheckFailed         bool // a check in its step has failed, and the user has chosen to start over
	OutputLost          bool // later work needs its output, which this controller does not have
	EditUnknown         bool // the runbook was edited, perhaps in this work
	Edited              bool // its arguments were edited
	FollowsChange       bool // earlier work on its host runs again, like the write of a file before this restart
	MayFollow           bool // earlier work on its host is new or restores a state, and may or may not need it again
	AnswerChanged       bool // it is a read, and its new result alters the remaining work
	WorkReverted        bool // somebody else has changed what it had done
	ChangesAfterFailure bool // the run went on after a failure, and may have cleaned it up
	RetryMayRevert      bool // it ran after a failed task that is now retried, like a start after a failed stop
	MayHavePrepared     bool // work that runs again may need it, as a copy needs a mount
	MaySetVariable      bool // it is a Lua step that cannot be replayed, and was not observed
	WaitEdited          bool // it is a Lua wait that sets outer variables, and cannot be replayed after an edit
	Booted              bool // its host has booted since, and the run did not ask for that

	// These facts turn an edit into a question.

	Command      bool // it is a raw command, which may do harm if it runs twice
	HostFinished bool // a rolling block has finished the host
}

// Rule is one row of the decision table. Its Decision is an action and the code of the reason.
type Rule struct {
	Decision
	// When describes the situation, for the plan and the manual.
	When    string
	applies func(History) bool
}

// Rules lists the rows. The first one that applies decides, and the last one always applies.
var Rules = []Rule{
	{Decision{Ask, StillRunning}, "the command still runs on the host after its time limit", func(h History) bool { return h.StillRunning }},
	{Decision{Retry, Failed}, "it failed or was interrupted", func(h History) bool { return !h.Finished }},
	{Decision{StartOver, Chosen}, "you have chosen the place with --from", func(h History) bool { return h.FromPlace }},
	{Decision{StartOver, CleanedUp}, "its step or block failed and cleaned up", func(h History) bool { return h.CleanedUp }},
	{Decision{StartOver, Undone}, "an undo has reverted it", func(h History) bool { return h.Undone }},
	{Decision{StartOver, CheckFailed}, "a check in its step failed, and you chose start-over", func(h History) bool { return h.CheckFailed }},
	{
		Decision{Ask, EditOfFinishedHost}, "it was edited, and its rolling block has finished the host",
		func(h History) bool { return h.Edited && h.HostFinished },
	},
	{Decision{Ask, EditedCommand}, "the command has succeeded, and was edited since", func(h History) bool { return h.Edited && h.Command }},
	{Decision{StartOver, Edited}, "its arguments were edited", func(h History) bool { return h.Edited }},
	{Decision{Ask, MayFollow}, "it has run, but an earlier task was added or restores a state", func(h History) bool { return h.MayFollow }},
	{Decision{StartOver, FollowsChange}, "earlier work changes the host again", func(h History) bool { return h.FollowsChange }},
	{Decision{StartOver, OutputLost}, "its output is needed, but is secret or on another controller", func(h History) bool { return h.OutputLost }},
	{Decision{Ask, EditUnknown}, "the run's records cannot show whether the edit concerns it", func(h History) bool { return h.EditUnknown }},
	{Decision{Ask, HostBooted}, "its host has booted unexpectedly, which may have reverted it", func(h History) bool { return h.Booted }},
	{Decision{Ask, WorkReverted}, "somebody has changed or reverted it", func(h History) bool { return h.WorkReverted }},
	{Decision{Ask, AnswerChanged}, "a new answer alters the remaining work", func(h History) bool { return h.AnswerChanged }},
	{
		Decision{Ask, ChangesAfterFailure}, "changes followed the failure, and no step or block says what belongs together",
		func(h History) bool { return h.ChangesAfterFailure },
	},
	{
		Decision{Ask, RetryMayRevert}, "the resume retries a failed task, which may revert this later work unless it runs again",
		func(h History) bool { return h.RetryMayRevert },
	},
	{Decision{Ask, MayHavePrepared}, "it may have prepared work that runs again", func(h History) bool { return h.MayHavePrepared }},
	{Decision{Ask, MaySetVariable}, "if the step is skipped, a variable outside it may lack its value", func(h History) bool { return h.MaySetVariable }},
	{Decision{Ask, WaitEdited}, "after the edit, the wait's variables may get other values", func(h History) bool { return h.WaitEdited }},
	{Decision{Skip, Finished}, "it is finished", func(History) bool { return true }},
}

// Decide applies the rules. If they say Ask and the user has already chosen, it returns the chosen action instead, with
// the same reason.
func Decide(history History, choice Choice) Decision {
	var decision Decision
	for _, rule := range Rules {
		if rule.applies(history) {
			decision = rule.Decision
			break
		}
	}
	if history.BeforePlace && !history.AnswerChanged {
		choice = ChoiceContinue
	}
	if decision.Action == Ask {
		decision.Action = choice.Action()
	}
	return decision
}

// Action returns what the choice does with work in doubt.
func (c Choice) Action() Action {
	switch c {
	case ChoiceContinue:
		return Skip
	case ChoiceStartOver:
		return StartOver
	default:
		return Ask
	}
}
