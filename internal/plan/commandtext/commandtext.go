// Package commandtext recognises programs in a reading command. Existing sites rely on its patterns: do not change or extend them.
package commandtext

import "github.com/pxrun/pxrun/internal/base/lazy"

var volatileCode = lazy.Compile(
	`(?:^|[\s;&|(\x60]|bin/)(?:date|mktemp|uuidgen|shuf|pwgen|openssl rand)(?:$|[\s;&|)\x60])|/u?random\b|\$RANDOM\b`)

// IsVolatile reports whether a command is known to use the clock or random numbers. It is the default of the argument volatile.
func IsVolatile(command string) bool { return volatileCode.MatchString(command) }
