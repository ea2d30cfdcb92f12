package report

import "github.com/pxrun/pxrun/internal/base/lazy"

// runCommand is a suggested command that names a run.
var runCommand = lazy.Compile(`pxrun (?:resume|release|approve|runs show) [0-9A-Z]{26}( --| -i )?`)

// WithFlags adds flags to the commands in a text that name a run and have none yet, so that they work as printed.
func WithFlags(text, flags string) string {
	return runCommand.ReplaceAllStringFunc(text, func(command string) string {
		if runCommand.FindStringSubmatch(command)[1] != "" {
			return command
		}
		return command + flags
	})
}
