package sshx

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// A read that its time limit has killed may leave processes that still hold the output of the shared shell. What they print
// would become part of a later answer. The shell therefore ends after such a read, and the rest of the batch gets another.

// firstTrailingRead returns the index of the first command after the last change of a batch. An earlier command must not
// end the shell, because a change is never sent twice.
func firstTrailingRead(commands []transport.Command) int {
	for i, c := range slices.Backward(commands) {
		if c.Mutates || c.Sheltered {
			return i + 1
		}
	}
	return 0
}

// appendExitIfKilled extends the last line for a shared shell, so that the shell ends if that line's command was killed.
func appendExitIfKilled(lines []byte) []byte {
	return fmt.Appendf(bytes.TrimSuffix(lines, []byte("\n")), ";[ $? != %d ]||exit\n", transport.ExitKilled)
}

// endedShell reports whether the latest result of a batch has ended the shell.
func endedShell(commands []transport.Command, results []transport.Result) bool {
	last := len(results) - 1
	if last < 0 || results[last].Exit != transport.ExitKilled {
		return false
	}
	return last >= firstTrailingRead(commands)
}
