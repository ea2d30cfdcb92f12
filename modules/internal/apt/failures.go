package apt

import (
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

const (
	maxFailures    = 5
	maxScriptLines = 8
)

// dpkgStep is a line with which dpkg turns to a package: what follows it comes from that package's scripts.
var dpkgStep = lazy.Compile(`^(Setting up|Preparing to unpack|Unpacking|Removing|Processing triggers for) \S+ (\(.*\) )?\.\.\.$`)

// Failures are lines to append to an error: for each package that dpkg failed on, the last output of its script and dpkg's reason.
func Failures(r transport.Result) string {
	// apt runs dpkg on a terminal, so lines end in CR LF.
	lines := strings.FieldsFunc(string(r.Stdout)+"\n"+string(r.Stderr), func(c rune) bool { return c == '\n' || c == '\r' })
	var b strings.Builder
	for i, from, count := 0, 0, 0; i+1 < len(lines) && count < maxFailures; i++ {
		switch {
		case dpkgStep.MatchString(lines[i]):
			from = i + 1
		case strings.HasPrefix(lines[i], "dpkg: error processing "):
			for _, line := range lines[max(from, i-maxScriptLines):i] {
				b.WriteString("\n  saw: " + strings.TrimSpace(line))
			}
			b.WriteString("\n  saw: " + lines[i] + " " + strings.TrimSpace(lines[i+1]))
			i++
			from, count = i+1, count+1
		}
	}
	return b.String()
}
