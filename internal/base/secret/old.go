package secret

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
)

// standIn is a value of a change that is shown and stored in another form. Only digests see the value itself.
type standIn struct {
	value *any // a pointer, so that fmt does not print it
	shown any
}

// MarshalJSON gives what is shown.
func (s standIn) MarshalJSON() ([]byte, error) { return json.Marshal(s.shown) }

// ShowAs makes the Before or After of a change leave the process as shown. A saved plan still compares the value.
func ShowAs(value, shown any) any {
	value = Actual(value)
	return standIn{&value, shown}
}

// Actual undoes ShowAs.
func Actual(value any) any {
	if s, ok := value.(standIn); ok {
		return *s.value
	}
	return value
}

// Shown is what ShowAs has a value shown as.
func Shown(value any) any {
	if s, ok := value.(standIn); ok {
		return s.shown
	}
	return value
}

// Withhold replaces each line of an old text that the new one does not have, and for which why gives a reason.
// A diff of the result still shows where lines go, and all that come.
func Withhold(before, after string, why func(line string) string) string {
	stays := lineSet(after)
	var shown strings.Builder
	for line := range strings.Lines(before) {
		if text := strings.TrimSpace(line); text != "" && !stays[text] {
			if reason := why(text); reason != "" {
				line = Masked + " old text withheld: " + reason + line[len(strings.TrimSuffix(line, "\n")):]
			}
		}
		shown.WriteString(line)
	}
	return shown.String()
}

func lineSet(text string) map[string]bool {
	set := map[string]bool{}
	eachLine(text, func(line string) { set[line] = true })
	return set
}

// WithholdOld is the Before of a change without what may be a secret that nobody declares any more. r may be nil.
func (r *Redactor) WithholdOld(before, after any) any {
	if before == nil {
		return nil
	}
	if r == nil {
		r = &Redactor{}
	}
	if shown := plainJSON(before); r.withholdIn(&shown, plainJSON(after)) {
		return ShowAs(before, shown)
	}
	return before
}

func plainJSON(v any) (plain any) {
	if data, err := json.Marshal(v); err == nil {
		_ = json.Unmarshal(data, &plain) // it has just been JSON
	}
	return plain
}

// withholdIn changes a value of plain JSON in place, and reports whether it did.
func (r *Redactor) withholdIn(before *any, after any) (changed bool) {
	switch old := (*before).(type) {
	case map[string]any:
		fields, _ := after.(map[string]any)
		for key, value := range old {
			if r.withholdIn(&value, fields[key]) {
				old[key], changed = value, true
			}
		}
	case []any:
		items, _ := after.([]any)
		lines := fmt.Sprintf(strings.Repeat("%v\n", len(items)), items...)
		for i := range old {
			changed = r.withholdIn(&old[i], lines) || changed
		}
	case string:
		text, _ := after.(string)
		*before = Withhold(old, text, r.suspicion(old, text))
		changed = *before != old
	}
	return changed
}

// noSecret matches settings of nsswitch.conf, corosync.conf and sudoers that are written like secrets.
var noSecret = lazy.Compile(`^(?:passwd:\s+(?:files|compat)\b.*|token:\s*\d+|[%\w.-]+\s+ALL=\([\w:]+\) NOPASSWD: ?ALL)$`)

// secretSetting matches what configuration files call a secret, besides what InText knows.
var secretSetting = lazy.Compile(`(?i)(?:^|[_.-])(?:pw|psk|pass|passphrase)["']?\s*[=:]\s*[^\s=:]|` +
	`<(?:password|secret|token|api_?key)>[^<]|(?:^|\blogin \S+ )password\s+\S+$|` +
	`^(?:auth_pass|requirepass|masterauth|r[ow]community6?|bindpw|rootpw|wpa-psk)\s`)

// suspicion says why a line of an old text may hold a secret. Those that the redactor knows are masked anyway.
func (r *Redactor) suspicion(before, after string) func(line string) string {
	r.Recognize(before)
	var leads []string // what precedes the secrets in new lines
	if masked := r.Redact(after); masked != after {
		old := lineSet(r.Redact(before))
		eachLine(masked, func(line string) {
			if lead, _, found := strings.Cut(line, Masked); found && !old[line] {
				leads = append(leads, lead)
			}
		})
	}
	return func(line string) string {
		switch unknown := strings.ReplaceAll(r.Redact(line), Masked, ""); {
		case slices.ContainsFunc(leads, func(lead string) bool { return strings.HasPrefix(line, lead) }):
			return "a secret takes its place"
		case (InText(unknown) || secretSetting.MatchString(unknown)) && !noSecret.MatchString(line):
			return "it looks like a secret"
		}
		return ""
	}
}
