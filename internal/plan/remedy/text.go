package remedy

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/runbooks/stock"
	"github.com/zclconf/go-cty/cty"
)

// This file builds the options of a remedy: the ways to continue after a refusal without fixing its cause. An option
// accepts problems by their names, or sets runbook arguments ("choices"). It is written in two forms: as a command line
// for this run, and as HCL for the site, which also applies to later runs.

// suggestedDays is how long a suggested accept block lasts.
const suggestedDays = 30

// Invocation describes the command or schedule that started a plan or run. A remedy uses it to build a command line
// and HCL that the user can copy.
type Invocation struct {
	// CommandLine is the original command line, without Accept and Arguments. Resume is the command that resumes the run, and is
	// used if CommandLine is empty.
	CommandLine, Resume string
	// Accept and Arguments are the values of --accept and --arg. Recorded are the names that a resumed run had already.
	Accept, Arguments, Recorded []string
	// Unmatched are the names in Accept that have covered no problem. The text for the site leaves them out.
	Unmatched []string
	// Script says that the runbook is a script. No flag reaches the arguments of the runbooks that it calls.
	Script bool
	// Cluster is empty if the site has only one.
	Runbook, Cluster string
	// BuiltIn says that the runbook takes a defaults block, and HasDefaults that the site has that block for Cluster.
	BuiltIn, HasDefaults bool
	// Schedule is the schedule that supplies arguments, if any. ScheduleSets has the names of those arguments.
	Schedule     string
	ScheduleSets []string
	// SharedRunbook and SharedSchedule say that their arguments reach other clusters too.
	SharedRunbook, SharedSchedule bool
	Today                         time.Time
	// Risk gives the catalogue's risk of accepting a problem. It may be nil.
	Risk func(problem string) string
}

// Flags repeats a flag for each value. Each begins with a space.
func Flags(flag string, values []string) string {
	return strings.Join(lists.Map(values, func(value string) string { return " " + flag + " " + shellescape.Quote(value) }), "")
}

// addOptions completes a remedy with up to two options:
//  1. KindPolicy only sets policies for guests that cannot migrate, such as "shut down vm 100".
//  2. KindAccept also accepts the named problems and makes the other choices. Its command includes the policies.
//
// The remedy's own fields get everything combined.
func (in Invocation) addOptions(r *Remedy, names []string, choices []module.Choice) {
	combined := in.buildOption(KindAccept, names, choices)
	r.Accept, r.Arguments = combined.Accept, combined.Arguments
	r.Flags, r.Command = combined.Flags, combined.Command
	r.Site = combined.Site
	otherChoices := slices.DeleteFunc(slices.Clone(choices), setsGuestPolicy)
	if policies := lists.Filter(choices, setsGuestPolicy); len(policies) > 0 {
		r.Options = append(r.Options, in.buildOption(KindPolicy, nil, policies))
		// The second option shows only the HCL and the risks that it adds to the first. The first already has the
		// command's own overrides, and creates the defaults block. in is a copy, so the caller sees no change.
		in.Accept, in.Arguments = nil, nil
		in.HasDefaults = true
		added := in.buildOption(KindAccept, names, otherChoices)
		combined.Site, combined.Risks = added.Site, added.Risks
	}
	if len(names)+len(otherChoices) > 0 {
		r.Options = append(r.Options, combined)
	}
}

