package event

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"unicode/utf8"
)

// The undos of all migrations have the same long script. A journal has it once for each host, and then a reference to it.
// The reference holds the script's checksum, so a record from another node cannot put a different script in its place.

// shortScript is the length up to which a script is always stored.
const shortScript = 512

// ScriptReference returns the text that stands for the undo's script, or "" if the script must be stored. A reference is a script
// that fails, so the undo stays pending if the journal has lost the real script, or an older pxrun runs it.
func (b UndoRegistered) ScriptReference() string {
	script := b.Undo.Command.Script
	if len(script) <= shortScript || !utf8.ValidString(script) { // JSON would change the script, and so its checksum
		return ""
	}
	return fmt.Sprintf("echo 'pxrun is too old, or the journal has lost script %x' >&2; exit 1", sha256.Sum256([]byte(script)))
}

// withScript replaces a reference by the script of an earlier event.
func (f *Folding) withScript(b UndoRegistered) UndoRegistered {
	command := &b.Undo.Command
	if reference := b.ScriptReference(); reference != "" {
		f.scripts[reference] = command.Script
	}
	command.Script = cmp.Or(f.scripts[command.Script], command.Script)
	return b
}
