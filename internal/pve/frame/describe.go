package frame

import (
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

var (
	// statement ends at a newline that is outside of quotes.
	statement = lazy.Compile(`(?s)(?:'[^']*'|"(?:\\.|[^"\\])*"|\\.|[^\n'"\\])+`)
	// readStatement captures the name and the command of a read, which Unless may have put behind a condition.
	readStatement = lazy.Compile(`(?s)^(?:\[[^\n]*?\] \|\| )*[a-z] (\S+) (?:\d+ )?(.*)`)
	// groupStatement captures the quoted script of a group.
	groupStatement = lazy.Compile(`(?s)^[a-z] \d+ (?:'[^']*'|\S+) '(N=.*)' "\$@"$`)
)

// Commands returns the command of each read of a script, by name. It is nil for a script that is not from this package.
func Commands(script string) map[string]string {
	_, head, _ := strings.Cut(frameHead, "\n") // callers may put their own lines below the title
	_, body, found := strings.Cut(script, head)
	if !found {
		return nil
	}
	commands := map[string]string{}
	addCommands(commands, body)
	return commands
}

func addCommands(commands map[string]string, body string) {
	for _, text := range statement.FindAllString(body, -1) {
		if group := groupStatement.FindStringSubmatch(text); group != nil {
			addCommands(commands, strings.ReplaceAll(group[1], `'"'"'`, "'"))
		} else if read := readStatement.FindStringSubmatch(text); read != nil {
			commands[read[1]] = read[2]
		}
	}
}

// Join is the inverse of Split.
func Join(answers map[string]Answer) transport.Result {
	const marker = "@@joined "
	return With(transport.Result{Stdout: []byte(marker + "begin\n" + marker + "end\n")}, answers)
}
