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

// Suppose that a module refuses a task with the advice "set force = true". If the task is in a built-in runbook, the user cannot
// edit it, and can only pass arguments. This file rewrites the setting "force = true" according to advice.argumentFor["force"]:
//
//	"hurry"    The task has `force = arg.hurry`. The setting becomes "hurry = true", or "--arg hurry=true".
//	""         No argument sets the attribute. A note tells the user to copy the runbook.
//	no entry   The task has no such attribute. The setting stays as it is.
//
// The type advice (advice.go) holds that map for one task. A refusal can have two pieces of advice: a fix, which removes the
// cause, and an override, which accepts the risk. Both are text. permit.FixOf and permit.OverrideOf say where the module has
// put settings in that text.

// rewriteFix translates the fix in the refusal of a built-in task.
func (a advice) rewriteFix(r *module.Refusal) string {
	return a.translate(r.Fix, permit.FixOf(r).Settings())
}

func (a advice) rewriteOverride(r *module.Refusal) string {
	return a.translate(r.Override, a.overrideSettings(r))
}

// translate rewrites the settings in a piece of advice. Each setting s is the substring original[s.From:s.To].
func (a advice) translate(original string, settings []permit.Setting) string {
	var withoutArgument []string
	text, copiedUpTo := "", 0
	for _, s := range a.knownSettings(settings) {
		setting := original[s.From:s.To]
		if argument := a.argumentFor[s.Attribute]; argument != "" {
			setting = a.rewriteSetting(setting, s, argument)
		} else if !slices.Contains(withoutArgument, s.Attribute) {
			withoutArgument = append(withoutArgument, s.Attribute)
		}
		text += original[copiedUpTo:s.From] + setting
		copiedUpTo = s.To
	}
	text = makeFlagsPasteable(text + original[copiedUpTo:])
	if len(withoutArgument) > 0 {
		text += fmt.Sprintf(" (%s can be set only in your own copy of the runbook: pxrun runbooks show %s)",
			strings.Join(withoutArgument, ", "), a.runbook)
	}
	return text
}

// rewriteSetting turns the text of s into an assignment to the argument.
func (a advice) rewriteSetting(text string, s permit.Setting, argument string) string {
	if a.asFlags {
		// A flag replaces the whole argument, so a suggested list must repeat the current elements.
		return "--arg " + argument + "=" + flagValue(a.withCurrentElements(argument, s.Value))
	}
	return argument + text[len(s.Attribute):]
}

// knownSettings drops the settings that have no entry in a.argumentFor.
func (a advice) knownSettings(settings []permit.Setting) []permit.Setting {
	return lists.Filter(settings, func(s permit.Setting) bool {
		_, known := a.argumentFor[s.Attribute]
		return known
	})
}

// The next two functions find the settings in a piece of advice. pxrun's own modules attach them to the refusal. A third-party
// module gives only text, which has to be parsed. Such a module can occur only in the site's own tasks (see advice.choices).

func (a advice) fixSettings(r *module.Refusal) []permit.Setting {
	settings := permit.FixOf(r).Settings()
	if len(settings) == 0 && a.isForSiteTask() {
		return prose.ParseForeignAdvice(r.Fix).Settings()
	}
	return settings
}

func (a advice) overrideSettings(r *module.Refusal) []permit.Setting {
	override, isAttached := permit.OverrideOf(r)
	if !isAttached && a.isForSiteTask() {
		return prose.ParseForeignAdvice(r.Override).Settings()
	}
	return override.Settings()
}
