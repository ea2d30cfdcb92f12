package remedy

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/permit"
)

// Suppose that a refusal says: set guests = { "105" = "shutdown" } in the task, or else pass --accept NAME. These are two
// alternatives, and each is a list of settings. A remedy is a command line that gets past the refusal with one of them.
//
// Package runbooks picks the alternative with FirstOfferable. It translates task attributes into runbook arguments, which it
// stores in Refusal.Choices. The remedy takes its --arg flags from there (Preferred). A name for --accept is not a runbook
// argument, so namesToAccept has to find the alternative again.

// FirstOfferable returns the first alternative that a command line can express and a remedy may suggest, or nil. settable
// says whether a runbook argument can set a task attribute.
func FirstOfferable(settings []permit.Setting, settable func(attribute string) bool) []permit.Setting {
	cannotOffer := func(s permit.Setting) bool {
		needsArgument := s.Attribute != permit.AcceptFlag
		return needsArgument && (!isUsableInRemedy(s) || !settable(s.Attribute))
	}
	for _, alternative := range permit.Alternatives(settings) {
		if !slices.ContainsFunc(alternative, cannotOffer) {
			return alternative
		}
	}
	return nil
}

// Preferred returns the runbook arguments that get past a refusal. If ignoring its problem risks an outage, it returns only
// those that say what to do with a guest, such as shutting it down.
func Preferred(r *module.Refusal) []module.Choice {
	risky := checks.RisksOutage(r.Problem)
	return lists.Filter(r.Choices, func(c module.Choice) bool { return c.Preferred && (!risky || setsGuestPolicy(c)) })
}

// namesToAccept returns the names for --accept that get past a refusal, except those that risk an outage.
func namesToAccept(r *module.Refusal) (names []string) {
	if r.Override == "" { // The refusal offers no override.
		return nil
	}
	// module.OverrideOf would lose the names: the engine may have reworded r.Override with the runbook's arguments by now.
	// The runbook is not known here. Assume that it can set task attributes if it has supplied arguments for this refusal.
	hasArguments := len(Preferred(r)) > 0
	settable := func(string) bool { return hasArguments }
	for _, s := range FirstOfferable(r.Permission.Settings(), settable) {
		if s.Attribute == permit.AcceptFlag && !checks.RisksOutage(s.Word) {
			names = append(names, s.Word)
		}
	}
	return names
}
