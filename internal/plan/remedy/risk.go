package remedy

import (
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// When pxrun offers a way to continue despite a refusal, it also states the risk. Such a way is either a runbook
// argument (a module.Choice), whose risk is listed here, or the acceptance of a named problem, whose risk
// Invocation.Risk supplies.

// choiceRisks are by module.Choice.Kind.
var choiceRisks = map[string]string{
	"auto":                 "Disks are copied, and containers restart. Guests that cannot leave quickly may stay down with their node, or block its removal.",
	"restart_container":    "The containers are down while they are stopped, migrated and started again. Set the argument containers to cover new ones.",
	"migrate_with_disks":   "Copying the disks takes time, loads the network and needs space on the target.",
	"shutdown":             "The guests stay down until their node is back.",
	"leave":                "The guests stop when their node reboots or shuts down.",
	"may_stop":             "These guests may end up stopped.",
	"ignore_options":       "The migration fails if the guest needs something that only its node has.",
	"overcommit":           "Memory or space can run out, which can crash guests.",
	"allow_quorum_loss":    "While one node is down, no guest can be started or changed on the other node.",
	"allow_removals":       "These packages are removed.",
	"allow_different":      "Guests may fail to migrate to a node with older versions.",
	"allow_other_versions": "The node gets versions that the plan did not show.",
	"allow_rejected":       "Versions that were rolled back are installed again.",
	"hold":                 "The held packages get no fixes, and may not work with the upgraded packages.",
	"min_free_root":        "An installation may fail halfway.",
	"min_free_boot":        "An installation may fail halfway.",
	"abandon":              "The local disks of these guests are lost with the node.",
}

// ChoiceRisk says what a choice can cost. It is empty for a harmless fix.
func ChoiceRisk(c module.Choice) string {
	if risk, known := choiceRisks[c.Kind]; known || !c.Override {
		return risk
	}
	return "The problem remains, and this check no longer stops the run."
}

func (in Invocation) riskOf(problem string) string {
	if in.Risk == nil {
		return ""
	}
	return in.Risk(problem)
}

// risks has one line for all problems and choices with the same risk.
func (in Invocation) risks(names []string, choices []module.Choice) []string {
	var texts []string
	subjects := map[string][]string{}
	note := func(subject, text string) {
		if text != "" {
			texts = lists.AppendNew(texts, text)
			subjects[text] = lists.AppendNew(subjects[text], subject)
		}
	}
	for _, name := range names {
		note(name, in.riskOf(name))
	}
	for _, c := range choices {
		note(c.Kind, ChoiceRisk(c))
	}
	return lists.Map(texts, func(text string) string { return strings.Join(subjects[text], ", ") + ": " + text })
}
