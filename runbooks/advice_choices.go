package runbooks

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/remedy"
)

// A module that refuses a task suggests a fix, which removes the cause, or an override, which accepts the risk. This file
// turns both into options that the user can select. If the task has `force = arg.hurry`, the advice "set force = true" gives:
//
//	{Text: "set hurry = true"}                                the whole advice, for reading
//	{Text: "hurry", Kind: "force", Arguments: "hurry=true"}   one option for each setting in it
//
// If one runbook calls another, the user can only set the arguments of the outermost one, so the options name those.

// choices returns the options for the fix of a refusal, followed by those for its override.
func (a advice) choices(r *module.Refusal) []module.Choice {
	a.flags = false                     // options are selected, not pasted into a shell
	override, _ := permit.OverrideOf(r) // an override that is only text yields no preferred settings
	settable := func(attribute string) bool { return outermostArgument(a.passed, a.arguments[attribute]) != "" }
	preferred := remedy.FirstOfferable(override.Settings(), settable)
	fixes := a.choicesIn(r.Fix, a.fixSettings(r))
	overrides := a.choicesIn(r.Override, a.overrideSettings(r), preferred...)
	for i := range overrides {
		overrides[i].Override = true
	}
	return append(fixes, overrides...)
}

// choicesIn returns one choice with the whole translated text, and then one for each setting that an argument of the
// outermost runbook can make.
func (a advice) choicesIn(advised string, settings []permit.Setting, preferred ...permit.Setting) []module.Choice {
	if advised == "" {
		return nil
	}
	all := []module.Choice{{Text: a.translate(advised, settings)}}
	for _, s := range a.knownSettings(settings) {
		argument := a.arguments[s.Attribute]
		userArgument := outermostArgument(a.passed, argument)
		if userArgument == "" {
			continue // the user cannot make this setting with an argument
		}
		c := module.Choice{
			Text: userArgument, Kind: s.Attribute, Preferred: slices.Contains(preferred, s),
			Arguments: userArgument + "=" + argumentValue(a.withCurrentElements(argument, s.Value)),
		}
		if remedy.IsGuestPolicy(s.PlainValue) { // such as "shutdown", which says more than the attribute's name
			c.Kind = s.PlainValue
		}
		all = append(all, c)
	}
	return all
}
