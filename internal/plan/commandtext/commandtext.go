// Package commandtext recognises programs in a task's read-only shell command. Existing sites rely on its patterns: do not
// change or extend them.
package commandtext

import "github.com/pxrun/pxrun/internal/base/lazy"

const (
	wordStart       = `(?:^|[\s;&|(\x60]|bin/)` // \x60 is a backtick
	wordEnd         = `(?:$|[\s;&|)\x60])`
	volatileProgram = wordStart + `(?:date|mktemp|uuidgen|shuf|pwgen|openssl rand)` + wordEnd
	randomDevice    = `/u?random\b`
	randomVariable  = `\$RANDOM\b`
)

var volatileCode = lazy.Compile(volatileProgram + "|" + randomDevice + "|" + randomVariable)

// IsVolatile reports whether a command is known to use the clock or random numbers. It is the default of a command's
// argument `volatile`, which tells a resume that a different output is normal.
func IsVolatile(command string) bool { return volatileCode.MatchString(command) }
