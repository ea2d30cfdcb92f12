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
	inputs  string
	answers map[string]frame.Answer
}

func aptReads() []frame.Read { return append(solutionReads(), Select("uris")...) }

// guardedScript is Probe without aptReads while the digest of their inputs is $1.
var guardedScript = sync.OnceValue(func() string {
	title, script, _ := strings.Cut(probeScript(), "\n")
	for _, r := range aptReads() {
		script = frame.Unless(script, r, `[ -n "$unchanged" ]`)
	}
	return title + `
unchanged=
if inputs=$(timeout -s KILL 60 sh -c ` + shellescape.Quote(inputsScript) + ` 2>/dev/null); then
	inputs=$(echo "$inputs" | sha256sum)
	echo "inputs ${inputs%% *}" >&2
	[ "$inputs" != "$1  -" ] || unchanged=yes
fi
` + script
})

var inputsLine = lazy.Compile(`(?m)^inputs ([0-9a-f]{64})\n`)

func (l *recent) guard(probe transport.Command) transport.Command {
	probe.Script, probe.Argv = guardedScript(), []string{l.inputs}
	return probe
}

// complete adds the answers that the host has left out, and returns what the next probe may reuse.
func (l *recent) complete(r transport.Result) (transport.Result, *recent) {
	found := inputsLine.FindSubmatch(r.Stderr)
	if found == nil {
		return r, &recent{}
	}
	r.Stderr = []byte(inputsLine.ReplaceAllString(string(r.Stderr), ""))
	next := &recent{inputs: string(found[1]), answers: map[string]frame.Answer{}}
	if next.inputs == l.inputs {
		return frame.With(r, l.answers), l
	}
	answers, err := frame.Split(r)
	for _, read := range aptReads() {
		a := answers.Get(read.Name)
		if err != nil || a.RC != 0 {
			return r, &recent{}
		}
		next.answers[read.Name] = a
	}
	return r, next
}
