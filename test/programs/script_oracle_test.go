package programs_test

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
)

var (
	statementID = regexp.MustCompile(`\brn\d[0-9nipab]*`)
	valueToken  = regexp.MustCompile(`_([TDRG])(r[0-9nip]*)-([0-9a-z]+)_`)
)

// stepOf gives the ID of the step that directly holds a statement.
func stepOf(id string) string { return id[:max(0, strings.LastIndex(id, "n"))] }

// leeway is what the manual lets a resume do that an uninterrupted run does not.
type leeway struct {
	// running counts the statements whose change was running at a kill. It may run again.
	running map[string]int
	// restarted counts the steps that start again from their beginning.
	restarted map[string]int
}

func newLeeway() leeway { return leeway{running: map[string]int{}, restarted: map[string]int{}} }

// add notes what the journal of a killed process allows.
func (l leeway) add(journal []event.Event) {
	type key struct{ step, host, change string }
	open, failed, restarted := map[key]string{}, map[string]bool{}, map[string]bool{}
	registeredIn := map[string]string{}
	for _, e := range journal {
		switch b := e.Body.(type) {
		case event.UndoRegistered:
			registeredIn[b.ID] = cmp.Or(statementID.FindString(e.Step), "r")
		case event.UndoDone:
			if len(failed) > 0 { // it has run, and was not dropped
				restarted[registeredIn[b.ID]] = true
			}
		case event.ChangeStarted:
			id := statementID.FindString(b.Change.Summary)
			open[key{e.Step, e.Host, b.Change.ID}] = id
			for step := range failed {
				restarted[step] = restarted[step] || id == "" || strings.HasPrefix(id, step+"n")
			}
		case event.ChangeDone:
			k := key{e.Step, e.Host, b.ID}
			id := open[k]
			delete(open, k)
			if b.Error != "" {
				failed[stepOf(id)] = true
			}
			if strings.HasSuffix(id, "n0") { // the step raises an error next
				restarted[stepOf(id)] = true
			}
		}
	}
	for _, id := range open {
		l.running[id]++
	}
	for step, is := range restarted {
		if is {
			l.restarted[step]++
		}
	}
}

// repeats is how often the command of a statement may run again.
func (l leeway) repeats(id string) int { return l.running[id] + l.restarted[stepOf(id)] }

// normalize rewrites the lines of a state so that two runs may be compared. It removes the values of the clock and of
// random numbers, and then the repetitions that are allowed.
func (l leeway) normalize(state []string) []string {
	var lines []string
	seen := map[string]int{}
	for _, line := range state {
		line = valueToken.ReplaceAllStringFunc(line, func(token string) string {
			parts := valueToken.FindStringSubmatch(token)
			kind, id := parts[1], parts[2]
			if kind == "G" || kind == "R" {
				return token
			}
			return "_" + kind + id + "_"
		})
		if seen[line] == 0 || seen[line] > l.repeats(statementID.FindString(line)) {
			lines = append(lines, line)
		}
		seen[line]++
	}
	return lines
}

// inconsistentTokens lists the readings of the clock and the random numbers that have more than one value in a state.
func inconsistentTokens(state []string) []string {
	var found []string
	values := map[string]string{}
	for _, parts := range valueToken.FindAllStringSubmatch(strings.Join(state, "\n"), -1) {
		name := parts[1] + parts[2]
		if first, is := values[name]; is && first != parts[0] {
			found = append(found, first+" and "+parts[0])
		}
		values[name] = parts[0]
	}
	return slices.Compact(found)
}

// hasEndedWell reports whether a journal has reached the end of a script without a failure. The run then drops its undos.
func hasEndedWell(journal []event.Event) bool {
	dropsUndo := func(e event.Event) bool {
		return e.Body.Kind() == "undo_done" || e.Body.Kind() == "undos_obsolete"
	}
	return len(failuresOf(journal)) == 0 && slices.ContainsFunc(journal, dropsUndo)
}
