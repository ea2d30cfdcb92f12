package followup

import (
	"encoding/json"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// This file has the shell commands that store notes on a host, as lines of JSON. The notes keep a follow-up pending
// across runs. A token stands for the changes of one task in one process, and has two files: one lists these changes,
// and the other the follow-ups that have completed. A user other than root keeps them in the home folder.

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
