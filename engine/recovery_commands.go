package engine

import (
	"cmp"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/plan/salvage"
)

// The report of a cluster's recovery tells the user how to continue with each guest that was refused. Each way to continue
// (salvage.NextStep) is a text and a command line. The command repeats this run's arguments (Runbook.Given), with some changed.

// commandsForRefusal converts the fix and the override of a refusal into commands that the user can run.
//
// The task gives them as a flat list of choices, in which each text is followed by its arguments. For example, the list
// "use another storage", a=1, b=2, b=3 gives two ways with that text: one with "--arg a=1 --arg b=2", and one with "--arg b=3".
func (b *book) commandsForRefusal(n *node, refusal *module.Refusal) (ways []salvage.NextStep) {
	choices := []module.Choice{{Text: refusal.Fix}}
	if n.task.Choices != nil {
		choices = n.task.Choices(refusal)
	}
	// A choice without arguments starts a new way to continue. The choices after it add arguments to that way's command.
	var settings []string
	for _, c := range choices {
		if c.Arguments == "" {
			settings = nil
			ways = append(ways, salvage.NextStep{Text: c.Text})
		} else {
			if slices.Contains(lists.Map(settings, argumentName), argumentName(c.Arguments)) { // a second value needs its own command
				settings = nil
				ways = append(ways, ways[len(ways)-1])
			}
			settings = append(settings, c.Arguments)
		}
		way := &ways[len(ways)-1]
		way.Command = b.rerunCommand(settings...)
		if c.Override && c.Arguments != "" { // The argument overrides a safety check, so prefer that check's own remark.
			p, _ := permit.OverrideOf(refusal)
			way.Text = cmp.Or(p.Remark(), way.Text)
		}
	}
	return ways
}

// rerunCommand returns the command line that repeats this run. settings are NAME=VALUE pairs that add or replace
// arguments.
func (b *book) rerunCommand(settings ...string) string {
	kept := lists.Filter(b.rb.Given, func(given string) bool {
		return !slices.Contains(lists.Map(settings, argumentName), argumentName(given))
	})
	return "pxrun apply " + b.rb.Name + b.commandFlags(slices.Concat(kept, settings))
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

func argumentName(setting string) string {
	name, _, _ := strings.Cut(setting, "=")
	return name
}
