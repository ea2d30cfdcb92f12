package report

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/reasons"
)

// shortStops is how many guests that stop are named without -v.
const shortStops = 8

// longHostList is the length from which the hosts of the run are not named a second time.
const longHostList = 60

// outlook is what the last lines of a plan say. It is made of the fields of changes and courses, never of their texts or
// the names of modules.
type outlook struct {
	order           []string // of the rolling blocks
	atOnce          int      // the most hosts that may be out together
	late            int      // hosts for which the time does not suffice
	packages, moves int
	reboots         int
	rebootsVary     bool
	work, soak      time.Duration
	excludes        []string // what the time leaves out
	untimed         []string // tasks
	stops           map[string]time.Duration
	possibleStops   folded[string]   // guests, by the condition of their stop
	units           folded[unitStop] // with their hosts
	everyUnit       bool             // no list of units is shortened
	outages         []string
	disks           []PlanItem
	on, off         []PlanItem
	guests          []string            // that move
	routes          map[string][]string // of those guests
	placed          bool                // a course has decided what happens to each guest
	disruptive      []string            // tasks
	interruptions   []string            // the disruptive tasks in plain words
	opaque          []string            // tasks
	deferred        []string            // tasks
	guessed         []string            // tasks: see hasUnknownArguments
	forecast        bool                // some changes are planned anew in the run
	final           []PlanItem
	wayBack         []string
	worthAttention  bool
	belowTable      bool // a table of the nodes has shown what happens
	hosts           func(hosts []string, most int) string
}

func outlookOf(p *engine.Plan) outlook {
	o := outlook{stops: map[string]time.Duration{}, routes: map[string][]string{}, hosts: Look{Whole: true}.hosts}
	timed := map[string]bool{}
	for _, b := range p.Blocks {
		if len(b.Order) == 0 {
			continue
		}
		o.order, o.late, o.worthAttention = append(o.order, b.Order...), o.late+b.Late, true
		if b.Rounds < len(b.Order) {
			o.atOnce = max(o.atOnce, min(b.AtOnce, len(b.Order)))
		}
		o.placed, timed[b.Name] = o.placed || b.Rounds > 0, b.Impact.Takes > 0
		o.work += b.Impact.Takes
		o.soak += b.Soak * time.Duration(cmp.Or(b.Rounds, (len(b.Order)-1)/max(b.AtOnce, 1)+1)-1)
		o.soak += b.LastSoak + b.TrialTime
		o.add(b.Impact)
		o.move(b.Impact.Migrations)
	}
	for _, t := range p.Tasks {
		o.task(stepName(t.Step, p.Runbook), t, timed[t.Block])
	}
	installed, removed := packagesOf(p).names()
	o.packages = len(installed) + len(removed)
	o.final = ListsOf(p).Final
	o.worthAttention = o.worthAttention || len(o.final)+len(o.disruptive)+len(o.stops)+len(o.possibleStops.keys)+len(o.interrupted()) > 0
	return o
}

func (o *outlook) add(i module.Impact) {
	o.moves += i.Moves
	o.excludes, o.outages = lists.AppendNew(o.excludes, i.Excludes...), lists.AppendNew(o.outages, i.Outages...)
	for _, s := range i.Stops {
		if s.If != "" {
			o.possibleStops.add(s.If, s.Guest)
			continue
		}
		o.stops[s.Guest] = max(o.stops[s.Guest], cmp.Or(s.For, unknownTime))
	}
}

func (o *outlook) move(migrations []module.Moved) {
	for _, m := range migrations {
		if m.Guest = strings.ReplaceAll(m.Guest, " ", hard); o.routes[m.Guest] == nil {
			o.guests, o.routes[m.Guest] = append(o.guests, m.Guest), []string{m.From}
		}
		o.routes[m.Guest] = append(o.routes[m.Guest], m.To)
	}
}

// moving says where each guest goes. Of a rollout over several nodes, a short plan only names the first guests.
func (o outlook) moving(most int, arrow string) (lines []string) {
	if len(o.order) > 1 && most == shortStops {
		return []string{hostList(o.guests, most)}
	}
	var routes folded[string]
	for _, guest := range o.guests {
		routes.add(strings.Join(o.routes[guest], arrow), guest)
	}
	for _, route := range routes.keys {
		lines = append(lines, route+": "+strings.Join(routes.on[route], ", "))
	}
	return lines
}

