package sshx

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

const (
	// inlineStdin is how much standard input travels inside the shell's own input; more gets a session of its own.
	inlineStdin = 64 << 10
	// maxExec bounds the command line of a session: Linux takes at most 128 KiB in one argument.
	maxExec = 120 << 10
)

// reserved are the words that a shell takes for its own grammar when they stand unquoted in front.
var reserved = []string{"if", "then", "else", "elif", "fi", "do", "done", "case", "esac", "while", "until", "for", "in", "function", "select", "time"}

// quote makes one word of any text for a POSIX shell. Nothing else in pxrun quotes for a remote shell.
func quote(s string) string { return string(appendQuoted(nil, s)) }

func appendQuoted(b []byte, s string) []byte {
	if s != "" && plain(s) && !strings.ContainsAny(s, "= ") && !slices.Contains(reserved, s) {
		return append(b, s...)
	}
	b = append(slices.Grow(b, len(s)+2), '\'')
	for {
		before, after, found := strings.Cut(s, "'")
		if b = append(b, before...); !found {
			return append(b, '\'')
		}
		b, s = append(b, `'"'"'`...), after
	}
}

func appendWords(b []byte, words []string) []byte {
	for i, word := range words {
		if i > 0 {
			b = append(b, ' ')
		}
		b = appendQuoted(b, word)
	}
	return b
}

// check refuses what no shell can be told.
func check(c transport.Command) error {
	if len(c.Argv) == 0 && c.Script == "" {
		return fmt.Errorf("the command is empty")
	}
	for _, word := range append([]string{c.Script}, c.Argv...) {
		if strings.ContainsRune(word, 0) {
			return fmt.Errorf("the command %q contains a NUL byte", c.String())
		}
	}
	for name, value := range c.Env {
		if !isName(name) || strings.ContainsRune(value, 0) {
			return fmt.Errorf("the environment variable %q cannot be set in a shell", name)
		}
	}
	return nil
}

func isName(s string) bool {
	for i, r := range s {
		if r != '_' && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (i == 0 || r < '0' || r > '9') {
			return false
		}
	}
	return s != ""
}

// needsSession reports whether a command cannot go through a shared shell.
func needsSession(c transport.Command) bool {
	return c.Own || len(c.Stdin) > inlineStdin || bytes.IndexByte(c.Stdin, 0) >= 0
}

// exports is shell text that sets variables.
func exports(env map[string]string) string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(env)) {
		b.WriteString("export " + name + "=" + quote(env[name]) + ";")
	}
	return b.String()
}

// environmentLine is the first line of a session's input, which readEnvironment runs. Every user of the host could read the
// variables in the session's arguments.
func environmentLine(env map[string]string) string {
	return strings.ReplaceAll(exports(env), "\n", `'"${__nl%.}"'`) + "\n"
}

const readEnvironment = `__nl=$(printf '\n.');IFS= read -r __env||exit 125;eval "$__env";unset __env __nl;`

// appendSubshell appends the command as shell text, in parentheses.
func appendSubshell(b []byte, c transport.Command) []byte {
	b = append(append(b, "( "...), exports(c.Env)...)
	switch {
	case c.Script == "":
		b = appendWords(b, c.Argv)
	case strings.Contains(c.Script, "$$") || strings.Contains(c.Script, "${$}"):
		// In a subshell $$ is the process id of the shared shell, which a script must neither see nor kill.
		b = appendQuoted(append(b, "/bin/sh -c "...), c.Script)
		b = appendWords(append(b, " sh "...), c.Argv)
	default:
		// eval keeps a syntax error inside the subshell. It saves the start of a shell for each script.
		b = appendWords(append(b, "set -- "...), c.Argv)
		b = appendQuoted(append(b, ";eval "...), c.Script)
	}
	return append(b, " )"...)
}

// prologue prepares every shell: messages in English, and the programs of root for other users too.
const prologue = transport.SetLocale + ";case :$PATH: in *:/usr/sbin:*);;*)PATH=$PATH:/usr/local/sbin:/usr/sbin:/sbin;export PATH;;esac;"

// mark prints a marker and a status (shell text) on both streams.
func mark(marker, status string) string {
	line := `printf '\001%s %s\n' ` + marker + " " + status
	return line + ";" + line + " >&2"
}

// definition gives a shared shell its functions. __pxrun ends each frame, and keeps the exit status, unless it is given one.
// __errors does so only on the error stream. __note adds a line to the receipts, and returns the status $2.
// Everybody can write to their folder, so it avoids a link and another user's file.
const definition = `__pxrun(){ set -- "$1" "${2-$?}";printf '\001%s %s\n' "$1" "$2";__errors "$@";};` +
	`__errors(){ set -- "$1" "${2-$?}";printf '\001%s %s\n' "$1" "$2" >&2;return "$2";};` +
	`__note(){ set -- "$1" "$2" ` + transport.ReceiptFile + `;` +
	`{ [ -e "$3" ]||(set -C;:>"$3");[ ! -L "$3" ]&&[ -O "$3" ]&&echo "$1" >>"$3";} 2>/dev/null;return "$2";};`

// replacedWord is printed by a zsh that the login started in place of /bin/sh.
const replacedWord = "pxrun-found-zsh"

