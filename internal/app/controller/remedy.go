package controller

import (
	"cmp"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"github.com/pxrun/pxrun/internal/app/explain"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
)

// When a safety check refuses a run, pxrun prints a remedy, which lists the ways to continue. The user may repeat the command
// with --accept PROBLEM or another --arg, or make that choice permanent in the site's files. Package remedy words this advice.
// This file tells it how the run was started, so that the suggested commands and blocks can be pasted as they are.

// describeInvocation describes the session for package remedy. command is the pxrun subcommand, such as "apply".
func (s *session) describeInvocation(command string) remedy.Invocation {
	in := remedy.Invocation{Accept: s.req.Accept, Today: s.c.Now(), Script: s.script != nil, Risk: explain.Risk}
	if isResume := s.past != nil; isResume {
		in.Recorded = slices.Concat(s.run.Meta().Accept, s.req.translatedAccept) // the problems that the run had already accepted
	}
	if s.book == nil {
		return in
	}
	s.addRunbookToInvocation(&in)
	sch := s.originSchedule()
	addScheduleToInvocation(&in, sch)
	s.addCommandsToInvocation(&in, command, sch)
	return in
}

// addRunbookToInvocation lets a remedy suggest an edit of the runbook's defaults. In a site with several clusters, the advice
// must be about the session's cluster only.
func (s *session) addRunbookToInvocation(in *remedy.Invocation) {
	in.Runbook = s.book.Name
	in.BuiltIn, in.HasDefaults = s.doc.TakesDefaults(in.Runbook)
	if s.book.Cluster == nil || len(s.doc.Site.Clusters) < 2 {
		return
	}
	in.Cluster = s.book.Cluster.Name
	_, in.HasDefaults = s.doc.ClusterDefaults(in.Runbook, in.Cluster)
	in.SharedRunbook = len(runbookInfo(s.doc, in.Runbook).Clusters) > 1
	concernsCluster := func(problem string) bool {
		host, known := s.doc.Site.Host(checks.NodeOf(problem))
		return !known || host.Cluster == in.Cluster
	}
	in.Accept = lists.Filter(in.Accept, concernsCluster)
}

// originSchedule is the schedule that gave the run its arguments, or the zero value.
func (s *session) originSchedule() runbooks.Schedule {
	name := s.req.ArgumentsSchedule
	if s.past != nil {
		name = cmp.Or(name, s.run.Meta().Schedule)
	}
	return lists.First(s.doc.Schedules, func(sch runbooks.Schedule) bool { return sch.Name == name })
}

// addScheduleToInvocation lets a remedy suggest an edit of the schedule block. A block with several clusters yields a schedule
// for each of them, and Family is then the block's name.
func addScheduleToInvocation(in *remedy.Invocation, sch runbooks.Schedule) {
	in.Schedule = cmp.Or(sch.Family, sch.Name)
	in.SharedSchedule = sch.Family != "" && in.Cluster != ""
	in.ScheduleSets = lists.Map(sch.Arguments, assignedName) // the NAME of each NAME=VALUE
}

// addCommandsToInvocation lets a remedy suggest the same command again, or a resume.
func (s *session) addCommandsToInvocation(in *remedy.Invocation, command string, sch runbooks.Schedule) {
	userArguments := lists.Without(s.req.Arguments, sch.Arguments...)
	in.Arguments = lists.Filter(userArguments, func(argument string) bool { return !s.sensitiveArgument(argument) })
	switch command {
	case "plan":
		in.Again = s.repeatCommand(sch.Name, userArguments)
	case "apply", "run", "resume":
		in.Resume = "pxrun resume " + s.run.ID() + s.c.Hint(s.req)
		if isNewRun := s.past == nil; isNewRun {
			in.Again = s.repeatCommand(sch.Name, userArguments)
		}
	}
}