// named lists items in one text, those of the same hosts together.
func (o outlook) named(items []PlanItem) string {
	var byHosts []PlanItem
	for _, item := range items {
		byHosts = withItem(byHosts, PlanItem{Text: o.hosts(item.Hosts, 3)}, item.Text)
	}
	var parts []string
	for _, group := range byHosts {
		var kinds []PlanItem // "HA for vm:100, vm:101"
		for _, text := range group.Hosts {
			last := strings.LastIndex(text, " ") + 1
			kinds = withItem(kinds, PlanItem{Text: text[:last]}, text[last:])
		}
		for _, kind := range kinds {
			parts = append(parts, strings.TrimSuffix(kind.Text+strings.Join(kind.Hosts, ", ")+" on "+group.Text, " on "))
		}
	}
	return strings.Join(parts, "; ")
}

// unknownTime sorts before every estimate.
const unknownTime = time.Duration(math.MaxInt64)

// task adds a task. timed says that the estimate of its block covers it.
func (o *outlook) task(name string, t engine.TaskPlan, timed bool) {
	if t.Module == "assert" || t.Module == "debug" { // it changes nothing, and takes no time
		return
	}
	if t.Deferred != "" || len(deferredHosts(t)) > 0 {
		o.deferred, o.untimed = append(o.deferred, name), append(o.untimed, name)
	} else if hasUnknownArguments(t) {
		o.guessed = append(o.guessed, name)
	}
	takes := map[string]time.Duration{}
	var longest, sum time.Duration
	for c := range eachChange(t) {
		if unexpected(c.Change) {
			continue
		}
		o.add(c.Impact)
		if c.Impact.Unit != "" {
			o.units.add(unitStopOf(c), c.Host)
		}
		if !timed { // or else the course has them
			o.move(c.Impact.Migrations)
		}
		for _, disk := range c.Impact.Disks {
			o.disks = withItem(o.disks, PlanItem{Text: disk}, c.Host)
		}
		where := c.Host
		if c.Setting || len(t.Hosts) < len(t.On) { // it holds for the cluster, on whichever node it is made
			where = ""
		}
		if c.Impact.On != "" {
			o.on = withItem(o.on, PlanItem{Text: c.Impact.On}, where)
		}
		if c.Impact.Off != "" {
			o.off = withItem(o.off, PlanItem{Text: c.Impact.Off}, where)
		}
		o.forecast = o.forecast || c.Predicted != ""
		if c.Action == module.Reboot {
			reboot, _ := c.Intent.(module.PlannedReboot)
			unsure := c.Predicted != "" && reboot.Likelihood == module.RebootPossible
			o.reboots, o.rebootsVary = o.reboots+1, o.rebootsVary || unsure
		}
		if c.Impact.WayBack != "" {
			o.wayBack = lists.AppendNew(o.wayBack, c.Impact.WayBack)
		}
		if c.Impact.Opaque {
			o.opaque = lists.AppendNew(o.opaque, name)
		}
		losesData := c.Action == module.Delete || c.Final != "" && c.Action != module.Run // a Run may also cut a node's power
		removal := c.Risk == module.RiskDestructive && losesData                          // "Cannot be undone" has it
		risky := c.Risk != module.RiskNone && !removal
		isCertain := func(s module.Stop) bool { return s.If == "" }
		named := slices.ContainsFunc(c.Impact.Stops, isCertain) || c.Impact.Unit != "" // guests and units have lines of their own
		if (risky && !named) || c.Action == module.Reboot {
			o.disruptive = lists.AppendNew(o.disruptive, name)
			o.interruptions = lists.AppendNew(o.interruptions, cmp.Or(summary.Stage(t.Module), `the task "`+name+`"`))
		}
		if c.Impact.Takes == 0 && (!timed || c.Impact.Opaque) {
			o.untimed = lists.AppendNew(o.untimed, name)
		}
		if c.Code == reasons.Soak {
			o.soak += c.Impact.Takes
			continue
		}
		takes[c.Host] += c.Impact.Takes
		longest, sum = max(longest, takes[c.Host]), sum+c.Impact.Takes
	}
	switch {
	case timed:
	case t.Block != "", strings.HasPrefix(t.Module, "ceph_"): // Ceph's daemons restart one node after another
		o.work += sum
	default:
		o.work += longest
	}
}

func (o outlook) sequence() string {
	switch {
	case len(o.order) == 1:
		return o.order[0] + " only"
	case o.atOnce > 1:
		return fmt.Sprintf("%s, up to %d at a time", o.hosts(o.order, 4), o.atOnce)
	}
	return o.hosts(o.order, 4) + ", one at a time"
}

