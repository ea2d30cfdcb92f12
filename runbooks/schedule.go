package runbooks

import (
	"cmp"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/hcl/v2"
	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/internal/app/schedule"
	"github.com/pxrun/pxrun/internal/base/cron"
	"github.com/pxrun/pxrun/internal/base/diag"
	"github.com/pxrun/pxrun/internal/base/input"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/zclconf/go-cty/cty"
)

// Schedule is a schedule block.
type Schedule struct {
	schedule.Schedule
	Timezone string // "" for that of the machine
	// Ping is the URL of a monitor; nil without one, and empty if its secret was not read.
	Ping  *secret.String
	Range diag.Range

	laterCron string // Cron in the waves after the first
}

var (
	scheduleSchema = &hcl.BodySchema{
		Attributes: []hcl.AttributeSchema{
			{Name: "runbook", Required: true}, {Name: "cluster"}, {Name: "cron", Required: true}, {Name: "timezone"}, {Name: "window"},
			{Name: "arguments"}, {Name: "missed"}, {Name: "enabled"}, {Name: "ping"}, {Name: "action"}, {Name: "undeclared"},
			{Name: "clusters"}, {Name: "later_waves"}, {Name: "limit"},
		},
		Blocks: []hcl.BlockHeaderSchema{{Type: "blackout"}, {Type: "approval"}, {Type: "after"}},
	}
	blackoutSchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "dates"}, {Name: "calendar"}}}
	approvalSchema = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "ask"}, {Name: "before"}, {Name: "timeout"}}}
	afterSchema    = &hcl.BodySchema{Attributes: []hcl.AttributeSchema{{Name: "schedule", Required: true}, {Name: "days"}, {Name: "same_versions"}}}
)

// scheduleLoader remembers what schedules share: a timer reads hundreds of them every minute.
type scheduleLoader struct {
	*loader
	zones     map[string]*time.Location
	calendars map[[2]string]schedule.Blackout // by path and zone
	declared  map[string][]*Variable          // arguments, by runbook
}

func (l *loader) loadSchedules() {
	sl := scheduleLoader{l, map[string]*time.Location{"": time.Local}, map[[2]string]schedule.Blackout{}, map[string][]*Variable{}}
	for _, name := range l.decls.schedules.order {
		l.schedules = append(l.schedules, sl.schedule(name, l.decls.schedules.byName[name])...)
	}
	sl.checkAfter()
}

func (l scheduleLoader) schedule(name string, b *hcl.Block) []Schedule {
	content, diags := contentOf(b, scheduleSchema)
	l.report(diags)
	s := Schedule{Schedule: schedule.Schedule{Name: name, Enabled: true}, Range: b.DefRange}
	s.Folder = filepath.Base(filepath.Dir(safefile.Absolute(l.src.open(b.DefRange.Filename))))
	if attr, ok := content.Attributes["runbook"]; ok {
		s.Runbook = l.scheduledRunbook(attr.Expr)
	}
	if clusters, several := l.clusters(s, content); several {
		return l.schedulesPerCluster(s, content, clusters)
	}
	s.Cluster = l.cluster(s, content.Attributes["cluster"])
	l.rejectLaterWaves(content)
	return []Schedule{l.evaluate(s, content)}
}

// clusters are those of a schedule that has several: its own, or else those of its runbook.
func (l scheduleLoader) clusters(s Schedule, content *hcl.BodyContent) (clusters []string, several bool) {
	var bound []string
	b, own := l.decls.runbooks.get(s.Runbook)
	if own {
		bound = l.allowedClusters(b)
	}
	attr := content.Attributes["clusters"]
	if attr == nil {
		return bound, own && l.clustersToBuildFor(b) != nil && content.Attributes["cluster"] == nil
	}
	l.report(rejectConflictingAttributes(attr, content, "cluster"))
	clusters = l.selectClusters(attr)
	for _, c := range clusters {
		l.report(rejectOtherCluster(s.Runbook, bound, c, "this schedule", attr.Range))
	}
	return clusters, true
}