const loginShellHint = "a command may be waiting or starting another shell: check the user's shell startup files and sshd's ForceCommand; " +
	"limit that command to interactive logins: case $- in *i*) exec zsh;; esac"

// leaveZsh is a line that makes such a zsh start /bin/sh after all. zsh does not read ahead, so /bin/sh gets the lines after it.
func leaveZsh(exec string) string {
	return `case ${ZSH_VERSION-}:$0 in :*|*:/bin/sh);;*)echo ` + replacedWord + ";" + exec + "/bin/sh;;esac\n"
}

// shellStart is the first line of a shared shell: it reports the shell's process id behind the first marker.
func shellStart(ready string) string {
	return prologue + definition + mark(ready, `"$$"`) + "\n"
}

// shellAfterSudo is what sudo runs when it has to ask for a password first. The shell that takes its place keeps the
// environment and the process id, but not the function.
func shellAfterSudo(ready string) string {
	return prologue + mark(ready, `"$$"`) + ";exec /bin/sh"
}

// plain reports whether a text has nothing that a shell would expand or obey, except spaces. Every remote word passes here, and a regular
// expression costs a run of small tasks a tenth of its processor time.
func plain(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool {
		alphanumeric := 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9'
		return !alphanumeric && !strings.ContainsRune("_./:=+,@% -", r)
	})
}

// builtin gives the words of a command that is a test or nothing at all: it runs inside the shell and cannot change it,
// so it needs no subshell. Guards are of this kind, and a fork costs a small host more than all the rest of them.
func builtin(c transport.Command) []string {
	words := c.Argv
	switch {
	case len(c.Env) > 0 || len(c.Stdin) > 0:
		return nil
	case c.Script != "":
		if len(c.Argv) > 0 || !plain(c.Script) {
			return nil
		}
		words = strings.Fields(c.Script)
	}
	if len(words) == 0 || words[0] != "test" && words[0] != "true" && words[0] != "false" {
		return nil
	}
	return words
}

// printsOnlyErrors reports whether a command needs no frame on standard output. Each frame's end costs the host a packet.
func printsOnlyErrors(c transport.Command) bool { return c.InShell || builtin(c) != nil }

// frameEnd is the shell text that ends the frame of a command.
func frameEnd(c transport.Command, marker string) string {
	if printsOnlyErrors(c) {
		return ";__errors " + marker
	}
	return ";__pxrun " + marker
}

// noteStart is shell text that begins a command's receipt, if it has one.
func noteStart(c transport.Command) string {
	if c.Receipt == "" {
		return ""
	}
	return fmt.Sprintf("__note %s:%.0f:$$ 0;", quote(c.Receipt), timeoutOf(c).Seconds())
}

// noteEnd completes a receipt without starting a process, and keeps the exit status.
const noteEnd = ";__exit=$?;case $__exit in %s)__note %[2]s $__exit;;*)__note %[2]s:failed $__exit;;esac"

// appendLine appends one command as it is written to a shared shell.
func appendLine(b []byte, c transport.Command, marker string) []byte {
	b = append(b, noteStart(c)...)
	if c.EmptyIf != "" {
		b = append(b, "{ "+c.EmptyIf+";} 2>/dev/null||"...)
	}
	switch words := builtin(c); {
	case words != nil:
		b = append(appendWords(b, words), " </dev/null"...)
	case c.InShell:
		b = appendWords(append(b, "{ set -- "...), c.Argv)
		b = append(b, ";"+c.Script+"\n}</dev/null"...)
	case len(c.Stdin) == 0:
		b = append(appendSubshell(b, c), "</dev/null"...)
	default:
		b = appendQuoted(append(b, "printf %s "...), string(c.Stdin))
		b = appendSubshell(append(b, " 2>/dev/null|"...), c)
	}
	if c.Receipt != "" {
		statuses := strings.Join(lists.Map(c.OKExit, strconv.Itoa), "|")
		b = fmt.Appendf(b, noteEnd, cmp.Or(statuses, "none"), quote(c.Receipt))
	}
	return append(b, frameEnd(c, marker)+"\n"...)
}

// sizeHint estimates the size of the commands' lines, so that a large argument is copied only once.
func sizeHint(commands []transport.Command) (size int) {
	const framing = 96
	for _, c := range commands {
		size += framing + len(c.Script) + len(c.Script)/8 + len(c.Stdin)
		for _, word := range c.Argv {
			size += len(word) + len(" ''")
		}
	}
	return size
}

// sessionText is one command as the argument of "sh -c" in a session of its own. With input it reads the session's.
func sessionText(c transport.Command, marker string, input bool) string {
	// A lost connection may cut the input short, so the exit status proves nothing. The receipt only shows that the command runs.
	text := prologue + definition + noteStart(c) + mark(marker, `"$$"`) + ";"
	if len(c.Env) > 0 {
		text, c.Env = text+readEnvironment, nil
	}
	command := string(appendSubshell(nil, c))
	if !input {
		command += "</dev/null"
	}
	if c.Sheltered {
		command = shelteredSession(command)
	}
	return text + command
}

// newMarker makes a word that no output can hold by chance or by intent.
func newMarker() string {
	var b [16]byte
	rand.Read(b[:]) // never fails: crypto/rand ends the program instead
	return "pxrun-" + hex.EncodeToString(b[:])
}