func (o outlook) what() string {
	var parts []string
	if len(o.order) > 0 {
		parts = append(parts, o.sequence())
	}
	if o.late > 0 {
		parts = append(parts, "not enough time for "+Count(o.late, "host"))
	}
	if o.packages > 0 {
		parts = append(parts, Count(o.packages, "package"))
	}
	switch {
	case o.rebootsVary:
		parts = append(parts, "up to "+Count(o.reboots, "reboot"))
	case o.reboots > 0:
		parts = append(parts, Count(o.reboots, "reboot"))
	}
	if o.moves > 0 {
		parts = append(parts, Count(o.moves, "migration"))
	}
	for i := 1; i < len(parts); i++ {
		parts[i] = strings.ReplaceAll(parts[i], " ", hard)
	}
	return strings.Join(parts, "; ")
}

func (o outlook) duration() string {
	text := "unknown"
	if o.work > 0 {
		text = "about " + roughly(o.work+o.soak)
	}
	if o.soak > 0 {
		text += " (including " + roughly(o.soak) + " of soak time)"
	}
	excludes := o.excludes
	if len(o.untimed) > 0 && o.work > 0 {
		excludes = append(slices.Clip(excludes), Count(len(o.untimed), "task")+" without an estimate")
	}
	if len(excludes) > 0 {
		text += ", plus " + strings.Join(excludes, " and ")
	}
	if o.rebootsVary && o.work > 0 {
		text += "; much less if no reboot is needed"
	}
	return text
}

// interrupted names what stops besides guests.
func (o outlook) interrupted() []string {
	return append(unitLines(o.units, o.everyUnit), o.outages...)
}

// stopping names the guests that stop, the longest first, then the units, and the tasks that may interrupt a service.
func (o outlook) stopping(most int) []string {
	guests := slices.SortedFunc(maps.Keys(o.stops), func(a, b string) int { return cmp.Or(cmp.Compare(o.stops[b], o.stops[a]), cmp.Compare(a, b)) })
	span := func(i int) string {
		if o.stops[guests[i]] == unknownTime {
			return "an unknown time"
		}
		return strings.ReplaceAll("about "+roughly(o.stops[guests[i]]), " ", hard)
	}
	var text strings.Builder
	if len(guests) > 1 {
		text.WriteString(Count(len(guests), "guest") + ": ")
	}
	for i, guest := range guests {
		if i == most {
			fmt.Fprintf(&text, "%d more for at most %s", len(guests)-i, span(i))
			break
		}
		text.WriteString(strings.ReplaceAll(guest, " ", hard))
		if i+1 < min(len(guests), most) && span(i+1) == span(i) {
			text.WriteString(", ")
			continue
		}
		text.WriteString(" for " + span(i) + "; ")
	}
	var lines []string
	outages := o.interrupted()
	services := "Node services are interrupted during " + strings.Join(o.interruptions, " and ") + "."
	switch {
	case len(guests) > 0:
		lines = append(lines, strings.TrimSuffix(text.String(), "; "))
	case len(o.possibleStops.keys) > 0:
	case o.placed && len(outages) == 0 && len(o.disruptive) > 0:
		return []string{"No guest stops. " + services}
	case o.placed:
		lines = append(lines, "No guest stops.")
	case len(o.disruptive)+len(outages) == 0:
		lines = append(lines, "no known interruptions")
	}
	for _, condition := range o.possibleStops.keys {
		lines = append(lines, "A guest stops only if "+condition+": "+hostList(o.possibleStops.on[condition], most))
	}
	lines = append(lines, outages...)
	switch {
	case len(o.disruptive) == 0:
	case o.placed:
		lines = append(lines, services)
	default:
		lines = append(lines, "Services may be interrupted during "+strings.Join(o.interruptions, " and ")+".")
	}
	return lines
}

func (o outlook) irreversible() []string {
	if len(o.final)+len(o.wayBack) == 0 {
		return []string{"nothing, as far as pxrun can determine"}
	}
	lines := make([]string, len(o.final))
	for i, item := range o.final {
		all := slices.Equal(slices.Sorted(slices.Values(item.Hosts)), slices.Sorted(slices.Values(o.order)))
		switch names := o.hosts(item.Hosts, 3); {
		case len(item.Hosts) == 0:
			lines[i] = item.Text
		case len(item.Hosts) > 1 && len(names) > longHostList && all && len(o.order) <= 4: // sequence names four
			lines[i] = item.Text + " (all " + Count(len(item.Hosts), "host") + " above)"
		default:
			lines[i] = item.Text + " (" + names + ")"
		}
	}
	return lines
}

