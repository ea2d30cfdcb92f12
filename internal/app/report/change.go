package report

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/textdiff"
)

// diffLines is how many lines of one diff are shown without -v.
const diffLines = 60

// objectEntries is how many differing entries of an object are listed without -v.
// More, such as the packages of a major upgrade, would bury the plan.
const objectEntries = 300

// symbol is one character for what a change does: + create, ~ update, - delete, > run, ! reboot.
func symbol(c module.Change) (string, role) {
	switch c.Action {
	case module.Create:
		return "+", good
	case module.Delete:
		return "-", bad
	case module.Run:
		return ">", accent
	case module.Reboot:
		return "!", bad
	default:
		return "~", caution
	}
}

// changeGroup is one change that is the same on several hosts.
type changeGroup struct {
	plannedChange
	hosts []string
}

// groupChanges puts changes together that differ in nothing but the host. Order is that of the first of each group.
func groupChanges(changes []plannedChange) []changeGroup {
	var groups []changeGroup
	at := map[string]int{}
	for _, c := range changes {
		c.Summary, c.Shown = c.Text(), ""
		shared := ofEach(c.Change)
		key := changeKey(c)
		if i, seen := at[key]; seen {
			groups[i].Change, groups[i].hosts = shared, append(groups[i].hosts, c.Host)
			continue
		}
		at[key] = len(groups)
		groups = append(groups, changeGroup{c, []string{c.Host}})
	}
	var counted []changeGroup
	for _, g := range groups {
		counted = append(counted, countRepeats(g)...)
	}
	return counted
}

// countRepeats lists each host of a group once. If a loop repeats the change on a host, the text says how often.
func countRepeats(g changeGroup) (groups []changeGroup) {
	times := map[string]int{}
	for _, host := range g.hosts {
		times[host]++
	}
	if len(times) == len(g.hosts) {
		return []changeGroup{g}
	}
	var byCount folded[int]
	for _, host := range g.hosts {
		byCount.add(times[host], host)
	}
	for _, n := range byCount.keys {
		part := changeGroup{g.plannedChange, byCount.on[n]}
		part.Host = part.hosts[0]
		if n > 1 {
			part.Summary = fmt.Sprintf("%d times: %s", n, part.Summary)
		}
		groups = append(groups, part)
	}
	return groups
}

// changeKey is equal for changes that differ in nothing but the host.
func changeKey(c plannedChange) string {
	c.Summary = c.Text()
	c.Change = ofEach(c.Change)
	key := fmt.Sprintf("%s\x00%s\x00%s\x00%s\x00%s\x00%s", c.Action, c.Risk, c.Summary, c.Predicted, compact(c.Before), compact(c.After))
	if c.Undo != nil {
		key += "\x00" + c.Undo.Summary
	}
	return key + "\x00" + c.condition
}

// ofEach is a change as it is told of several hosts: "reboot each host".
func ofEach(c module.Change) module.Change {
	if !strings.HasSuffix(c.ID, "/run") { // a user's command is shown as it will run
		c.Summary = eachFor(c.Summary, c.Host)
	}
	c.Predicted = eachFor(c.Predicted, c.Host)
	if c.Undo != nil {
		undo := *c.Undo
		undo.Summary = eachFor(undo.Summary, c.Host)
		c.Undo = &undo
	}
	return c
}

func compact(v any) string {
	b, err := json.Marshal(v)
	if err != nil {
		return fmt.Sprintf("%T", v)
	}
	return string(b)
}

// detail shows what is different: a diff of texts, old → new of single values, one line for each key of an object.
// Long values are wrapped to the room.
func (l Look) detail(c module.Change, room int) []string {
	before, after := asObjects(c)
	if _, single := after[""]; !single {
		return l.objectDiff(before, after, room)
	}
	if was, is, lines := texts(before[""], after[""]); lines {
		return l.textDiff(was, is)
	}
	return hang(l.arrow(before[""], after[""]), room, 2)
}

// jsonValue brings structs and typed maps into the few shapes that detail shows.
func jsonValue(v any) any {
	b, err := json.Marshal(v)
	if err != nil {
		return nil
	}
	var plain any
	if err := json.Unmarshal(b, &plain); err != nil {
		return nil
	}
	return plain
}

func (l Look) textDiff(before, after string) []string {
	lines := textdiff.Unified(before, after)
	tabs := onlyBlanksDiffer(lines)
	var shown []string
	for i, line := range lines {
		if i == diffLines && !l.Whole {
			return append(shown, l.paint(caution, restOfDiff(lines[i:])))
		}
		shown = append(shown, l.diffLine(line[:1]+textdiff.Visible(line[1:], tabs)))
	}
	return shown
}

