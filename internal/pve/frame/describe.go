package frame

import (
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Commands returns the command of each read of c, by name. It is nil if c is not from this package.
func Commands(c transport.Command) map[string]string {
	l, ok := listingOf(c)
	if !ok {
		return nil
	}
	commands := map[string]string{}
	for _, r := range l.reads {
		commands[r.Name] = r.Command
	}
	return commands
}

// Join is the inverse of Split.
func Join(answers map[string]Answer) transport.Result {
	const marker = "@@joined "
	return With(transport.Result{Stdout: []byte(marker + "begin\n" + marker + "end\n")}, answers)
}
