package reportkit

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/pxrun/pxrun/internal/app/readings"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Older releases asked Ceph with shell scripts. Their reports differ from today's in the ways that this file bridges.

var cephProgram = regexp.MustCompile(`(?s)"""Asks Ceph.*\nmain\(\)`)

// withoutCephProgram leaves the questions, which tell two commands apart.
func withoutCephProgram(command string) string { return cephProgram.ReplaceAllString(command, "") }

// shellStop is a line of the script that asked whether sets of daemons may stop: "0 yes", or "0 no ceph osd ok-to-stop: WHY".
var shellStop = regexp.MustCompile(`^(\d+) (?:yes|no ceph (\w+) ok-to-stop: (.*))$`)

// findShellStops answers today's question about such sets from the output of that script.
func (c conn) findShellStops(command transport.Command) (transport.Result, bool) {
	old, found := lists.Find(c.report.Reads, func(r readings.Read) bool { return strings.Contains(r.Command, `"$what" ok-to-stop`) })
	if !found || !strings.Contains(command.String(), "ok-to-stop") {
		return transport.Result{}, false
	}
	var agreed, refused string // Of two answers with one name, the later one counts.
	for _, line := range c.answer(old.Question).Output {
		switch stop := shellStop.FindStringSubmatch(line); {
		case strings.HasPrefix(line, "mgr "):
			agreed += "\n#mgr 0\n" + strings.TrimPrefix(line, "mgr ")
		case stop == nil:
		case stop[2] == "":
			agreed += fmt.Sprintf("\n#osd%s 0\n\n#mon%[1]s 0\n", stop[1])
		default:
			refused += fmt.Sprintf("\n#%s%s 1\n%s", stop[2], stop[1], stop[3])
		}
	}
	return transport.Result{Stdout: []byte(agreed + refused)}, true
}
