package runbooks

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/prose"
)

// A module that refuses a task suggests a fix, which removes the cause, or an override, which accepts the risk. Both are
// texts that may contain settings, such as "force = true". A permit.Setting has the position of one setting in the text.
//
// The user cannot edit the tasks of a built-in runbook. So if the task has `force = arg.hurry`, this file rewrites the setting
// to "--arg hurry=true" for the command line, and to "hurry = true" elsewhere. advice.arguments maps "force" to "hurry".

func (a advice) rewriteFix(r *module.Refusal) string {
	return a.translate(r.Fix, permit.FixOf(r).Settings())
}

func (a advice) rewriteOverride(r *module.Refusal) string {
	return a.translate(r.Override, a.overrideSettings(r))
}

// translate replaces each setting in the text advised with the argument that sets its attribute. If an attribute has no
// argument, a note tells the user to copy the runbook.
func (a advice) translate(advised string, settings []permit.Setting) string {
	var missing []string
	text, copiedUpTo := "", 0
	for _, s := range a.knownSettings(settings) {
		argument := a.arguments[s.Attribute]
		equalsValue := advised[s.From+len(s.Attribute) : s.To] // " = value"
		replacement := argument + equalsValue
		switch {
		case argument == "":
			replacement = advised[s.From:s.To]
			if !slices.Contains(missing, s.Attribute) {
				missing = append(missing, s.Attribute)
			}
		case a.flags:
			// A flag replaces the whole argument, so a suggested list must repeat the current elements.
			replacement = "--arg " + argument + "=" + flagValue(a.withCurrentElements(argument, s.Value))
		}
		text += advised[copiedUpTo:s.From] + replacement
		copiedUpTo = s.To
	}
	text = makeFlagsPasteable(text + advised[copiedUpTo:])
	if len(missing) > 0 {
		text += fmt.Sprintf(" (%s can be set only in your own copy of the runbook: pxrun runbooks show %s)",
			strings.Join(missing, ", "), a.runbook)
	}
	return text
}

// knownSettings keeps the settings whose attribute is in a.arguments.
func (a advice) knownSettings(settings []permit.Setting) []permit.Setting {
	return lists.Filter(settings, func(s permit.Setting) bool {
		_, known := a.arguments[s.Attribute]
		return known
	})
}

// overrideSettings returns the settings that a refusal's override suggests. Built-in modules give them as values. Only a
// task of the site can use a third-party module, whose override is text.
func (a advice) overrideSettings(r *module.Refusal) []permit.Setting {
	override, isValue := permit.OverrideOf(r)
	if !isValue && a.isForSiteTask() {
		override = prose.ParseForeignAdvice(r.Override)
	}
	return override.Settings()
}

// fixSettings is overrideSettings for the fix.
func (a advice) fixSettings(r *module.Refusal) []permit.Setting {
	settings := permit.FixOf(r).Settings()
	if len(settings) == 0 && a.isForSiteTask() {
		return prose.ParseForeignAdvice(r.Fix).Settings()
	}
	return settings
}
