package records

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lazy"
)

// version names one process of a run: see journal.Meta.
type version struct {
	generation int
	holder     string
}

func (v version) String() string {
	return strings.TrimSuffix(strconv.Itoa(v.generation)+"."+v.holder, ".")
}

// versionOf is the process that wrote a local journal.
func versionOf(m journal.Meta) version {
	if m.Remote != nil {
		return version{m.Generation, m.Remote.Holder}
	}
	return version{m.Generation, m.Holder}
}

var logName = lazy.Compile(`^(\w+)/([1-9]\d{0,8})(?:\.(\w{1,32}))?\.log$`)

// parseName reads "<id>/<version>.log".
func parseName(name string) (id string, v version, ok bool) {
	m := logName.FindStringSubmatch(name)
	if m == nil {
		return "", v, false
	}
	generation, err := strconv.Atoi(m[2])
	return m[1], version{generation, m[3]}, err == nil && journal.ValidID(m[1])
}

// header is what a record says beside its events. The highest revision counts.
type header struct {
	Revision int               `json:"revision"`
	Meta     journal.Meta      `json:"meta"`
	Question *journal.Question `json:"question,omitempty"`
	// Final is the size of the journal once the process has ended.
	Final int64 `json:"final,omitempty"`
}

const headerKey = "run"

// encode makes the text to append to a log. Each line of the journal is prefixed with its offset, so a write may be repeated, and copies with
// gaps can be merged. The leading newline ends a torn line; alone, it is a heartbeat.
func encode(h *header, offset int64, lines []byte) (string, error) {
	var b strings.Builder
	b.Grow(len(lines) + len(lines)/16)
	b.WriteByte('\n')
	if h != nil {
		text, err := json.Marshal(h)
		if err != nil {
			return "", err
		}
		b.WriteString(headerKey + " " + string(text) + "\n")
	}
	for line := range bytes.Lines(lines) {
		var digits [24]byte
		b.Write(append(strconv.AppendInt(digits[:0], offset, 10), ' '))
		b.Write(line)
		offset += int64(len(line))
	}
	return strings.ReplaceAll(b.String(), "\x00", " "), nil // a power loss may leave zeros in a journal, and no shell takes them
}

// assembly merges copies of one log.
type assembly struct {
	// unheard are the hosts of the undos of scripts that a source could not speak for, by offset.
	unheard map[int64]string

	id     string
	header header
	lines  map[int64]entry // by offset
}

type entry struct {
	text  []byte
	event event.Event
}

// add reads one copy. A revert is a command that runs as root, so it is accepted only for hosts that the source speaks for.
func (a *assembly) add(log []byte, speaksFor func(host string) bool) {
	if a.lines == nil {
		a.lines, a.unheard = map[int64]entry{}, map[int64]string{}
	}
	for line := range bytes.Lines(log) {
		key, text, _ := bytes.Cut(line, []byte(" "))
		if !bytes.HasSuffix(text, []byte("\n")) {
			continue
		}
		if string(key) == headerKey {
			var h header
			if json.Unmarshal(text, &h) == nil && h.Meta.ID == a.id && h.Revision > a.header.Revision {
				a.header = h
			}
			continue
		}
		var e event.Event
		offset, err := strconv.ParseInt(string(key), 10, 64)
		if err != nil || a.lines[offset].text != nil || json.Unmarshal(text, &e) != nil || e.Run != a.id {
			continue
		}
		if u, is := e.Body.(event.UndoRegistered); !is || speaksFor(u.Undo.Host) {
			a.lines[offset] = entry{text, e}
		} else if u.Undo.Origin != nil {
			a.unheard[offset] = u.Undo.Host
		}
	}
}

// complete reports whether the process has ended and no line is missing.
func (a *assembly) complete() bool {
	var end int64
	for a.lines[end].text != nil {
		end += int64(len(a.lines[end].text))
	}
	return end > 0 && end == a.header.Final
}

// journal gives the lines in order. A gap becomes a line that readers count as damaged.
func (a *assembly) journal() ([]byte, event.History) {
	var text []byte
	var history event.Folding
	var end int64
	for _, offset := range slices.Sorted(maps.Keys(a.lines)) {
		if offset != end {
			text = append(text, "missing on the nodes\n"...)
		}
		line := a.lines[offset]
		text, end = append(text, line.text...), offset+int64(len(line.text))
		history.Add(line.event)
	}
	return text, history.History()
}
