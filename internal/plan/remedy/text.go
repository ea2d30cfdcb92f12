package remedy

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/zclconf/go-cty/cty"
)

// suggestedDays is how long a suggested accept block lasts.
const suggestedDays = 30

// Invocation says how a plan or run was asked for.
type Invocation struct {
	// Again repeats the command, without Accept and Arguments. Resume continues its run, and is used if Again is empty.
	Again, Resume string
	// Accept and Arguments are the values of --accept and --arg. Recorded are the names that a resumed run had already.
	Accept, Arguments, Recorded []string
	// Unmatched are the names in Accept that have covered no problem. The text for the site leaves them out.
	Unmatched []string
	// Script says that the runbook is a script. No flag reaches the arguments of the runbooks that it calls.
	Script bool
	// Cluster is empty if the site has only one.
	Runbook, Cluster string
	// BuiltIn says that the runbook takes a defaults block, and HasDefaults that the site has that block.
	BuiltIn, HasDefaults bool
	// Schedule, if set, gives the runbook the arguments that ScheduleSets names.
	Schedule     string
	ScheduleSets []string
	Today        time.Time
}

// Flags repeats a flag for each value. Each begins with a space.
func Flags(flag string, values []string) string {
	return strings.Join(lists.Map(values, func(value string) string { return " " + flag + " " + shellescape.Quote(value) }), "")
}

// write completes a remedy with the arguments that its refusals need.
func (in Invocation) write(r *Remedy, needed arguments) {
	overrides := arguments{}
	var others []string
	for _, assignment := range in.Arguments {
		name, value := parseArgument(assignment)
		if _, replaced := needed[name]; replaced || slices.Contains(routine, name) {
			overrides[name] = value
		} else {
			others = append(others, assignment)
		}
	}
	maps.Copy(overrides, needed)
	r.Arguments = overrides.assignments()
	r.Flags = strings.TrimSpace(Flags(permit.AcceptFlag, r.Accept) + Flags("--arg", r.Arguments))
	if in.Again != "" {
		r.Command = in.Again + Flags("--arg", others) + " " + r.Flags
	} else if in.Resume != "" {
		r.Command = in.Resume + " " + r.Flags
	}
	isUsed := func(name string) bool { return !slices.Contains(in.Unmatched, name) }
	blocks := lists.Map(lists.Filter(r.Accept, isUsed), in.acceptBlock)
	if len(overrides) > 0 {
		blocks = append(blocks, in.argumentsText(overrides))
	}
	r.Site = string(hclwrite.Format([]byte(strings.Join(blocks, ""))))
}

// AcceptBlocks is the text for the site that accepts some problems.
func (in Invocation) AcceptBlocks(names []string) string {
	text := strings.Join(lists.Map(names, in.acceptBlock), "")
	return strings.TrimSpace(string(hclwrite.Format([]byte(text))))
}

func (in Invocation) acceptBlock(name string) string {
	until := in.Today.Local().AddDate(0, 0, suggestedDays).Format(time.DateOnly)
	text := fmt.Sprintf("accept %s {\nreason = \"known problem\" # say why\nuntil = %q\n", source(cty.StringVal(name)), until)
	if in.Cluster != "" {
		text += "cluster = cluster." + in.Cluster + "\n"
	}
	return text + "}\n"
}

// argumentsText is a defaults block, or else the lines for a block that the site has already.
func (in Invocation) argumentsText(a arguments) string {
	hidesDefaults := slices.ContainsFunc(a.names(), func(name string) bool { return slices.Contains(in.ScheduleSets, name) })
	defaultsFit := in.BuiltIn && in.Cluster == "" && !hidesDefaults
	caution := ""
	if in.Cluster != "" {
		caution = "# These values apply to every cluster, not only to " + in.Cluster + ".\n"
	}
	switch inSchedule := in.Schedule != "" && !defaultsFit; {
	case inSchedule && len(in.ScheduleSets) > 0:
		return fmt.Sprintf("# Set in the arguments of schedule %q:\n%s", in.Schedule, a.attributes())
	case inSchedule:
		return fmt.Sprintf("# Add to schedule %q:\narguments = {\n%s}\n", in.Schedule, a.attributes())
	case !in.BuiltIn:
		return caution + strings.Join(lists.Map(a.names(), func(name string) string {
			return fmt.Sprintf("# Set in argument %q of runbook %q:\ndefault = %s\n", name, in.Runbook, source(a[name]))
		}), "")
	case in.HasDefaults:
		return fmt.Sprintf("%s# Set in the existing block defaults %q:\n%s", caution, in.Runbook, a.attributes())
	}
	return fmt.Sprintf("%sdefaults %q {\n%s}\n", caution, in.Runbook, a.attributes())
}

// Lines are the remedy for a terminal or a message. r may be nil.
func (r *Remedy) Lines() (lines []string) {
	if r == nil {
		return nil
	}
	lead := "Remedy: to continue without a fix, "
	if len(r.Obstacles) > 0 {
		lines = append(lines, "Remedy: first resolve these problems:")
		for _, o := range r.Obstacles {
			lines = lists.AppendNew(lines, "  - "+o.String())
		}
		lead = "Then, to continue despite the other problems, "
	}
	action := "run:"
	if r.Command == "" {
		action = "add these flags:"
	}
	lines = append(lines, lead+action, "  "+cmp.Or(r.Command, r.Flags), "Or add the following to the site, so that it also applies to later runs:")
	for line := range strings.Lines(r.Site) {
		lines = append(lines, "  "+strings.TrimSuffix(line, "\n"))
	}
	return lines
}
