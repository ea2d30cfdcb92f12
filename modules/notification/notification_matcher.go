package notification

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

//go:embed notification_matcher.md
var matcherDoc string

type matcherArgs struct {
	Name     string   `hcl:"name,optional" pve:"name,key" doc:"Matcher name (default: the task's name)."`
	Targets  []string `hcl:"targets,optional" pve:"target,array,set" doc:"The targets that receive matching notifications." example:"[\"mail-to-root\"]"`
	Severity []string `hcl:"match_severity,optional" pve:"match-severity,set" doc:"The severities to match, which count as one rule: info, notice, warning, error, unknown."`
	Field    []string `hcl:"match_field,optional" pve:"match-field,array,set" doc:"Rules: exact:FIELD=VALUE,VALUE or regex:FIELD=PATTERN." example:"[\"exact:type=vzdump\"]"`
	Calendar []string `hcl:"match_calendar,optional" pve:"match-calendar,array,set" doc:"Rules that match the node's local time." example:"[\"mon..fri 8:00-17:00\"]"`
	Mode     string   `hcl:"mode,optional" pve:"mode,unset=all" oneof:"all any" doc:"Which rules must match (default at creation: all)."`
	Invert   *bool    `hcl:"invert_match,optional" pve:"invert-match,unset=0" doc:"Send the notifications that do not match."`
	Comment  *string  `hcl:"comment,optional" pve:"comment" doc:"A note."`
	Disabled *bool    `hcl:"disabled,optional" pve:"disable,unset=0" doc:"Whether the matcher is disabled."`
	object.Common
}

// Traits implements traits.Declarer.
func (*matcherArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:         traits.Notifications,
		Rank:          2,
		Part:          traits.Late,
		Import:        traits.Import{Runbook: "notifications", Files: []string{"notifications.cfg"}},
		NotInSnapshot: true,
	}
}

var (
	matchers = &reconcile.Collection{
		Name: "notification_matcher", Noun: "notification matcher", Path: "/cluster/notifications/matchers", Key: "name",
		Items: true, // for the digest
	}
	matcherFields = object.FieldsOf[matcherArgs]()

	severity  = format{lazy.Compile(`^(info|notice|warning|error|unknown)$`), "info, notice, warning, error or unknown"}
	fieldRule = format{lazy.Compile(`^\s*(exact|regex):\w[\w.-]*=`), "exact:FIELD=VALUE or regex:FIELD=PATTERN"}

	day      = `(?:mon|tue|wed|thu|fri|sat|sun|(?:mon|tues|wednes|thurs|fri|satur|sun)day)`
	days     = day + `(?:\.\.` + day + `)?`
	clock    = `0*(1?\d|2[0-3])(?::0*([1-5]?\d))?`
	calendar = lazy.Compile(`(?i)^\s*(?:` + days + `(?:,` + days + `)* *)?` + clock + ` *- *` + clock + `\s*$`)

	// quoted are the parts of a regular expression in which a brace may stand.
	quoted = lazy.Compile(`\\[pPx]\{[^}]*\}|\\[^Q]|\[\^?\]?(\\.|[^\]])*\]|\{\d+(,\d*)?\}`)
)

// ValidateTask checks the task's name where it is that of the matcher.
func (a *matcherArgs) ValidateTask(task string) error { return checkName(a.Name, task, maxName) }

// Validate checks what needs no cluster.
func (a *matcherArgs) Validate() error {
	o, err := matcherFields.Want(*a)
	if slices.Contains(slices.Concat(a.Targets, a.Severity, a.Field), "") {
		err = errors.New("a list has an empty element")
	}
	for _, rule := range a.Calendar {
		err = cmp.Or(err, schema.At("match_calendar", checkCalendar(rule)))
	}
	return cmp.Or(err, checkLines(matcherFields, o.Values, expression), schema.At("options", checkExpression(o.Values)),
		schema.At("match_severity", severity.check(a.Severity...)), schema.At("match_field", fieldRule.check(a.Field...)))
}

