package runbooks

import (
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/remedy"
)

// Suppose that a task has `force = arg.hurry`, and its module refuses with the advice "set force = true". Code that offers this
// advice to the user needs it as data. This file therefore turns it into a list of choices:
//
//	{Text: "set hurry = true"}                                first the whole advice, for reading
//	{Text: "hurry", Kind: "force", Arguments: "hurry=true"}   then each setting in it, as an argument of the runbook
//
// A refusal can have two pieces of advice: a fix, which removes the cause, and an override, which accepts the risk.

// choices returns the choices for the fix of a refusal, followed by those for its override.
func (a advice) choices(r *module.Refusal) []module.Choice {
	a.asFlags = false // The texts say "hurry = true", and not "--arg hurry=true".
	preferred := a.preferredSettings(r)
	fixes := a.choicesIn(r.Fix, a.fixSettings(r), nil)
	overrides := a.choicesIn(r.Override, a.overrideSettings(r), preferred)
	for i := range overrides {
		overrides[i].Override = true
	}
	return append(fixes, overrides...)
}

// preferredSettings selects the settings for the command that pxrun suggests after a refusal. An override may list
// alternatives, as in "set A, or else set B and C". The first one that such a command can offer is preferred.
func (a advice) preferredSettings(r *module.Refusal) []permit.Setting {
	override, _ := permit.OverrideOf(r) // It is empty if the module has given its override as plain text.
	return remedy.FirstOfferable(override.Settings(), a.userCanSet)
}

// choicesIn returns the choices for one piece of advice. settings are those that its text mentions.
func (a advice) choicesIn(text string, settings, preferred []permit.Setting) []module.Choice {
	if text == "" {
		return nil
	}
	choices := []module.Choice{{Text: a.translate(text, settings)}}
	for _, s := range a.knownSettings(settings) {
		if a.userCanSet(s.Attribute) {
			choice := a.choiceFor(s)
			choice.Preferred = slices.Contains(preferred, s)
			choices = append(choices, choice)
		}
	}
	return choices
}

// choiceFor converts one setting. Its Kind is the guest policy that it selects, such as "shutdown", or else its attribute.
func (a advice) choiceFor(s permit.Setting) module.Choice {
	name := a.userArgumentFor(s.Attribute)
	value := a.withCurrentElements(a.argumentFor[s.Attribute], s.Value) // A suggested list extends the argument's current list.
	choice := module.Choice{Text: name, Kind: s.Attribute, Arguments: name + "=" + argumentValue(value)}
	if remedy.IsGuestPolicy(s.Word) {
		choice.Kind = s.Word
	}
	return choice
}

func (a advice) userCanSet(attribute string) bool { return a.userArgumentFor(attribute) != "" }

// userArgumentFor returns the argument with which the user sets an attribute, or "". For "force", that is "hurry". But if the
// user has started another runbook, which calls this one with `hurry = arg.urgent`, it is "urgent".
func (a advice) userArgumentFor(attribute string) string {
	return outermostArgument(a.passed, a.argumentFor[attribute])
}
