package resume

// History has the facts about one piece of work that an earlier attempt of the run has begun. Rules describes them.
type History struct {
	Finished            bool
	CleanedUp           bool
	Undone              bool
	OutputLost          bool
	EditUnknown         bool
	Edited              bool
	FollowsChange       bool
	MayFollow           bool
	AnswerChanged       bool
	WorkReverted        bool
	ChangesAfterFailure bool
	MayHavePrepared     bool
	// HostFinished says that a rolling block has finished the host.
	HostFinished bool
	// BlockFinished says that the work stands between finished commands of a block with a rescue.
	BlockFinished bool
}

// Rule is one row of the decision table.
type Rule struct {
	Decision
	// When describes the situation, for the plan and the manual.
	When    string
	applies func(History) bool
}

// Rules lists the rows. The first one that applies decides, and the last one always applies.
var Rules = []Rule{
	{Decision{Retry, Failed}, "it failed or was interrupted", func(h History) bool { return !h.Finished }},
	{Decision{StartOver, CleanedUp}, "its step or block failed and cleaned up", func(h History) bool { return h.CleanedUp }},
	{Decision{StartOver, Undone}, "an undo has reverted it", func(h History) bool { return h.Undone }},
	{
		Decision{Ask, EditOfFinishedHost}, "it was edited, and its rolling block has finished the host",
		func(h History) bool { return h.Edited && h.HostFinished },
	},
	{
		Decision{Ask, EditOfFinishedBlock}, "it was edited, but its block is finished and can only start over as a whole",
		func(h History) bool { return h.Edited && h.BlockFinished },
	},
	{Decision{StartOver, Edited}, "its arguments were edited", func(h History) bool { return h.Edited }},
	{Decision{Ask, MayFollow}, "it has run, but an earlier task was added or restores a state", func(h History) bool { return h.MayFollow }},
	{Decision{StartOver, FollowsChange}, "earlier work changes the host again", func(h History) bool { return h.FollowsChange }},
	{Decision{StartOver, OutputLost}, "its output is needed, but is secret or on another controller", func(h History) bool { return h.OutputLost }},
	{Decision{Ask, EditUnknown}, "the run's records cannot show whether the edit concerns it", func(h History) bool { return h.EditUnknown }},
	{Decision{Ask, WorkReverted}, "somebody has changed or reverted it", func(h History) bool { return h.WorkReverted }},
	{Decision{Ask, AnswerChanged}, "a new answer alters the remaining work", func(h History) bool { return h.AnswerChanged }},
	{
		Decision{Ask, ChangesAfterFailure}, "changes followed the failure, and no step or block says what belongs together",
		func(h History) bool { return h.ChangesAfterFailure },
	},
	{Decision{Ask, MayHavePrepared}, "it may have prepared work that runs again", func(h History) bool { return h.MayHavePrepared }},
	{Decision{Skip, Finished}, "it is finished", func(History) bool { return true }},
}

// Decide applies the rules. A choice replaces Ask, and keeps the reason.
func Decide(history History, choice Choice) Decision {
	var decision Decision
	for _, rule := range Rules {
		if rule.applies(history) {
			decision = rule.Decision
			break
		}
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
	}
	return Ask
}
