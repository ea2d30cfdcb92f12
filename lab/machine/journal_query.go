package machine

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/lab/internal/lists"
)

const allLines = -1

// journalQuery is what journalctl is asked for.
type journalQuery struct {
	conditions     []func(record) bool
	last           int
	reverse, quiet bool
	output         string
	fields         []string
}

func (q *journalQuery) where(condition func(record) bool) {
	q.conditions = append(q.conditions, condition)
}

func (q *journalQuery) selects(r record) bool {
	for _, holds := range q.conditions {
		if !holds(r) {
			return false
		}
	}
	return true
}

func (m *Machine) journalQuery(opts flags, terms []string) (journalQuery, error) {
	q := journalQuery{last: opts.number("n", allLines), output: opts.last("o")}
	q.quiet = opts.has("q") || q.output == "cat" || q.output == "json"
	searchesBackwards := opts.has("g") && q.last != allLines && !opts.has("f")
	q.reverse = opts.has("r") || searchesBackwards
	for _, list := range opts.all("output-fields") {
		q.fields = append(q.fields, strings.Split(list, ",")...)
	}
	if units := lists.Map(opts.all("u"), canonicalUnit); len(units) > 0 {
		q.where(func(r record) bool {
			return slices.ContainsFunc(units, func(pattern string) bool { return matches(pattern, r.Unit) })
		})
	}
	if opts.has("t") {
		q.where(func(r record) bool { return slices.Contains(opts.all("t"), r.Ident) })
	}
	if opts.has("p") {
		level := priorityOf(opts.last("p"))
		q.where(func(r record) bool { return r.Priority <= level })
	}
	if opts.has("k") {
		q.where(func(r record) bool { return r.transport == "kernel" })
	}
	err := errors.Join(
		q.limit(opts.last("S"), m.Now(), time.Time.Before),
		q.limit(opts.last("U"), m.Now(), time.Time.After),
		q.inBoot(opts, m.journal.all()),
		q.match(terms),
		q.grep(opts.last("g")),
	)
	return q, err
}

// limit leaves out the records that lie beyond a time.
func (q *journalQuery) limit(text string, now time.Time, beyond func(time.Time, time.Time) bool) error {
	if text == "" {
		return nil
	}
	at, ok := parseDate(text, now)
	if !ok && strings.HasPrefix(text, "-") {
		var ago time.Duration
		ago, ok = duration(strings.TrimSuffix(strings.TrimSuffix(text[1:], "in"), "ec"))
		at = now.Add(-ago)
	}
	if !ok {
		return fmt.Errorf("Failed to parse timestamp: %s", text)
	}
	at = at.Round(time.Microsecond)
	q.where(func(r record) bool { return !beyond(r.Time, at) })
	return nil
}

// inBoot applies -b, which -k implies.
func (q *journalQuery) inBoot(opts flags, records []record) error {
	name := opts.last("b")
	if !opts.has("b", "k") || name == "all" {
		return nil
	}
	boots := slices.Compact(lists.Map(records, func(r record) string { return r.boot }))
	index := slices.Index(boots, name)
	if len(name) != len(boots[0]) {
		index = opts.number("b", 0) - 1
		if index < 0 {
			index += len(boots)
		}
	}
	if index < 0 || index >= len(boots) {
		return fmt.Errorf("No journal boot entry found for the specified boot (%s)", name)
	}
	q.where(func(r record) bool { return r.boot == boots[index] })
	return nil
}

var fieldName = regexp.MustCompile(`^_?[A-Z0-9][A-Z0-9_]*$`)

// match applies terms FIELD=value. Those of one field are alternatives, and so are the groups between "+".
func (q *journalQuery) match(terms []string) error {
	groups := []map[string][]string{{}}
	for i, term := range terms {
		group := groups[len(groups)-1]
		if term == "+" {
			if len(group) == 0 || i == len(terms)-1 {
				return errors.New(`"+" can only be used between terms`)
			}
			groups = append(groups, map[string][]string{})
			continue
		}
		name, value, ok := strings.Cut(term, "=")
		if !ok || !fieldName.MatchString(name) {
			return fmt.Errorf("Failed to add match '%s': Invalid argument", term)
		}
		group[name] = append(group[name], value)
	}
	q.where(func(r record) bool { return slices.ContainsFunc(groups, r.has) })
	return nil
}

func (r record) has(fields map[string][]string) bool {
	for name, values := range fields {
		value := r.field(name)
		if value == "" || !slices.Contains(values, value) {
			return false
		}
	}
	return true
}

// grep ignores case unless the pattern has a capital letter.
func (q *journalQuery) grep(pattern string) error {
	if pattern == "" {
		return nil
	}
	mode := ""
	if pattern == strings.ToLower(pattern) {
		mode = "(?i)"
	}
	matches, err := messageMatcher(mode + pattern)
	if err != nil {
		return fmt.Errorf("Bad pattern %q: %w", pattern, err)
	}
	q.where(func(r record) bool { return matches(r.Text) })
	return nil
}

// messageMatcher remembers its verdicts, because each poll searches the same messages with the same long expression.
var messageMatcher = memoized(func(expr string) (func(string) bool, error) {
	re, err := compileLongest(expr)
	if err != nil {
		return nil, err
	}
	verdict := memoized(func(message string) (bool, error) { return re.MatchString(message), nil })
	return func(message string) bool {
		matches, _ := verdict(message)
		return matches
	}, nil
})

var logLevels = []string{"emerg", "alert", "crit", "err", "warning", "notice", "info", "debug"}

func priorityOf(text string) int {
	if n, err := strconv.Atoi(text); err == nil {
		return n
	}
	if i := slices.Index(logLevels, text); i >= 0 {
		return i
	}
	return 7
}
