// Package reasons lists the codes that accompany sentences in plans, events and JSON. Decisions read the code, so the
// sentence can be reworded. The codes are stored and must not change. They are plain strings because released structs hold them.
package reasons

// Codes of a task in a plan.
const (
	// SecondPlan defers a task to the plan after a checkpoint. The first approval does not cover the task.
	SecondPlan = "second_plan"
	// NotSelected skips a task that --only leaves out.
	NotSelected = "not_selected"
	// NoItems skips a task whose for_each is empty.
	NoItems = "no_items"
	// LoopItem marks a task that a loop over results has reserved for an item.
	LoopItem = "loop_item"
	// UnknownItem replaces LoopItem if only the run knows the item.
	UnknownItem = "unknown_item"
	// DoneBefore skips work that an earlier process of the run has completed.
	DoneBefore = "done_before"
	// SharedPath makes a task conditional because another host may change the same shared file first.
	SharedPath = "shared_path"
)

// Codes of a change that is a forecast.
const (
	// AfterDownload marks an upgrade whose versions are known, and whose packages an earlier task downloads.
	AfterDownload = "after_download"
	// AfterReboot marks a removal of known packages that follows a reboot.
	AfterReboot = "after_reboot"
	// OutdatedPins marks a change that apt has worked out before its list of blocked versions is updated.
	OutdatedPins = "outdated_pins"
	// AlreadyUpgraded marks a refresh that is not expected, because the other nodes only catch up with this one.
	AlreadyUpgraded = "already_upgraded"
)

// Codes of events and of a run's summary.
const (
	// NotPlanned marks an error that only follows from the error of an earlier task.
	NotPlanned = "not_planned"
	// Soak marks the wait after the work on a host in a rolling block.
	Soak = "soak"
	// IncompleteUndo marks an undo that succeeded but deliberately did only a part of its work.
	IncompleteUndo = "incomplete_undo"
	// Incident marks a refusal that reports an incident.
	Incident = "incident"
	// UnreadGuests marks a refusal because no node could read the configurations of the guests.
	UnreadGuests = "unread_guests"
	// HeldBack marks the finding that updates depend on blocked versions.
	HeldBack = "held_back"
)