// onlyBlanksDiffer reports whether a diff replaces a line by one with the same words. Its tabs must then be seen.
func onlyBlanksDiffer(diff []string) bool {
	gone := map[string]string{}
	for _, line := range diff {
		switch text := line[1:]; line[0] {
		case '-':
			gone[spaced(text)] = text
		case '+':
			if old, ok := gone[spaced(text)]; ok && old != text {
				return true
			}
		}
	}
	return false
}

// spaced is a text as it may look after wrapping.
func spaced(text string) string { return strings.Join(strings.Fields(text), " ") }

// restOfDiff stands for the lines that are left out.
func restOfDiff(lines []string) string {
	count := map[byte]int{}
	for _, line := range lines {
		count[line[0]]++
	}
	return fmt.Sprintf("(%s: %d added, %d removed; -v shows them)", Count(len(lines), "more line"), count['+'], count['-'])
}

func (l Look) diffLine(line string) string {
	switch {
	case strings.HasPrefix(line, "+"):
		return l.paint(good, line)
	case strings.HasPrefix(line, "-"):
		return l.paint(bad, line)
	case strings.HasPrefix(line, "@@"), strings.HasPrefix(line, `\`):
		return l.paint(dim, line)
	default:
		return line
	}
}

// asObjects are the values before and after a change. Those that are not objects stand under the key "".
func asObjects(c module.Change) (before, after map[string]any) {
	was, is := jsonValue(c.Before), jsonValue(c.After)
	before, wasObject := was.(map[string]any)
	after, isObject := is.(map[string]any)
	if (wasObject || was == nil) && (isObject || is == nil) {
		return before, after
	}
	return map[string]any{"": was}, map[string]any{"": is}
}

func allKeys(a, b map[string]any) []string {
	return lists.SortedSet(slices.Collect(maps.Keys(a)), slices.Collect(maps.Keys(b)))
}

func differingKeys(before, after map[string]any) []string {
	return slices.DeleteFunc(allKeys(before, after), func(key string) bool {
		was, had := before[key]
		is, has := after[key]
		return had && has && compact(was) == compact(is)
	})
}

func (l Look) objectDiff(before, after map[string]any, room int) []string {
	keys, width := differingKeys(before, after), 0
	for _, key := range allKeys(before, after) {
		width = max(width, len(key))
	}
	if len(keys) > objectEntries && !l.Whole {
		return []string{l.paint(caution, fmt.Sprintf("(%d entries; -v shows them)", len(keys)))}
	}
	var lines []string
	for _, key := range keys {
		was, is := before[key], after[key]
		wasText, isText, multi := texts(was, is)
		if multi {
			lines = append(lines, show(key)+":")
			for _, line := range l.textDiff(wasText, isText) {
				lines = append(lines, "  "+line)
			}
			continue
		}
		lines = append(lines, hang(pad(show(key)+":", width+1)+" "+l.arrow(was, is), room, width+2)...)
	}
	return lines
}

// texts reports whether two values are texts of which one has several lines.
func texts(before, after any) (was, is string, multi bool) {
	was, wasText := before.(string)
	is, isText := after.(string)
	if (!wasText && before != nil) || (!isText && after != nil) {
		return "", "", false
	}
	return was, is, strings.Contains(was+is, "\n")
}

func (l Look) arrow(before, after any) string {
	to := " " + l.pick("→", "->") + " "
	switch {
	case before == nil:
		return l.paint(good, show(after))
	case after == nil:
		return l.paint(bad, show(before)) + to + l.paint(dim, "nothing")
	case spaced(show(before)) == spaced(show(after)) && compact(before) != compact(after):
		return l.paint(dim, show(compact(before))) + to + show(compact(after))
	default:
		return l.paint(dim, show(before)) + to + show(after)
	}
}

func show(v any) string {
	switch v := v.(type) {
	case string:
		return textdiff.Visible(v, false)
	case []any:
		return "[" + strings.Join(lists.Map(v, show), ", ") + "]"
	}
	return show(compact(v))
}

// summaryLines are those of a change's text, which may be a script.
func summaryLines(c module.Change) []string {
	lines := strings.Split(c.Summary, "\n")
	for i, line := range lines {
		lines[i] = show(strings.TrimRight(line, " "))
	}
	return lines
}

// hang wraps a styled line at spaces, never at hyphens; what follows is indented.
func hang(line string, room, indent int) []string {
	if room-indent < 20 || textWidth(line) <= room {
		return []string{line}
	}
	words := strings.Split(line, " ")
	lines, gap := []string{words[0]}, ""
	for _, word := range words[1:] {
		gap += " "
		if word == "" {
			continue
		}
		last := len(lines) - 1
		if lines[last] == "" || textWidth(lines[last]+gap+word) <= room {
			lines[last] += gap + word
		} else {
			lines = append(lines, pad("", indent)+word)
		}
		gap = ""
	}
	return lines
}
