package readings

import (
	"log/slog"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// loggedRead matches the names of the reads behind health checks and upgrades. Any runbook can write a log, and other
// reads may print arbitrary files, for which no masking is reliable.
var loggedRead = lazy.Compile(`^((h|u|i|f|ha|boot|well|zfs|ceph)_\w+|ceph|osds|members|quorum|links|stats|units|time|addr|` +
	`addresses|bridges|mem|memory|cpu|running|os|packages|versions|installed|policy|origins|simulation|solving|uris|audit|held|` +
	`df|esps|nics|old_code|workers|conf|localconf|guests|GET /nodes/[^/]+/(storage|qemu/\d+/migrate))$`)

// Log returns the tracer for one connection. It writes the masked answers of health checks and upgrades to a log, whenever they change.
//
// It adds the credentials in those answers and in settings files to found, with which the caller masks the log. They are kept apart
// from the run's secrets, because a wrong guess there would also mask the commands of undos.
func Log(log *slog.Logger, secrets, found *secret.Redactor) func(transport.Traced) {
	var last sync.Map // of Answer, by Question
	return func(t transport.Traced) {
		if t.Err != nil {
			return
		}
		reads := split(t)
		for _, q := range sortedQuestions(reads) {
			routine := loggedRead.MatchString(q.Name) && !strings.Contains(q.Command, "cat /etc/pve/storage.cfg") // plugins keep credentials there
			isLogged := routine || reads[q].Unread != ""
			if !isLogged && !isSettingsFile(q) {
				continue
			}
			stored, _ := last.Swap(q, reads[q])
			if before, known := stored.(Answer); known && before.repeats(reads[q]) {
				continue
			}
			Learn(q, secrets.Redact(strings.Join(slices.Concat(reads[q].Output, reads[q].Stderr), "\n")), found)
			if !isLogged {
				continue
			}
			a := maskAnswer(q, reads[q], secrets)
			log.Debug("answer", "host", t.Host, "read", q.Name, "status", a.Exit, "output", strings.Join(append(a.Output, a.Stderr...), "\n"))
		}
	}
}

// isSettingsFile reports whether a question reads a whole file of /etc. Searching all other answers for credentials, such as
// the lists of packages, would slow every command down.
func isSettingsFile(q Question) bool { return strings.Contains(q.Command, "cat /etc/") }
