// Package followup stores on hosts that a task has changed something, until the tasks that follow it up have run.
// For example, one task edits a configuration file, and its follow-up task restarts the service. If the run fails between
// the two, the next run finds nothing to edit, and only the stored note tells it that the restart is still needed.
//
// A Note is one line of JSON in a file of /var/lib/pxrun/owed. The note of a change is appended to TOKEN.owed before the change is
// made. A completion is appended to TOKEN.paid, on any host, when a follow-up has succeeded. A token stands for the changes
// of one task in one process, so a completion never covers a change that came after it.
package followup

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Note records a change, or the completion of a follow-up if By is set.
type Note struct {
	Token string `json:"token"`
	// Step is the path of the task that changed something, and Run the run in which it did.
	Step string `json:"step"`
	Run  string `json:"run,omitempty"`
	// By is the path of the task that has followed it up.
	By string `json:"by,omitempty"`
	// Host and Item are those of Step in a change, and of By in a completion. Host is "" for a task that runs once.
	Host string `json:"host,omitempty"`
	Item string `json:"item,omitempty"`
	// At is where the change was made, and Limit the hosts to which its run was limited.
	At    string   `json:"at,omitempty"`
	Limit []string `json:"limit,omitempty"`
	// Withdraws marks a completion that cancels one change with the same Host, Item and At, because its change was not made.
	Withdraws bool `json:"withdraws,omitempty"`
	// Digest identifies the value of Item if Item is an index, and Length is the length of its list, if known.
	Digest string `json:"digest,omitempty"`
	Length int    `json:"length,omitempty"`
	// Arguments is a digest of the arguments of Step, if Step is in a runbook that is called for each item of a list.
	Arguments string `json:"arguments,omitempty"`
	// LoopItem is a digest of the item, if the task is in a runbook that is called in a loop over results.
	LoopItem string `json:"loop_item,omitempty"`
	// Sequence orders completions: a process uses a higher number than any that it has read.
	Sequence int `json:"sequence,omitempty"`
	// Finished is the path of a follow-up that had no work left on Host when its run ended, also if it was skipped.
	Finished string `json:"finished,omitempty"`
}

// noTask is the By of a note that is neither a change nor the completion of a task.
const noTask = "-"

func isChange(n Note) bool { return n.By == "" }

// Completion is the note that says that a task has followed a change up for one of its hosts and items.
func (change Note) Completion(by, host, item string) Note {
	return Note{Token: change.Token, Step: change.Step, By: by, Host: host, Item: item}
}

// Finish is the note that says that a task has no work left on a host. Its By names no task, so older versions ignore it.
func (change Note) Finish(task, host string) Note {
	return Note{Token: change.Token, Step: change.Step, By: noTask, Host: host, Finished: task}
}

// Withdrawal is the note that cancels a change. Its By names no task, so older versions ignore it.
func (change Note) Withdrawal() Note {
	return Note{Token: change.Token, Step: change.Step, By: noTask, Host: change.Host, Item: change.Item, At: change.At, Withdraws: true}
}

// WithoutWithdrawn removes one change for each withdrawal. A retry that has noted the change again leaves it in place.
func WithoutWithdrawn(notes []Note) []Note {
	left := slices.Clone(notes)
	for _, w := range notes {
		if !w.Withdraws {
			continue
		}
		if i := slices.IndexFunc(left, func(n Note) bool { return isChange(n) && n.sameChange(w) }); i >= 0 {
			left = slices.Delete(left, i, i+1)
		}
	}
	return left
}

func (change Note) sameChange(other Note) bool {
	return change.Token == other.Token && change.Host == other.Host && change.Item == other.Item && change.At == other.At
}

// Within reports whether a run with the given --limit includes all hosts of the run that made the change.
func (change Note) Within(limit []string) bool {
	if len(limit) == 0 { // this run has all hosts
		return true
	}
	wasLimited := len(change.Limit) > 0
	outside := func(host string) bool { return !slices.Contains(limit, host) }
	return wasLimited && !slices.ContainsFunc(change.Limit, outside)
}

const (
	timeout         = 20 * time.Second
	setFolderScript = "if [ -O /var ]; then d=/var/lib/pxrun/owed; else d=$HOME/.local/state/pxrun/owed; fi\n"
)

// Read is the command whose output Parse takes.
var Read = transport.Command{Timeout: timeout, Script: "# read which follow-ups are due\n" + setFolderScript +
	`for f in "$d"/*; do if [ -e "$f" ]; then cat "$f" && echo || exit; fi; done`}

// Parse returns the notes in the output of Read. It skips a line that a power cut has truncated, because that line's
// change had not begun.
func Parse(output string) (notes []Note) {
	for line := range strings.Lines(output) {
		var n Note
		if json.Unmarshal([]byte(line), &n) == nil && isToken(n.Token) {
			notes = append(notes, n)
		}
	}
	return notes
}

// isToken reports whether a text can be part of a file's name.
func isToken(text string) bool { return text != "" && !strings.ContainsAny(text, "/\x00") }

// Write is the command that appends notes to their files. They are on the disk when it ends.
func Write(notes ...Note) transport.Command {
	c := transport.Command{Mutates: true, Timeout: timeout, Script: "# record the state of follow-ups\n" + setFolderScript +
		`set -e; [ -d "$d" ] || mkdir -p "$d"; umask 077
while [ $# -gt 0 ]; do printf '%s\n' "$2" >>"$d/$1"; sync "$d/$1" "$d"; shift 2; done`}
	for _, n := range notes {
		line, _ := json.Marshal(n) //nolint:errchkjson // only plain values
		file := n.Token + ChangesSuffix
		if !isChange(n) {
			file = n.Token + CompletionsSuffix
		}
		c.Argv = append(c.Argv, file, string(line))
	}
	return c
}

// The suffixes of a token's two files. All files of changes must be removed before any file of completions, or the
// follow-up tasks would become pending again.
const (
	ChangesSuffix     = ".owed"
	CompletionsSuffix = ".paid"
)

// Remove is the command that removes one file of each token.
func Remove(suffix string, tokens []string) transport.Command {
	return transport.Command{Mutates: true, Timeout: timeout, Argv: append([]string{suffix}, tokens...),
		Script: "# remove the notes of completed follow-ups\n" + setFolderScript +
			`e=$1; shift; for t in "$@"; do rm -f "$d/$t$e" || exit; done; rmdir "$d" 2>/dev/null; true`}
}