// taskNoun precedes a list of task names, so that they are not read as words of the sentence.
func taskNoun(names []string) string {
	if len(names) == 1 {
		return "task "
	}
	return "tasks "
}

func (o outlook) unknown() []string {
	var lines []string
	if len(o.opaque) > 0 {
		lines = append(lines, "whether the commands in "+taskNoun(o.opaque)+strings.Join(o.opaque, ", ")+" stop or delete anything")
	}
	if len(o.deferred) > 0 {
		lines = append(lines, "the changes of "+taskNoun(o.deferred)+o.hosts(o.deferred, manyTasks))
	}
	if len(o.guessed) > 0 {
		lines = append(lines, "the exact changes of "+taskNoun(o.guessed)+o.hosts(o.guessed, manyTasks)+", whose arguments depend on earlier results")
	}
	return lines
}

// outlook writes the rows below the total.
func (v *planView) outlook(o outlook) {
	most := math.MaxInt
	if v.short {
		most = shortStops
	}
	o.hosts = v.hosts
	o.everyUnit = v.Whole && !v.Summary
	o.wayBack = lists.Map(o.wayBack, v.Advice)
	o.rows(most, v.pick(" → ", " -> "), func(label string, r role, text string) { v.hanging("  "+pad(v.paint(strong, label), 18), r, text) })
}

// rows gives the lines of the summary. Only the first line of a row has its label. Times and what stops are for a plan
// that interrupts or destroys something, or goes from host to host.
func (o outlook) rows(most int, arrow string, line func(label string, r role, text string)) {
	row := func(label string, r role, texts ...string) {
		for _, text := range texts {
			if text != "" {
				line(label, r, text)
				label = ""
			}
		}
	}
	if o.worthAttention && !o.belowTable {
		row("What happens", plain, o.what())
	}
	row("Disks used", caution, o.named(o.disks))
	row("Turned on", plain, o.named(o.on))
	row("Turned off", caution, o.named(o.off))
	row("What migrates", plain, o.moving(most, arrow)...)
	if !o.worthAttention {
		if len(o.disks)+len(o.on)+len(o.off)+len(o.guests)+len(o.guessed) > 0 { // or else the plan would seem complete
			row("Not known", caution, o.unknown()...)
		}
		return
	}
	stops, final := plain, plain
	if len(o.stops)+len(o.interrupted()) > 0 {
		stops = caution
	}
	if len(o.final) > 0 {
		final = caution
	}
	row("How long", plain, o.duration())
	row("What stops", stops, o.stopping(most)...)
	row("Rollback", plain, o.wayBack...)
	row("Cannot be undone", final, o.irreversible()...)
	row("Not known", caution, o.unknown()...)
}

// warnings writes those of all changes and courses, each once. With -v, those of a course are among its notes.
func (v *planView) warnings() {
	var items []PlanItem
	for _, t := range v.plan.Tasks {
		for c := range eachChange(t) {
			for _, text := range c.Impact.Warnings {
				items = withItem(items, PlanItem{Text: text}, c.Host)
			}
		}
	}
	for _, b := range v.plan.Blocks {
		for _, text := range b.Impact.Warnings {
			if v.short && b.Rounds > 0 || b.Showing == nil || !slices.Contains(b.Showing.Notes, text) {
				items = withItem(items, PlanItem{Text: text}, "")
			}
		}
	}
	if len(items) > 0 {
		v.paragraph()
	}
	for _, item := range items {
		if len(item.Hosts) > 0 {
			item.Text = v.hosts(item.Hosts, 3) + ": " + item.Text
		}
		v.hanging(v.paint(caution, "!")+" ", plain, v.Advice(item.Text))
	}
}

// roughly is an estimate as exact as it can be: 40 s, 12 min, 2 h 10 min.
func roughly(d time.Duration) string {
	switch {
	case d < 90*time.Second && d != time.Minute:
		return fmt.Sprintf("%.0f s", d.Seconds())
	case d < 2*time.Hour:
		return fmt.Sprintf("%.0f min", d.Minutes())
	}
	d = d.Round(10 * time.Minute)
	return strings.TrimSuffix(fmt.Sprintf("%d h %d min", int(d.Hours()), int(d.Minutes())%60), " 0 min")
}

// unexpected reports whether a change is a reboot that the plan only allows for.
func unexpected(c module.Change) bool {
	reboot, _ := c.Intent.(module.PlannedReboot)
	return reboot.Likelihood == module.RebootNotExpected
}