// evaluate completes a schedule that has its runbook and its cluster.
func (l scheduleLoader) evaluate(s Schedule, content *hcl.BodyContent) Schedule {
	a := l.attributes(content, scope{cluster: l.skeleton.clusterBy[s.Cluster]})
	s.Arguments = l.arguments(s, a)
	s.Limit = l.limit(s, a)
	l.timing(&s, a)
	l.action(&s, a)
	if _, ok := content.Attributes["ping"]; ok {
		s.Ping, l.optional = &secret.String{}, true // the monitor reports a ping that stays away, so no run waits for its secret
		l.readMessageURL(a, "ping", s.Ping)
		l.optional = false
	}
	for _, inner := range content.Blocks {
		switch {
		case inner.Type == "blackout":
			s.Blackout = append(s.Blackout, l.loadBlackout(inner, s)...)
		case inner.Type == "approval" && s.Approval == nil:
			s.Approval = l.loadApproval(inner)
		case inner.Type == "after" && s.After == nil:
			s.After = l.loadAfter(inner)
		default:
			l.report(diag.Error("Duplicate block", fmt.Sprintf("A schedule can have at most one %s block.", inner.Type), inner.DefRange))
		}
	}
	return s
}

// limit returns the hosts to which a schedule is limited, or nil. An empty selection is an error, because it would mean all hosts.
func (l scheduleLoader) limit(s Schedule, a attributes) []string {
	v, at, _ := a.value("limit")
	if v.IsNull() {
		return nil
	}
	hosts, diags := selectHosts(l.site, v, placesIn(a.from["limit"].Expr))
	l.report(diags)
	usable, wanted := hosts, "host"
	if c := l.skeleton.clusterBy[s.Cluster]; c != nil && !l.withoutCluster(s.Runbook) && (IsBuiltIn(s.Runbook) || l.installsUpdates(s.Runbook)) {
		usable, wanted = sharedHosts(hosts, c.nodeNames()), "node of the cluster "+c.name
	}
	if len(usable) == 0 && !diags.HasErrors() {
		l.report(diag.Error("Invalid schedule", `The argument "limit" selects no `+wanted+`. To run on all hosts, remove "limit".`, at))
	}
	return slices.Sorted(slices.Values(hosts))
}

func (l scheduleLoader) timing(s *Schedule, a attributes) {
	if at, ok := a.text("cron", &s.Cron); ok {
		l.checkCron(s.Cron, at)
	}
	s.laterCron = s.Cron
	if at, ok := a.text("later_waves", &s.laterCron); ok {
		l.checkCron(s.laterCron, at)
	}
	at, _ := a.text("timezone", &s.Timezone)
	if s.Location = l.zones[s.Timezone]; s.Location == nil {
		zone, err := input.Zone(s.Timezone)
		if err != nil {
			l.report(diag.Error(diag.Unknown("time zone"),
				fmt.Sprintf("%q is not a known time zone such as \"Europe/Berlin\" or \"UTC\".", s.Timezone), at))
		}
		l.zones[s.Timezone], s.Location = zone, cmp.Or(zone, time.UTC)
	}
	a.duration("window", &s.Window)
	a.flag("enabled", &s.Enabled)
	missed := ""
	a.oneOf("missed", &missed, languageWords["schedule.missed"]...)
	s.CatchUp = missed == "run"
}

func (l scheduleLoader) action(s *Schedule, a attributes) {
	action := ""
	a.oneOf("action", &action, languageWords["schedule.action"]...)
	s.Drift = action == "drift"
	if b, own := l.decls.runbooks.get(s.Runbook); own && s.Drift && hasScript(b) {
		l.report(diag.Error("Drift check not supported for scripts", scriptHasNoState, a.from["action"].Range))
	}
	if a.flag("undeclared", &s.Undeclared); s.Undeclared && !s.Drift {
		l.report(diag.Error("Invalid schedule", `The argument "undeclared" requires action = "drift".`, a.from["undeclared"].Range))
	}
}

func (l scheduleLoader) checkCron(text string, at hcl.Range) {
	times, err := cron.Parse(text)
	if err != nil {
		l.report(diag.Error("Invalid cron expression",
			fmt.Sprintf(`%q: %v. Use a cron line such as "0 2 * * SUN", or a calendar event such as "sun 02:00".`, text, err), at))
		return
	}
	for _, warning := range times.Warnings {
		l.report(diag.Warning("Ambiguous cron expression", fmt.Sprintf("%q: %s.", text, warning), at))
	}
}

