package remedy

import (
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/permit"
)

// A refusal may name several ways to override it, as in "set this task attribute, or else pass --accept NAME". Each of
// these alternatives is a list of permit.Setting values. The remedy, a command that gets past the refusal, uses one of them:
//
//  1. FirstOfferable picks the alternative. Package runbooks calls it, and translates task attributes into the runbook
//     arguments that set them. It stores those in Refusal.Choices, and marks the picked ones as Preferred.
//  2. Preferred returns these arguments, for the command's --arg flags.
//  3. NamesToAccept returns the values for its --accept flags.

// FirstOfferable returns the first alternative that a command line can express and a remedy may suggest, or nil. settable
// says whether a runbook argument can set a task attribute.
func FirstOfferable(settings []permit.Setting, settable func(attribute string) bool) []permit.Setting {
	for _, alternative := range permit.Alternatives(settings) {
		if canOfferAll(alternative, settable) {
			return alternative
		}
	}
	return nil
}

func canOfferAll(settings []permit.Setting, settable func(attribute string) bool) bool {
	for _, s := range settings {
		if s.Attribute == permit.AcceptFlag {
			continue // the flag needs no runbook argument
		}
		if !isUsableInRemedy(s) || !settable(s.Attribute) {
			return false
		}
	}
	return true
}

// Preferred returns the runbook arguments that get past a refusal. If ignoring its problem risks an outage, it returns only
// those that say what to do with a guest, such as shutting it down.
func Preferred(r *module.Refusal) []module.Choice {
	if r.Choices == nil {
		return nil
	}
	risky := checks.RisksOutage(r.Problem)
	return lists.Filter(*r.Choices, func(c module.Choice) bool { return c.Preferred && (!risky || setsGuestPolicy(c)) })
}

// NamesToAccept returns the names for --accept that get past a refusal, except those that risk an outage.
func NamesToAccept(r *module.Refusal) (names []string) {
	for _, s := range offeredAlternative(r) {
		if s.Attribute == permit.AcceptFlag && !checks.RisksOutage(s.PlainValue) {
			names = append(names, s.PlainValue)
		}
	}
	return names
}

// offeredAlternative repeats the pick of step 1, but from the refusal alone. Without the runbook, it assumes that task
// attributes can be set if, and only if, the refusal has preferred arguments.
func offeredAlternative(r *module.Refusal) []permit.Setting {
	if r.Override == "" {
		return nil
	}
	override, _ := r.Permission.(permit.Advice) // the settings behind the text r.Override, even if that was reworded since
	canSetAttributes := len(Preferred(r)) > 0
	return FirstOfferable(override.Settings(), func(string) bool { return canSetAttributes })
}
