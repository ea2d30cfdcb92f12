// Package resume decides what a resumed run does with the work of its earlier attempts. HCL runbooks and Lua scripts
// collect the facts from their own records, and share the decision.
package resume

import "github.com/pxrun/pxrun/internal/base/lists"

// Action is what a resume does with one piece of work.
type Action string

// The actions.
const (
	Skip      Action = "skip"       // Leave finished work alone.
	Retry     Action = "retry"      // Run unfinished work again.
	StartOver Action = "start_over" // Run work again although it had finished.
	Ask       Action = "ask"        // Either Skip or StartOver may do harm, so the user must choose. This is called a doubt.
)

// Reason is the code of the rule that has decided.
type Reason string

// The reasons for which a resume decides by itself.
const (
	Finished      Reason = "finished"       // The work is done, and no other reason applies.
	Failed        Reason = "failed"         // It has failed or was interrupted.
	Chosen        Reason = "chosen"         // The user has named the place.
	CleanedUp     Reason = "cleaned_up"     // Its block failed later, and the block's cleanup may have reverted it.
	Undone        Reason = "undone"         // It was a temporary change, and its undo has reverted it.
	CheckFailed   Reason = "check_failed"   // The user starts over, and a check in its step has failed.
	OutputLost    Reason = "output_lost"    // Later work needs its output, which this controller does not have.
	Edited        Reason = "edited"         // Its arguments have changed.
	FollowsChange Reason = "follows_change" // Earlier work runs again, like the write of a file before this restart.
)

// The reasons for which a resume asks the user.
const (
	StillRunning        Reason = "still_running"         // Its command still runs on the host, after its time limit.
	EditUnknown         Reason = "edit_unknown"          // The runbook was edited, perhaps in this work.
	MayFollow           Reason = "may_follow"            // Earlier work is new or restores a state, and may need this work after it.
	AnswerChanged       Reason = "answer_changed"        // It has read a value from a host, and that value is different now.
	WorkReverted        Reason = "work_reverted"         // Somebody else has changed what it had done.
	ChangesAfterFailure Reason = "changes_after_failure" // The run continued after a failure, and may have reverted it.
	RetryMayRevert      Reason = "retry_may_revert"      // It ran after a failed task, whose retry may revert it.
	MayHavePrepared     Reason = "may_have_prepared"     // Later work runs again and may need it, as a copy needs a mount.
	HostBooted          Reason = "host_booted"           // Its host has booted unexpectedly, which may have reverted it.
	EditedCommand       Reason = "edited_command"        // It is a command that was edited after it had succeeded.
	EditOfFinishedHost  Reason = "edit_of_finished_host" // It was edited after its rolling block had finished the host.
	MaySetVariable      Reason = "may_set_variable"      // It is a Lua step that is skipped, and nothing shows whether it sets an outer variable.
	WaitEdited          Reason = "wait_edited"           // It is a Lua wait that was edited, added or removed, and that sets outer variables.
)

// Choice is what the user wants a resume to do about its doubts.
type Choice string

// The choices. If a value on a host has changed, the remaining work normally uses the new value, whatever the user chooses.
const (
	// NoChoice means that nobody has chosen yet.
	NoChoice Choice = ""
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
	// Retried names an earlier failed task whose retry may revert the work.
	Retried string `json:"retried,omitempty"`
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
	// Run and Answers are added by the controller.
	Run     string
	Answers []Answer
}

// Answer summarises the plan of a resume with one choice.
type Answer struct {
	Choice Choice `json:"choice"`
	// Runs has the work of each host, in order. Repeats has the work that had already finished.
	Runs    map[string][]string `json:"runs,omitempty"`
	Repeats map[string][]string `json:"repeats,omitempty"`
	// Incomplete says that a script may do other work than its plan shows.
	Incomplete bool `json:"incomplete,omitempty"`
	// Refusal says why the choice is not offered.
	Refusal string `json:"refusal,omitempty"`
}

// Choices lists the choices that would not be refused.
func (e *DoubtError) Choices() (offered []Choice) {
	for _, answer := range e.Answers {
		if answer.Refusal == "" {
			offered = append(offered, answer.Choice)
		}
	}
	return offered
}

func (e *DoubtError) Error() string { return "the run cannot be resumed without a choice" }

// RejectDoubts returns a *DoubtError if one of the items needs a choice.
func RejectDoubts(items []Item) error {
	doubts := lists.Filter(items, func(item Item) bool { return item.Action == Ask })
	if len(doubts) == 0 {
		return nil
	}
	return &DoubtError{Doubts: doubts}
}