// buildOption adds names and choices to the overrides that the command had.
func (in Invocation) buildOption(kind string, names []string, choices []module.Choice) Option {
	option := Option{Kind: kind, Risks: in.risks(names, choices), Accept: lists.AppendNew(slices.Clone(in.Accept), names...)}
	needed := mergeChoices(choices)
	overrides := arguments{}       // the arguments that get past refusals; stock.Remedy lists those of built-in runbooks
	var ordinaryArguments []string // repeated in the command, but not suggested for the site
	for _, assignment := range in.Arguments {
		name, value := parseArgument(assignment)
		if _, replaced := needed[name]; replaced || stock.Remedy.Includes(name) {
			overrides[name] = value
		} else {
			ordinaryArguments = append(ordinaryArguments, assignment)
		}
	}
	maps.Copy(overrides, needed)
	option.Arguments = overrides.assignments()
	option.Flags = strings.TrimSpace(Flags(permit.AcceptFlag, option.Accept) + Flags("--arg", option.Arguments))
	if in.CommandLine != "" {
		option.Command = in.CommandLine + Flags("--arg", ordinaryArguments) + " " + option.Flags
	} else if in.Resume != "" {
		option.Command = in.Resume + " " + option.Flags
	}
	mayPersist := func(name string) bool { return !slices.Contains(in.Unmatched, name) && !checks.RisksOutage(name) }
	blocks := lists.Map(lists.Filter(option.Accept, mayPersist), in.acceptBlock)
	if len(overrides) > 0 {
		blocks = append(blocks, in.argumentsText(overrides))
	}
	option.Site = string(hclwrite.Format([]byte(strings.Join(blocks, ""))))
	return option
}

// AcceptBlocks is the text for the site that accepts some problems.
func (in Invocation) AcceptBlocks(names []string) string {
	text := strings.Join(lists.Map(names, in.acceptBlock), "")
	return strings.TrimSpace(string(hclwrite.Format([]byte(text))))
}

func (in Invocation) acceptBlock(name string) string {
	until := in.Today.Local().AddDate(0, 0, suggestedDays).Format(time.DateOnly)
	text := fmt.Sprintf("accept %s {\nreason = \"known problem\" # say why\nuntil = %q\n", hclLiteral(cty.StringVal(name)), until)
	if in.Cluster != "" {
		text += "cluster = cluster." + in.Cluster + "\n"
	}
	return text + "}\n"
}

// argumentsText returns HCL that sets the arguments in a place where they take effect and affect no other cluster.
func (in Invocation) argumentsText(a arguments) string {
	setBySchedule := lists.Filter(a.names(), func(name string) bool { return slices.Contains(in.ScheduleSets, name) })
	ownSchedule := in.Schedule != "" && !in.SharedSchedule
	switch {
	case in.BuiltIn && len(setBySchedule) == 0:
		return in.defaultsText(a)
	case ownSchedule && len(in.ScheduleSets) > 0:
		return fmt.Sprintf("# Set in the arguments of schedule %q:\n%s", in.Schedule, a.attributes())
	case ownSchedule:
		return fmt.Sprintf("# Add to schedule %q:\narguments = {\n%s}\n", in.Schedule, a.attributes())
	case in.BuiltIn:
		return fmt.Sprintf("# Schedule %q sets %s for all its clusters. First move that to a defaults block without a cluster.\n%s",
			in.Schedule, strings.Join(setBySchedule, ", "), in.defaultsText(a))
	case in.SharedRunbook:
		return fmt.Sprintf("# Add to a schedule that covers only cluster %s:\narguments = {\n%s}\n", in.Cluster, a.attributes())
	}
	return strings.Join(lists.Map(a.names(), func(name string) string {
		return fmt.Sprintf("# Set in argument %q of runbook %q:\ndefault = %s\n", name, in.Runbook, hclLiteral(a[name]))
	}), "")
}

// defaultsText is a defaults block, or else the lines for the block that the site has already.
func (in Invocation) defaultsText(a arguments) string {
	which, selector := "", ""
	if in.Cluster != "" {
		which = " of cluster " + in.Cluster
		selector = "cluster = cluster." + in.Cluster + "\n"
	}
	if in.HasDefaults {
		return fmt.Sprintf("# Set in the existing block defaults %q%s:\n%s", in.Runbook, which, a.attributes())
	}
	return fmt.Sprintf("defaults %q {\n%s%s}\n", in.Runbook, selector, a.attributes())
}
