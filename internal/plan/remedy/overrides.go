package remedy

import (
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/permit"
)

// A refusal may say how to override it, as in "set this attribute, or else pass --accept NAME". Each of these
// alternatives is a list of permit.Setting values: a task attribute or the flag --accept, with its value.
// After the refusal, pxrun prints a remedy: a command that gets past it. This file selects the alternative for that command.
//
// Package runbooks calls FirstOfferable, and marks the runbook arguments for that alternative as Choice.Preferred.

// Preferred returns the runbook arguments that get past a refusal. If its problem risks an outage, only policies for
// guests are offered.
func Preferred(r *module.Refusal) []module.Choice {
	if r.Choices == nil {
		return nil
	}
	risky := checks.RisksOutage(r.Problem)
	return lists.Filter(*r.Choices, func(c module.Choice) bool { return c.Preferred && (!risky || setsGuestPolicy(c)) })
}

// NamesToAccept returns the names for --accept that get past a refusal, except those that risk an outage.
func NamesToAccept(r *module.Refusal) (names []string) {
	if canBeOverridden := r.Override != ""; !canBeOverridden {
		return nil
	}
	// Permission is the structured form of Override. Its settings hold even if that text has been reworded since.
	permission, _ := r.Permission.(permit.Advice)
	// An alternative that also sets task attributes is only usable if the refusal offers runbook arguments for them.
	hasArguments := len(Preferred(r)) > 0
	allOrNoneSettable := func(string) bool { return hasArguments }
	for _, s := range FirstOfferable(permission.Settings(), allOrNoneSettable) {
		if s.Attribute == permit.AcceptFlag && !checks.RisksOutage(s.PlainValue) {
			names = append(names, s.PlainValue)
		}
	}
	return names
}

// FirstOfferable returns the first alternative whose settings a remedy can all offer, or nil. settable says whether a runbook
// argument can set a task attribute.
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
