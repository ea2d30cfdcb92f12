package major

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// Level is the word in front of a message of pve8to9.
type Level string

// The levels that say something about the node. INFO and SKIP do not.
const (
	LevelPass   Level = "PASS"
	LevelNotice Level = "NOTICE"
	LevelWarn   Level = "WARN"
	LevelFail   Level = "FAIL"
)

// Message is one result of a checklist. Text is its first paragraph, on one line.
type Message struct {
	Level Level
	Text  string
}

var (
	colourCode    = lazy.Compile("\x1b\\[[0-9;]*m")
	checklistLine = lazy.Compile(`^(PASS|NOTICE|WARN|FAIL|INFO|SKIP):(.*)`)
	checklistSum  = lazy.Compile(`(?m)^(TOTAL|WARNINGS|FAILURES): +(\d+)\s*$`)
)

// ParseChecklist reads the output of pve8to9 or pbs3to4. Both exit 0 whatever they find, so the output counts only if it has a
// summary that agrees with the messages.
func ParseChecklist(output []byte) ([]Message, error) {
	body, summary, _ := strings.Cut(colourCode.ReplaceAllString(string(output), ""), "\n= SUMMARY =")
	stated := map[string]string{"WARNINGS": "0", "FAILURES": "0"} // pbs3to4 omits a count of zero
	for _, m := range checklistSum.FindAllStringSubmatch(summary, -1) {
		stated[m[1]] = m[2]
	}
	if stated["TOTAL"] == "" {
		body = strings.TrimSpace(body)
		return nil, fmt.Errorf("the output ended without a summary, after %q", body[strings.LastIndexByte(body, '\n')+1:])
	}
	var messages []Message
	seen := map[Level]int{}
	continues := false
	for line := range strings.Lines(body) {
		switch m := checklistLine.FindStringSubmatch(line); {
		case m != nil:
			if continues = m[1] != "INFO" && m[1] != "SKIP"; continues {
				messages = append(messages, Message{Level(m[1]), m[2]})
				seen[Level(m[1])]++
			}
		case strings.TrimSpace(line) == "":
			continues = false
		case continues:
			messages[len(messages)-1].Text += " " + line
		}
	}
	if stated["FAILURES"] != strconv.Itoa(seen[LevelFail]) || stated["WARNINGS"] != strconv.Itoa(seen[LevelWarn]) {
		return nil, fmt.Errorf("the summary counts %s failures and %s warnings, but the output contains %d failures and %d warnings",
			stated["FAILURES"], stated["WARNINGS"], seen[LevelFail], seen[LevelWarn])
	}
	for i, m := range messages {
		messages[i].Text = strings.Join(strings.Fields(m.Text), " ")
	}
	return messages, nil
}

// checklistScript runs a checker and prints its standard error last: in between, it would split buffered lines.
func checklistScript(command string) string {
	return `{ e=$(` + command + ` 2>&1 >&3); } 3>&1; printf '\n%s\n' "$e"`
}

// isolatedChecklistScript gives the checker's "proxmox-boot-tool status" its own mount points, because that command removes
// them. The kernel hook of a concurrent installation uses the default ones.
func isolatedChecklistScript(command string) string {
	return `if [ -s /etc/kernel/proxmox-boot-uuids ]; then
TMPDIR=$(mktemp -d) || exit
export TMPDIR
trap 'rmdir "$TMPDIR"/espmounts/* "$TMPDIR/espmounts" "$TMPDIR" 2>/dev/null' EXIT
fi
` + checklistScript(command)
}
