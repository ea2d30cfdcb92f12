package records

import (
	"context"
	"fmt"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

const (
	// Dir is where a host keeps records.
	Dir = "/var/lib/pxrun/runs"
	// keepDays is how long it keeps them.
	keepDays = "90"
	// exitSuperseded is how appendScript reports a later generation, exitAnswered how answerScript reports an earlier answer.
	exitSuperseded, exitAnswered = 73, 74
)

// createScript precedes the first appendScript on a host.
const createScript = `[ -d "${1%/*/*}" ] || mkdir -p "${1%/*/*}" || exit
umask 077
mkdir -p "$1" || exit
find "${1%/*}" -mindepth 1 -maxdepth 1 -type d -mtime +` + keepDays + ` ! -name "${1##*/}" -exec rm -rf {} +
`

// appendScript takes the run's folder, the version and the text. It runs before every change, so it starts no process: see
// transport.Command.InShell. Nor must it name the shell's process id: then the text would be an argument of a new shell,
// limited in size and visible in ps.
const appendScript = `__later=
for __log in "$1"/*.log; do __name=${__log##*/}; [ ! -e "$__log" ] || [ "${__name%%.*}" -le "${2%%.*}" ] || __later=1; done
if [ -n "$__later" ]; then (exit 73); else printf %s "$3" >>"$1/$2.log"; fi`

// settleScript follows the last appendScript of a run that left nothing to revert.
const settleScript = ` && umask 077 && : >"$1/$2.settled"`

// listScript prints the time, then time, size and name of each file.
const listScript = `# list the records of runs
[ -d "$1" ] || exit 0
cd "$1" && date +%s || exit
stat -c '%Y %s %n' -- */*.log */*.settled 2>/dev/null
exit 0`

// unsettledScript prints the logs that may bear on temporary changes. It starts no program.
const unsettledScript = `cd "$1" || exit
for f in */*.log; do [ -e "${f%log}settled" ] || echo "$f"; done`

// answerScript writes a file unless it exists.
const answerScript = `# answer the question of a run
umask 077
set -C
printf '%s\n' "$2" >"$1" && exit
[ -s "$1" ] && exit 74`

// answersScript takes the run's folder and the number of a question, and prints the answers that any process of the run has got.
const answersScript = `for f in "$1"/*."$2".answer; do [ ! -e "$f" ] || cat "$f"; done`

// output runs a command that must succeed.
func output(ctx context.Context, connect engine.Connect, host string, c transport.Command) ([]byte, error) {
	conn, err := connect(ctx, host)
	if err != nil {
		return nil, err
	}
	r, err := conn.Run(ctx, c)
	if err != nil {
		return nil, err
	}
	if err := r.Err(c); err != nil {
		return nil, fmt.Errorf("%s: %w", host, err)
	}
	return r.Stdout, nil
}
