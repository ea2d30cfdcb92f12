package notify

import (
	"cmp"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// unit is what one character counts for at a service.
type unit func(rune) int

var (
	characters unit = func(rune) int { return 1 }
	utf8Bytes  unit = utf8.RuneLen
	utf16Units unit = utf16.RuneLen
	// escapedBytes is the most that a character takes in JSON, or as an HTML entity.
	escapedBytes unit = func(r rune) int {
		if r < ' ' || strings.ContainsRune("\"\\&<>\u2028\u2029", r) {
			return len(`\u0000`)
		}
		return utf8.RuneLen(r)
	}
)

func (u unit) size(text string) (n int) {
	for _, r := range text {
		n += u(r)
	}
	return n
}

const (
	ellipsis  = "…"
	shortened = "\n(shortened)"
	// lead is how much is kept at least of the words before a command.
	lead = 60
)

// cut takes the middle out of a text that is too long: its end says what to do.
func (u unit) cut(text string, most int) string {
	if u.size(text) <= most {
		return text
	}
	runes, room := []rune(text), most-u.size(ellipsis)
	if room <= 0 {
		return ""
	}
	head, tail := 0, len(runes)
	for third := room / 3; third >= u(runes[tail-1]); tail-- {
		third, room = third-u(runes[tail-1]), room-u(runes[tail-1])
	}
	for ; room >= u(runes[head]); head++ {
		room -= u(runes[head])
	}
	return string(runes[:head]) + ellipsis + string(runes[tail:])
}

// essential finds the end of a line that its reader cannot do without: a command, a link, the age of a late message, or the
// fix and the risk that precede an override.
var essential = lazy.Compile(`^(?:.*\s)?(pxrun [a-z].*)$|^ *((?:Delayed:|Page:|fix:|Risk of) .*)$`)

// machineRow matches a result of patching. Hundreds of them may mention pxrun, and must not take the room of the counts and the advice.
var machineRow = lazy.Compile(`^[^:]+: (failed|rolled back|not patched|not attempted|updated|up to date|skipped), `)

// fit shortens a text. Commands get their room first, then all lines in order.
func (u unit) fit(text string, most int) string {
	if u.size(text) <= most {
		return text
	}
	lines := strings.Split(text, "\n")
	kept, commands := make([]string, len(lines)), make([]string, len(lines))
	room := most - u.size(shortened)
	for i, line := range lines {
		if m := essential.FindStringSubmatch(line); m != nil && !machineRow.MatchString(line) {
			command := m[1] + m[2]
			if short := u.cut(strings.TrimSuffix(line, command), lead) + command; u.size(short)+u('\n') <= room {
				kept[i], commands[i], room = short, command, room-u.size(short)-u('\n')
			}
		}
	}
	for i, line := range lines {
		if kept[i] != "" {
			room += u.size(kept[i]) + u('\n')
		}
		words := strings.TrimSuffix(line, commands[i])
		left := room - u('\n') - u.size(commands[i])
		if u.size(words) > left && left < lead && kept[i] == "" {
			break
		}
		if kept[i] = u.cut(words, left) + commands[i]; kept[i] != "" {
			room -= u.size(kept[i]) + u('\n')
		}
	}
	return strings.Join(lists.Without(kept, ""), "\n") + shortened
}

// limit is how much a service takes. The zero limit takes everything.
type limit struct {
	unit          unit
	subject, body int
	// inline is set if the service has no title: the subject is then the first line of the text, and counts there.
	inline bool
}

// apply makes a subject of one line and a body, both valid UTF-8 and not empty, that the service takes.
func (l limit) apply(subject, body string) (string, string) {
	subject = cmp.Or(oneLine(subject), "pxrun")
	if body = strings.ToValidUTF8(body, "\ufffd"); strings.TrimSpace(body) == "" {
		body = subject
	}
	if l.unit == nil {
		return subject, body
	}
	short, room := l.unit.cut(subject, l.subject), l.body
	if l.inline {
		room -= l.unit.size(short + "\n")
	}
	if whole := subject + "\n" + body; short != subject && l.unit.size(whole) <= room {
		return short, whole
	}
	return short, l.unit.fit(body, room)
}

// oneLine leaves no line break or control character, so that no part of a text can become a header.
func oneLine(text string) string {
	blank := func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) }
	return strings.Join(strings.FieldsFunc(strings.ToValidUTF8(text, "\ufffd"), blank), " ")
}