func checkCalendar(rule string) error {
	m := calendar.FindStringSubmatch(rule)
	if m == nil {
		return fmt.Errorf("%q is not a time range like 8-17, sat,sun 0:00-23:59 or mon..fri 8:00-17:30", rule)
	}
	minutes := func(hour, minute string) int {
		h, _ := strconv.Atoi(hour)
		n, _ := strconv.Atoi(minute)
		return h*60 + n
	}
	if minutes(m[1], m[2]) > minutes(m[3], m[4]) {
		return fmt.Errorf(`%q ends before it starts: for a range across midnight, use two rules with mode = "any", or use invert_match`, rule)
	}
	return nil
}

// checkRegex refuses what Rust's regex crate does. Go's syntax is nearly the same, but allows \Q and a bare brace.
func checkRegex(pattern string) error {
	_, err := regexp.Compile(pattern)
	if rest := quoted.ReplaceAllString(pattern, ""); err == nil && strings.ContainsAny(rest, `{\`) {
		return errors.New(`\Q is not supported, and a literal { needs a backslash`)
	}
	return err
}

func matcher() module.Module {
	spec := module.Spec{Summary: "Declare which notifications go to which targets", Doc: matcherDoc}
	return reconcile.Define(spec, reconcile.Kind[matcherArgs]{
		Natural: reconcile.KeyOf("conditions and targets",
			"target", "match-severity", "match-field", "match-calendar"),
		Collection: matchers, Protected: builtin, ReadOnly: []string{"origin"}, Known: []string{"delete,array"},
		Wants: wantedMatcher, Diff: diffMatcher, Check: checkMatcher,
		Omit: func(key string, have object.Values) []string {
			if !severalSeverityRules(have, nil) {
				return nil
			}
			delete(have, "match-severity")
			return []string{"notification matcher " + key + " has several severity rules that must all match; they are not imported"}
		},
	})
}

// wantedMatcher spells rules as Proxmox VE returns them.
func wantedMatcher(_ matcherArgs, o object.Object) []object.Object {
	trim(o.Values)
	replaceRules(o.Values)
	for _, name := range []string{"match-field", "match-calendar"} {
		rules := lines(o.Values[name])
		for i := range rules {
			rules[i] = strings.TrimSpace(rules[i])
			if field, list, _ := strings.Cut(rules[i], "="); strings.HasPrefix(field, "exact:") {
				rules[i] = field + "=" + aroundComma.ReplaceAllString(strings.TrimSpace(list), ",")
			}
			o.Values[name] = strings.Join(rules, "\n")
		}
	}
	return []object.Object{o}
}

var aroundComma = lazy.Compile(`\s*,\s*`)

// severalSeverityRules reports whether a matcher's severities are no alternatives: "warning" and "error" as two rules
// that must both match are never true.
func severalSeverityRules(have, want object.Values) bool {
	return len(lines(have["match-severity"])) > 1 && cmp.Or(want["mode"], have["mode"]) != "any"
}

func diffMatcher(have, want object.Values) []object.Difference {
	const name = "match-severity"
	if want[expression] != "" {
		return diffExpression(have, want)
	}
	diffs := matcherFields.Diff(have, want)
	if want[name] != "" && severalSeverityRules(have, want) && matcherFields.Named(name).Same(have[name], want[name]) {
		diffs = append(diffs, object.Difference{Name: name, Have: have[name], Want: want[name]})
	}
	return diffs
}

func checkMatcher(ctx context.Context, s *reconcile.Session, _ matcherArgs, step reconcile.Step) error {
	if err := checkEntry(ctx, s, step, targets); err != nil || step.Want.Absent {
		return err
	}
	if err := guardExpression(ctx, s, step); err != nil || step.Action == "" {
		return err
	}
	for _, rule := range added(step, "match-field") { // Proxmox VE has accepted the others
		if field, pattern, _ := strings.Cut(rule, "="); strings.HasPrefix(field, "regex:") {
			if err := checkRegex(pattern); err != nil {
				return s.Refuse(fmt.Sprintf("%q: %v", rule, err), "a valid regular expression", "correct match_field")
			}
		}
	}
	return s.Needs(ctx, targets, lines(step.Want.Values["target"])...)
}
