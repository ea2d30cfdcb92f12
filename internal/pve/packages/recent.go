package packages

import (
	"strings"
	"sync"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// recent is what a host's own apt has last answered to Probe. A run probes a host about nine times, and most of the
// time none of apt's inputs has changed.
type recent struct {
	inputs   string
	solution solution
}

func aptReads() []frame.Read { return append(solutionReads(), Select("uris")...) }

// derivedReads are further reads whose answers depend only on dpkg's status and apt's configuration.
func derivedReads() []frame.Read { return Select("installed", "built_from", "unattended") }

// solvingRead replaces the reads simulation and uris with one run of the solver. It lists all archives of the upgrade,
// also those that are downloaded already. apt-get download would leave out those in the current directory.
var solvingRead = frame.Read{Name: "solving", Seconds: 360, Command: "sh -c " + shellescape.Quote(
	`out=$(apt-get `+strings.Join(Simulate(), " ")+` dist-upgrade 2>&1); rc=$?
printf '%s\n' "$out"
[ "$rc" = 0 ] || exit "$rc"
set -- $(printf '%s\n' "$out" | sed -n 's/^Inst \([^ ]*\) [^(]*(\([^ ]*\) .*/\1=\2/p')
[ $# = 0 ] || { cd /proc && apt-get -qq -o Debug::NoLocking=1 --print-uris download "$@"; } ||
	apt-get -y -qq -o Debug::NoLocking=1 -o Dir::Cache::archives=/nonexistent --print-uris dist-upgrade || true`)}

// guardedScript is Probe without aptReads and derivedReads while the digest of their inputs is $1. If there is no
// digest, it makes the same reads as Probe.
var guardedScript = sync.OnceValue(func() string {
	title, script, _ := strings.Cut(frame.Script(append(Reads(), solvingRead)...), "\n")
	for _, r := range reusedReads() {
		script = frame.Unless(script, r, `[ "$APT_INPUTS" = unchanged ]`)
	}
	for _, r := range Select("simulation", "uris") {
		script = frame.Unless(script, r, `[ "$APT_INPUTS" != unknown ]`)
	}
	script = frame.Unless(script, solvingRead, `[ "$APT_INPUTS" != changed ]`)
	return title + `
export APT_INPUTS=unknown
if inputs=$(` + printInputs + `); then
	printf 'inputs %s\nend of inputs\n' "$inputs" >&2
	case $inputs in "$1  -"*) APT_INPUTS=unchanged ;; *) APT_INPUTS=changed ;; esac
fi
` + script
})

func reusedReads() []frame.Read {
	return append(Select("policy", "origins", "held"), derivedReads()...)
}

var printInputs = "timeout -s KILL 60 sh -c " + shellescape.Quote(inputsScript) + " 2>/dev/null"

var inputsLines = lazy.Compile(`(?ms)^inputs ([0-9a-f]{64}  -\n.*?)^end of inputs\n`)

func (l *recent) guard(probe transport.Command) transport.Command {
	probe.Script, probe.Argv = guardedScript(), []string{l.inputs}
	return probe
}

// complete adds the answers that the host has left out, and returns what the next probe may reuse.
func (l *recent) complete(r transport.Result) (transport.Result, *recent) {
	found := inputsLines.FindSubmatch(r.Stderr)
	if found == nil {
		return r, &recent{}
	}
	r.Stderr = []byte(inputsLines.ReplaceAllString(string(r.Stderr), ""))
	inputs, downloaded := parseInputs(transport.Result{Stdout: found[1]})
	if inputs == l.inputs {
		return frame.With(r, l.solution.answers(downloaded)), l
	}
	answers, _ := frame.Split(r) // Read reports the error
	solved := answers.Get(solvingRead.Name)
	if solved.RC != 0 {
		return frame.With(r, map[string]frame.Answer{"simulation": solved}), &recent{}
	}
	text := string(solved.Text)
	s := solution{Texts: map[string]string{"simulation": text}, Archives: ParseURIs(text)}
	r = frame.With(r, s.answers(downloaded))
	for _, read := range reusedReads() {
		a := answers.Get(read.Name)
		if a.RC != 0 {
			return r, &recent{}
		}
		s.Texts[read.Name] = string(a.Text)
	}
	return r, &recent{inputs, s}
}

// Remembered returns a script that prints the output of a simulation on the lists and pins in a folder. The script
// keeps that output in the folder, and runs apt again only if these files, apt's other inputs or the command have
// changed.
func Remembered(dir, simulation string) string {
	return `# simulate the upgrade with the versions of the run
dir=` + shellescape.Quote(dir) + `
inputs=$(` + printInputs + `) &&
	own=$(sha256sum "$dir/pins" && stat -c '%n %s %y' "$dir"/lists/*_*) || exec ` + simulation + `
key=$(echo "${inputs%% *} $own" ` + shellescape.Quote(simulation) + ` | sha256sum)
answer=$dir/simulation-${key%% *}
[ ! -s "$answer" ] || exec cat "$answer"
out=$(` + simulation + `); rc=$?
printf '%s\n' "$out"
[ "$rc" = 0 ] || exit "$rc"
rm -f "$dir"/simulation-*
printf '%s\n' "$out" >"$answer.new" && mv "$answer.new" "$answer"
exit 0
`
}
