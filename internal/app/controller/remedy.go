package controller

import (
	"cmp"
	"slices"
	"strings"

	"al.essio.dev/pkg/shellescape"

	"github.com/pxrun/pxrun/internal/app/explain"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/remedy"
	"github.com/pxrun/pxrun/inventory"
	"github.com/pxrun/pxrun/runbooks"
)

// After a refusal, pxrun prints a remedy: ways to continue, such as the same command with --accept. Package remedy
// words that advice. This file tells it how the run was started, so that the suggested commands can be pasted. An
// acceptance is the user's decision to continue despite one named problem.

// acceptances returns the acceptances in force. An acceptance that expires during a run lasts until the run is
// finished.
func (s *session) acceptances() []checks.Acceptance {
	at := s.c.Now()
	if s.past != nil && s.past.Changes > 0 {
		at = s.run.Meta().Created
	}
	return checks.InForce(slices.Concat(s.doc.Acceptances, checks.FromFlags(s.req.Accept)), at)
}

// describeInvocation is what the engine needs to word a remedy.
func (s *session) describeInvocation(command string) remedy.Invocation {
	in := remedy.Invocation{Accept: s.req.Accept, Today: s.c.Now(), Script: s.script != nil, Risk: explain.Risk}
	if s.past != nil {
		in.Recorded = s.run.Meta().Accept // the problems that the run had accepted before this resume
	}
	if s.book == nil {
		return in
	}

	// A remedy may suggest an edit of the runbook's defaults block. It must know whether other clusters share that edit.
	in.Runbook = s.book.Name
	in.BuiltIn, in.HasDefaults = s.doc.TakesDefaults(in.Runbook)
	if s.book.Cluster != nil && len(s.doc.Site.Clusters) > 1 {
		in.Cluster = s.book.Cluster.Name
		_, in.HasDefaults = s.doc.ClusterDefaults(in.Runbook, in.Cluster)
		in.SharedRunbook = len(runbookInfo(s.doc, in.Runbook).Clusters) > 1
		in.Accept = lists.Filter(in.Accept, func(name string) bool { // one command may cover several clusters
			host, known := s.doc.Site.Host(checks.NodeOf(name))
			return !known || host.Cluster == in.Cluster
		})
	}

	// The same applies to the arguments of a schedule block. Family is the name of a block with several clusters.
	sch := s.originSchedule()
	in.Schedule = cmp.Or(sch.Family, sch.Name)
	in.SharedSchedule = sch.Family != "" && in.Cluster != ""
	in.ScheduleSets = lists.Map(sch.Arguments, assignedName) // the names of the arguments that the schedule sets

	// A remedy may also suggest a command: the same one again, or a resume.
	typed := lists.Filter(s.req.Arguments, func(argument string) bool { return !slices.Contains(sch.Arguments, argument) })
	in.Arguments = lists.Filter(typed, func(argument string) bool { return !s.sensitiveArgument(argument) })
	switch command {
	case "plan":
		in.CommandLine = s.repeatCommand(sch.Name, typed)
	case "apply", "run", "resume":
		in.Resume = "pxrun resume " + s.run.ID() + s.c.Hint(s.req)
		if s.past == nil {
			in.CommandLine = s.repeatCommand(sch.Name, typed)
		}
	}
	return in
}

// originSchedule is the schedule that gave the run its arguments, or the zero value.
func (s *session) originSchedule() runbooks.Schedule {
	name := s.req.ArgumentsSchedule
	if s.past != nil {
		name = cmp.Or(name, s.run.Meta().Schedule)
	}
	return lists.First(s.doc.Schedules, func(sch runbooks.Schedule) bool { return sch.Name == name })
}

// repeatCommand starts the same work again. It lacks --accept and the public arguments, which a remedy adds.
func (s *session) repeatCommand(scheduleName string, typed []string) string {
	r := s.req
	verb, scheduleVerb := "plan", "plan"
	if s.hasJournal || r.beforeApply {
		verb, scheduleVerb = "apply", "run"
	}
	words := []string{"pxrun", verb, s.book.Name}
	// No plan is saved here. The type only serves to format these options as flags.
	given := SavedPlan{Cluster: r.Cluster, Limit: r.Limit, Tags: r.Tags, SkipTags: r.SkipTags, Only: r.Only}
	switch {
	case r.Script.File != "": // its words may hold secrets
		return ""
	case scheduleName != "":
		words = []string{"pxrun", "schedule", scheduleVerb, scheduleName}
		given = SavedPlan{}
	}
	given.Vars = r.Vars
	given.VarFiles, _ = Absolute(r.VarFiles) // cannot fail, since the site was loaded from these paths
	for _, argument := range lists.Filter(typed, s.sensitiveArgument) {
		given.Args = append(given.Args, assignedName(argument)+"=...")
	}
	return strings.Join(append(lists.Map(words, shellescape.Quote), given.flags()...), " ") + s.c.Hint(r)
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
