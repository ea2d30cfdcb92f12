package incident

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/frame"
)

// The IDs of systemd's messages (sd-messages.h).
const (
	journalStarted = "f77379a8490b408bbe5f6940505a777b"
	shutdownBegins = "98268866d1d54a499c4e98921d93bc40"
	unitStarted    = "39f53479d3a045ac8e11786248231fbf"
	unitEnded      = "7ad2d189f7e94e70a38c781354912448"
	unitFailed     = "d9b373ed55a64feb8242e02dbe79a49c"
)

// entry is a line of a node's journal.
type entry struct {
	Micros    int64  `json:"__REALTIME_TIMESTAMP,string"`
	Uptime    int64  `json:"__MONOTONIC_TIMESTAMP,string"`
	Boot      string `json:"_BOOT_ID"`
	ID        string `json:"MESSAGE_ID"`
	Text      string `json:"MESSAGE"`
	Transport string `json:"_TRANSPORT"`
	Program   string `json:"SYSLOG_IDENTIFIER"`
	// Command is missing if the sender had exited before journald looked it up.
	Command string `json:"_CMDLINE"`
	Unit    string `json:"UNIT"`
	Result  string `json:"UNIT_RESULT"`

	inShutdown bool
}

func (e entry) at() time.Time { return time.UnixMicro(e.Micros) }

// sinceBoot measures durations, which a clock that is set would distort.
func (e entry) sinceBoot() time.Duration { return time.Duration(e.Uptime) * time.Microsecond }

// bootErrorsRead reads the first device errors of a boot, however long ago it was. Without an ID it reads the present
// boot, and only its first day: that bounds the search, and allows for a clock that was set after the boot.
func bootErrorsRead(id string) frame.Read {
	prelude := "read -r uptime _ </proc/uptime\nday_end=$(($(date +%s) - ${uptime%.*} + 86400))\n"
	which := `0 --until "@$day_end"`
	if id != "" {
		prelude, which = "", shellescape.Quote(id)
	}
	first := func(tables ...[]message) string {
		return "journalctl -q --no-pager -b " + which + " -o json --output-fields=MESSAGE,_TRANSPORT -g " +
			shellescape.Quote(anyOf(slices.Concat(tables...), otherDisks)) + " " + fromKernel + " | head -n 2000\n"
	}
	return shell("i_boot_errors", prelude+first(deviceMessages, requestMessages, poolMessages)+first(iommuMessages, hardwareMessages))
}

func parseEntries(text []byte) (all []entry) {
	for line := range bytes.Lines(text) {
		var e entry
		if json.Unmarshal(line, &e) == nil { // else a warning, or a message that is no text
			all = append(all, e)
		}
	}
	return all
}

// readJournal puts the selections together, oldest first.
func (n *node) readJournal(answers frame.Answers, parts []selection) {
	for _, s := range parts {
		a := answers.Get(s.name)
		if a.RC != 0 && !noMatch(a) {
			n.cannotRead("the journal", a)
			break
		}
		entries := parseEntries(a.Text)
		slices.Reverse(entries)
		n.journal = append(n.journal, entries...)
	}
	slices.SortStableFunc(n.journal, func(a, b entry) int { return a.at().Compare(b.at()) })
	ending := map[string]bool{}
	for i, e := range n.journal {
		ending[e.Boot] = ending[e.Boot] || e.ID == shutdownBegins
		n.journal[i].inShutdown = ending[e.Boot]
	}
	n.bootErrors = parseEntries(answers.Text("i_boot_errors")) // without them, fewer errors are excused
}

// noMatch reports whether journalctl has failed only because its pattern matches nothing. It warns for good of a
// file that a crash has cut.
func noMatch(a frame.Answer) bool {
	for line := range strings.Lines(strings.TrimSpace(string(a.Text))) {
		if !forms.IsWarning(line) {
			return false
		}
	}
	return a.RC == 1
}

// around is the command that shows the journal up to a moment.
func around(at time.Time) string {
	return "journalctl -n 50 --until '" + at.Add(5*time.Second).UTC().Format(time.DateTime) + " UTC'"
}