// nameReference reads KIND.NAME as a name; "" if it is wrong. usage says how it is written.
func (l *loader) nameReference(expr hcl.Expression, kind string, known []string, usage string) string {
	t, diags := hcl.AbsTraversalForExpr(expr)
	name, ok := "", false
	if !diags.HasErrors() && t.RootName() == kind && len(t) == 2 {
		name, ok = step(t, 1)
	}
	if !ok {
		l.report(diag.Error("Invalid "+kind, usage, expr.Range()))
		return ""
	}
	if unknown := l.checkStep(t, kind, known); unknown != nil {
		l.report(unknown)
		return ""
	}
	return name
}

// cluster is the cluster that a schedule names, else that of its runbook.
func (l scheduleLoader) cluster(s Schedule, attr *hcl.Attribute) string {
	b, own := l.decls.runbooks.get(s.Runbook)
	if attr != nil {
		c := l.clusterReference(attr)
		if c == nil {
			return ""
		}
		if own {
			l.report(l.ownClusterOf(b).requireSameCluster(c.name, "this schedule", attr.Range))
			l.report(rejectOtherCluster(s.Runbook, l.clustersToBuildFor(b), c.name, "this schedule", attr.Range))
		}
		return c.name
	}
	if own {
		content, _ := contentOf(b, runbookSchema) // reported with the runbook
		var c *clusterDecl
		if l.quietly(func() { c = l.runbookCluster(content, b.Body) }); c != nil {
			return c.name
		}
		return ""
	}
	if l.withoutCluster(s.Runbook) {
		return ""
	}
	names := l.skeleton.clusterNames()
	if len(names) == 1 {
		return names[0]
	}
	if s.Runbook != "" {
		l.report(diag.Warning("Schedule without a cluster",
			fmt.Sprintf("The runbook %q requires a cluster, so this schedule will fail. Add cluster = cluster.<name>.", s.Runbook), s.Range))
	}
	return ""
}

// quietly reads something again whose problems were reported already.
func (l *loader) quietly(read func()) {
	known, errors := len(l.diags), l.errors
	read()
	l.diags, l.errors = l.diags[:known], errors
}

// arguments checks the arguments of a schedule against its runbook, and writes them as --arg takes them.
func (l scheduleLoader) arguments(s Schedule, a attributes) (texts []string) {
	var values map[string]cty.Value
	a.object("arguments", &values)
	b, ok := l.decls.runbooks.get(s.Runbook)
	if !ok && len(values) > 0 {
		b, ok = l.stockRunbook(s.Runbook)
	}
	if !ok {
		return nil
	}
	declared, known := l.declared[s.Runbook]
	if !known {
		content, _ := contentOf(b, runbookSchema) // reported with the runbook
		l.quietly(func() { declared = l.declareArguments(content) })
		l.declared[s.Runbook] = declared
	}
	for _, v := range declared {
		if _, set := values[v.Name]; !set && v.Default == cty.NilVal {
			l.report(diag.Warning("Missing argument", fmt.Sprintf("The runbook %q needs the argument %q, so this schedule will fail. "+
				"Add the argument to \"arguments\" in the schedule block.", s.Runbook, v.Name), s.Range))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		value, at := values[name], a.from["arguments"].Expr.Range()
		switch i := slices.Index(namesOf(declared), name); {
		case i < 0:
			l.report(unknownArgument(s.Runbook, name, wordsOf(value), declared, at))
		case value.ContainsMarked() || declared[i].Sensitive:
			l.report(diag.Error("Secret argument", fmt.Sprintf("%s must not be secret, because the arguments of a schedule are recorded on the nodes. "+
				"Use secret.<name> inside the runbook instead.", name), at))
		case value.IsWhollyKnown() && !value.IsNull():
			l.report(declared[i].accept(given{value: value, from: "the schedule", at: at}, l.functions(declared[i].Range.Filename)))
			if l.isBuiltIn(declared[i].Range.Filename) {
				l.report(refuseBootWarnings(s.Runbook, name, value, at))
			}
			texts = append(texts, name+"="+argumentText(value))
		}
	}
	return texts
}

func argumentText(v cty.Value) string {
	if v.Type() == cty.String {
		return v.AsString()
	}
	return string(hclwrite.TokensForValue(v).Bytes())
}
