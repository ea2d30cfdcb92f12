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

// Suppose that an upgrade is refused because vm 100 cannot migrate and a service has failed. The remedy then offers two
// options for continuing without a fix:
//  1. KindPolicy sets a policy for the guest, such as shutdown.
//  2. KindAccept does that too, and also overrides everything else: here it accepts the failed service.
//
// This file writes each option in two forms: as a command line for this run, and as HCL for the site, which also applies to
// later runs. Throughout, names are the problems to pass to --accept, and choices are the runbook arguments to pass to --arg.

// Invocation describes the command or schedule that started a plan or run. A remedy uses it to build a command line
// and HCL that the user can copy.
type Invocation struct {
	// Again is the original command line, without Accept and Arguments. Resume is the command that resumes the run, and is
	// used if Again is empty.
	Again, Resume string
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

// addOptions gives a remedy those of the two options that it needs. The remedy's own fields get everything combined.
// safer are the guest policies that the second option does not need, because it overcommits memory instead.
func (in Invocation) addOptions(r *Remedy, names []string, choices, safer []module.Choice) {
	combined := in.buildOption(KindAccept, names, choices)
	r.Accept, r.Arguments = combined.Accept, combined.Arguments
	r.Flags, r.Command = combined.Flags, combined.Command
	r.Site = combined.Site

	policies := lists.Filter(choices, setsGuestPolicy)
	otherChoices := slices.DeleteFunc(slices.Clone(choices), setsGuestPolicy)
	second := combined
	if all := slices.Concat(policies, safer); len(all) > 0 {
		r.Options = append(r.Options, in.buildOption(KindPolicy, nil, all))
	}
	if len(policies) > 0 {
		// The second option keeps the complete command, but does not repeat the HCL and the risks of the first.
		rest := in.afterPolicyOption().buildOption(KindAccept, names, otherChoices)
		second.Site, second.Risks = rest.Site, rest.Risks
	}
	if len(names)+len(otherChoices) > 0 {
		r.Options = append(r.Options, second)
	}
}

// afterPolicyOption returns the invocation as if the user had copied the first option's HCL into the site. The site then has
// a defaults block and the original command's overrides, so the second option's HCL need not repeat them.
func (in Invocation) afterPolicyOption() Invocation {
	in.Accept, in.Arguments = nil, nil
	in.HasDefaults = true
	return in
}

// buildOption adds names and choices to the overrides that the original command had.
func (in Invocation) buildOption(kind string, names []string, choices []module.Choice) Option {
	option := Option{Kind: kind, Risks: in.risks(names, choices), Accept: lists.AppendNew(slices.Clone(in.Accept), names...)}
	overrides, ordinary := in.argumentsWith(mergeChoices(choices))
	option.Arguments = overrides.assignments()
	option.Flags = strings.TrimSpace(Flags(permit.AcceptFlag, option.Accept) + Flags("--arg", option.Arguments))
	if in.Again != "" {
		option.Command = in.Again + Flags("--arg", ordinary) + " " + option.Flags
	} else if in.Resume != "" {
		option.Command = in.Resume + " " + option.Flags
	}
	option.Site = in.siteHCL(option.Accept, overrides)
	return option
}

// argumentsWith adds the needed arguments to those of the original command. It separates the overrides, which get past
// refusals and are also suggested for the site, from the ordinary arguments, which the command only repeats.
func (in Invocation) argumentsWith(needed arguments) (overrides arguments, ordinary []string) {
	overrides = arguments{}
	for _, assignment := range in.Arguments {
		name, value := parseArgument(assignment)
		// In guest_upgrade and recover, "guests" is no map of policies. As a default, it would select these guests in every run.
		selectsGuests := name == "guests" && !value.Type().IsObjectType()
		if _, isNeeded := needed[name]; isNeeded || stock.Remedy.Includes(name) && !selectsGuests { // stock lists the built-in runbooks' overrides
			overrides[name] = value
		} else {
			ordinary = append(ordinary, assignment)
		}
	}
	maps.Copy(overrides, needed)
	return overrides, ordinary
}

// Flags repeats a flag for each value. Each begins with a space.
func Flags(flag string, values []string) string {
	return strings.Join(lists.Map(values, func(value string) string { return " " + flag + " " + shellescape.Quote(value) }), "")
}

// siteHCL returns an option as HCL. It leaves out the names that have matched no problem, or that risk an outage.
func (in Invocation) siteHCL(names []string, overrides arguments) string {
	var blocks []string
	for _, name := range names {
		if !slices.Contains(in.Unmatched, name) && !checks.RisksOutage(name) {
			blocks = append(blocks, in.acceptBlock(name))
		}
	}
	if len(overrides) > 0 {
		blocks = append(blocks, in.argumentsText(overrides))
	}
	return string(hclwrite.Format([]byte(strings.Join(blocks, ""))))
}

// AcceptBlocks is the text for the site that accepts some problems.
func (in Invocation) AcceptBlocks(names []string) string {
	text := strings.Join(lists.Map(names, in.acceptBlock), "")
	return strings.TrimSpace(string(hclwrite.Format([]byte(text))))
}

// suggestedDays is how long a suggested accept block lasts.
const suggestedDays = 30

func (in Invocation) acceptBlock(name string) string {
	until := in.Today.Local().AddDate(0, 0, suggestedDays).Format(time.DateOnly)
	text := fmt.Sprintf("accept %s {\nreason = \"known problem\" # say why\nuntil = %q\n", hclLiteral(cty.StringVal(name)), until)
	if in.Cluster != "" {
		text += "cluster = cluster." + in.Cluster + "\n"
	}
	return text + "}\n"
}

// argumentsText returns HCL that sets the arguments in a place where they take effect and affect no other cluster. It
// prefers these places:
//  1. the defaults block of a built-in runbook, unless the schedule sets the same arguments;
//  2. the schedule, if it covers only this cluster;
//  3. a place that the user must first separate from the other clusters, if the schedule or the runbook is shared;
//  4. the declarations of the arguments in the site's own runbook.
func (in Invocation) argumentsText(a arguments) string {
	setBySchedule := lists.Common(a.names(), in.ScheduleSets)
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
