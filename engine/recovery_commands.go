package engine

import (
	"cmp"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/internal/plan/salvage"
)

// If the recovery of a cluster refuses to restore a guest, its report suggests next steps. Each step is a text with a command
// line that repeats this run with some arguments changed.
//
// The task gives its advice as a flat list of choices. A choice is either a heading, or a NAME=VALUE setting that belongs to the
// last heading. A command can set each name only once, so a second value starts another step:
//
//	choices:  "use another storage", a=1, b=2, b=3
//	step 1:   "use another storage"  pxrun apply … --arg a=1 --arg b=2
//	step 2:   "use another storage"  pxrun apply … --arg b=3

// commandsForRefusal returns the next steps for a refusal of task n.
func (b *book) commandsForRefusal(n *node, refusal *module.Refusal) (steps []salvage.Way) {
	choices := []module.Choice{{Text: refusal.Fix}}
	if n.task.Choices != nil {
		choices = n.task.Choices(refusal)
	}
	for _, option := range groupRecoveryChoices(choices, refusal) {
		steps = append(steps, salvage.Way{Text: option.text, Command: b.rerunCommand(option.settings...)})
	}
	return steps
}

// recoveryOption is a heading with the settings for one command.
type recoveryOption struct {
	text     string
	settings []string
}

func groupRecoveryChoices(choices []module.Choice, refusal *module.Refusal) (options []*recoveryOption) {
	for _, choice := range choices {
		setting := choice.Arguments
		if isHeading := setting == ""; isHeading {
			options = append(options, &recoveryOption{text: choice.Text})
			continue
		}
		current := options[len(options)-1]
		if setsSameArgument(current.settings, setting) {
			current = &recoveryOption{text: current.text}
			options = append(options, current)
		}
		current.settings = append(current.settings, setting)
		if choice.Override { // The setting overrides a safety check, so that check's remark replaces the heading.
			advice, _ := permit.OverrideOf(refusal)
			current.text = cmp.Or(advice.Remark(), current.text)
		}
	}
	return options
}

// rerunCommand returns the command line that repeats this run. The settings add to the arguments that the user has given, or
// replace them.
func (b *book) rerunCommand(settings ...string) string {
	kept := lists.Filter(b.rb.Given, func(given string) bool { return !setsSameArgument(settings, given) })
	return "pxrun apply " + b.rb.Name + remedy.Flags("--limit", b.limit) + b.commandFlags(slices.Concat(kept, settings))
}

// commandFlags formats NAME=VALUE pairs as flags, and names the cluster if the site has several.
func (b *book) commandFlags(arguments []string) string {
	var flags strings.Builder
	if len(b.rb.Site.Clusters) > 1 {
		flags.WriteString(" --cluster " + b.rb.Cluster.Name)
	}
	for _, argument := range arguments {
		name, value, _ := strings.Cut(argument, "=")
		flags.WriteString(" --arg " + name + "=" + shellescape.Quote(value))
	}
	return flags.String()
}

// setsSameArgument reports whether one of the settings has the same NAME as other.
func setsSameArgument(settings []string, other string) bool {
	return slices.Contains(lists.Map(settings, argumentName), argumentName(other))
}

func argumentName(setting string) string {
	name, _, _ := strings.Cut(setting, "=")
	return name
}
