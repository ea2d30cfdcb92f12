// Package resume decides what a resumed run does with the work of its earlier attempts. HCL runbooks and Lua scripts
// collect the facts from their own records, and share the decision.
package resume

// Action is what a resume does with one piece of work.
type Action string

// The actions.
const (
	Skip      Action = "skip"
	Retry     Action = "retry"
	StartOver Action = "start_over"
	Ask       Action = "ask"
)

// Reason is the code of the rule that has decided.
type Reason string

// The reasons. Rules describes each of them.
const (
	Finished            Reason = "finished"
	Failed              Reason = "failed"
	CleanedUp           Reason = "cleaned_up"
	Undone              Reason = "undone"
	OutputLost          Reason = "output_lost"
	EditUnknown         Reason = "edit_unknown"
	Edited              Reason = "edited"
	FollowsChange       Reason = "follows_change"
	MayFollow           Reason = "may_follow"
	AnswerChanged       Reason = "answer_changed"
	WorkReverted        Reason = "work_reverted"
	ChangesAfterFailure Reason = "changes_after_failure"
	MayHavePrepared     Reason = "may_have_prepared"
	EditOfFinishedHost  Reason = "edit_of_finished_host"
	EditOfFinishedBlock Reason = "edit_of_finished_block"
)

// Choice is a person's answer to the doubts of a resume. The zero value means that nobody has chosen.
type Choice string

// The choices. With both, the remaining work uses the present answers of the hosts, except for Item.KeepsOld.
const (
	// ChoiceContinue treats the work in doubt as finished.
	ChoiceContinue Choice = "continue"
	// ChoiceStartOver repeats the work in doubt.
	ChoiceStartOver Choice = "start-over"
)

// Decision is an action with its reason.
type Decision struct {
	Action Action `json:"action"`
	Reason Reason `json:"reason"`
}

// Item is the decision for one task or call on one host, as the plan of a resume shows it.
type Item struct {
	Decision
	// Work names the task, or describes the call of a script.
	Work string `json:"work"`
	Host string `json:"host,omitempty"`
	// Old and New are the values that differ, if any, with secrets masked.
	Old string `json:"old,omitempty"`
	New string `json:"new,omitempty"`
	// KeepsOld says that ChoiceContinue uses the old value, because the run itself may have overwritten it.
	KeepsOld bool `json:"keeps_old,omitempty"`
	// OldLost says that the first value is not available, so both choices use the present value.
	OldLost bool `json:"old_lost,omitempty"`
}

// DoubtError stops a resume before its first change, because a person must choose.
type DoubtError struct {
	// Doubts are the items whose action is Ask.
	Doubts []Item
}

func (e *DoubtError) Error() string { return "the run cannot be resumed without a choice" }
