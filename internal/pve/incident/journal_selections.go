package incident

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"sync"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/frame"
)

// This file says which entries of a node's journal are read. Usually one journalctl searches for all kinds of events.
// If that search reaches its limit of lines, a flood of one kind may hide another, so each kind is then read separately.

const (
	journalLines = 2000
	combinedRead = "i_events"
	fromKernel   = "_TRANSPORT=kernel"
)

// selection is a part of the journal: the entries that have one of the fields, and whose text matches the pattern.
type selection struct {
	name    string   // of its read
	fields  []string // each is NAME=VALUE
	pattern *lazy.Regexp
}

// bootSelection cannot be combined with the events, because it selects entries whatever their text is.
var bootSelection = selection{name: "i_boots", fields: []string{"MESSAGE_ID=" + journalStarted, "MESSAGE_ID=" + shutdownBegins}}

var eventSelections = sync.OnceValue(func() []selection {
	of := func(name, pattern string, fields ...string) selection {
		return selection{name: name, fields: fields, pattern: lazy.Compile(pattern)}
	}
	return []selection{
		of("i_units", `^(`+daemons+`|pve-container|[0-9]+)[@.]`, "MESSAGE_ID="+unitFailed),
		of("i_containers", `pve-container@`, "MESSAGE_ID="+unitStarted, "MESSAGE_ID="+unitEnded),
		of("i_ends", vmEnded+"|"+vmQuit+"|"+tapLeft, "SYSLOG_IDENTIFIER=qmeventd", fromKernel),
		of("i_kernel", oops+"|"+segfault+"|"+memberFailed, fromKernel),
		of("i_nics", nicHangs, fromKernel),
		of("i_iommu", anyOf(iommuMessages, anyDisk), fromKernel),
		of("i_hardware", anyOf(hardwareMessages, anyDisk), fromKernel),
		of("i_controllers", anyOf(deviceMessages, anyDisk)+"|"+hostAdded+"|"+diskAdded, fromKernel),
		of("i_requests", anyOf(slices.Concat(requestMessages, poolMessages), otherDisks), fromKernel),
		of("i_noise", anyOf(slices.Concat(requestMessages, correctedMessages), virtualDisks)+"|"+oopsPlace, fromKernel),
	}
})

// combinedSelection has the entries of all eventSelections. It also has entries with the field of one selection and
// the text of another, which selectEvents removes.
var combinedSelection = sync.OnceValue(func() selection {
	var fields, patterns []string
	for _, s := range eventSelections() {
		fields = lists.AppendNew(fields, s.fields...)
		patterns = append(patterns, s.pattern.String())
	}
	return selection{name: combinedRead, fields: fields, pattern: lazy.Compile(strings.Join(patterns, "|"))}
})

// selectEvents turns the entries of the combined search into those that separate searches would have found.
func selectEvents(entries []entry) (selected []entry) {
	for _, s := range eventSelections() {
		selected = append(selected, lists.Filter(entries, s.selects)...)
	}
	return selected
}

func (s selection) selects(e entry) bool {
	hasField := slices.ContainsFunc(s.fields, func(field string) bool {
		return field == "MESSAGE_ID="+e.ID || field == "_TRANSPORT="+e.Transport || field == "SYSLOG_IDENTIFIER="+e.Program
	})
	return hasField && s.pattern.MatchString(strings.TrimSuffix(e.Text, "\n")) // in journalctl, $ matches before a final newline
}

// journalMode says whether the events are read with one search, or with a search for each selection.
type journalMode int

const (
	combined journalMode = iota
	separate
)

func modeOf(answers frame.Answers) journalMode {
	if answers.Has(combinedRead) {
		return combined
	}
	return separate
}

func (m journalMode) queries() []selection {
	if m == combined {
		return []selection{bootSelection, combinedSelection()}
	}
	return append([]selection{bootSelection}, eventSelections()...)
}

// reads returns the reads of the journal from a time on, which is a shell word.
func (m journalMode) reads(from string) []frame.Read {
	return lists.Map(m.queries(), func(s selection) frame.Read {
		script := fmt.Sprintf("exec journalctl -q --no-pager -r -n %d --since @%s -o json ", journalLines, from) +
			"--output-fields=MESSAGE,MESSAGE_ID,_TRANSPORT,SYSLOG_IDENTIFIER,UNIT,UNIT_RESULT "
		if s.pattern != nil {
			script += "-g " + shellescape.Quote(s.pattern.String()) + " "
		}
		return shell(s.name, script+strings.Join(s.fields, " + "))
	})
}

// isFlooded reports whether the combined search has reached its limit of lines or of time, although the journal answers.
func isFlooded(answers frame.Answers) bool {
	events := answers.Get(combinedRead)
	tooSlow := events.Hung() && !answers.Get(bootSelection.name).Hung()
	return tooSlow || bytes.Count(events.Text, []byte("\n")) >= journalLines
}