// repeatCommand returns a command line that starts the same work again. Of the user's arguments, it has only the sensitive ones,
// as NAME=... without their values. The remedy appends the other arguments and --accept.
func (s *session) repeatCommand(scheduleName string, userArguments []string) string {
	r := s.req
	if r.Script.File != "" { // The command line of a script file may contain secrets.
		return ""
	}
	var options SavedPlan // No plan is saved. The type is used because it can format its fields as flags.
	if scheduleName == "" {
		options = SavedPlan{Cluster: r.Cluster, Limit: r.Limit, Tags: r.Tags, SkipTags: r.SkipTags, Only: r.Only}
	}
	options.Vars = r.Vars
	options.VarFiles, _ = Absolute(r.VarFiles) // cannot fail, since the site was loaded from these paths
	for _, argument := range lists.Filter(userArguments, s.sensitiveArgument) {
		options.Args = append(options.Args, assignedName(argument)+"=...")
	}
	words := lists.Map(s.commandWithoutFlags(scheduleName), shellescape.Quote)
	siteFlags := s.c.Hint(r)
	return strings.Join(append(words, options.flags()...), " ") + siteFlags
}

func (s *session) commandWithoutFlags(scheduleName string) []string {
	onlyPlans := !s.hasJournal && !s.req.beforeApply
	switch {
	case scheduleName != "" && onlyPlans:
		return []string{"pxrun", "schedule", "plan", scheduleName}
	case scheduleName != "":
		return []string{"pxrun", "schedule", "run", scheduleName}
	case onlyPlans:
		return []string{"pxrun", "plan", s.book.Name}
	}
	return []string{"pxrun", "apply", s.book.Name}
}

// Hint returns the flags with which a suggested command finds the site and its runs from any folder, such as " -i /srv/site --lab".
func (c *Controller) Hint(r Request) string {
	paths, err := Absolute(r.Paths())
	if err != nil {
		paths = r.Paths()
	}
	var flags strings.Builder
	for _, p := range (Request{Files: paths}).Paths() {
		flags.WriteString(" -i " + shellescape.Quote(p))
	}
	if r.Lab {
		flags.WriteString(" --lab")
	}
	return flags.String() + c.Flags
}

// SiteFlags make a suggested command find the site of a recorded run. They start with a space.
func SiteFlags(m journal.Meta) string {
	files := lists.Map(m.VarFiles, func(file string) string { return " --var-file " + shellescape.Quote(file) })
	return new(Controller).Hint(Request{Files: m.Files, Lab: m.Lab}) + strings.Join(files, "")
}

// CommandFlags returns the flags that select the site (Hint) and its variables in a suggested command. A --var's value is
// never printed.
func (c *Controller) CommandFlags(r Request) string {
	files, _ := Absolute(r.VarFiles) // cannot fail, since the site was loaded from these paths
	vars := lists.Map(r.Vars, func(v string) string { return assignedName(v) + "=..." })
	return c.Hint(r) + remedy.Flags("--var-file", lists.AppendNew([]string{}, files...)) + remedy.Flags("--var", vars)
}

// ClusterFlag keeps a suggested command to one cluster of a site that has several.
func ClusterFlag(cluster string, clustersInSite int) string {
	if clustersInSite < 2 {
		return ""
	}
	return remedy.Flags("--cluster", strings.Fields(cluster)) // no flag for ""
}

// AcceptBlocks returns the "accept" blocks that the user can paste into the site to accept the named problems of a cluster.
func (c *Controller) AcceptBlocks(site *inventory.Site, cluster string, names ...string) string {
	in := remedy.Invocation{Today: c.Now()}
	if len(site.Clusters) > 1 {
		in.Cluster = cluster
	}
	return in.AcceptBlocks(names)
}

// acceptances returns the problems that the user has accepted, in such blocks or with --accept. An acceptance can expire, but
// it lasts for the resume of a run that has already made changes.
func (s *session) acceptances() []checks.Acceptance {
	at := s.c.Now()
	if s.past != nil && s.past.Changes > 0 {
		at = s.run.Meta().Created
	}
	return checks.InForce(slices.Concat(s.doc.Acceptances, checks.FromFlags(s.req.Accept)), at)
}
