package notify

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// The service "proxmox" gives a message to the notification system of Proxmox VE, whose matchers choose the targets.

var (
	//go:embed proxmox.sh
	withTemplate string
	//go:embed proxmox.pl
	proxmoxScript string
)

// relayWithin bounds one message. It allows for three nodes that do not answer, and ends before another controller
// may take the message from the outbox.
const relayWithin = 55 * time.Second

// Relay runs a command on one node of a cluster after the other, until it succeeds and check accepts its result.
type Relay func(ctx context.Context, c transport.Command, check func(transport.Result) error) error

// UsesRelay reports whether the target's service is "proxmox".
func (t Target) UsesRelay() bool { return t.URL.Reveal() == "proxmox://" }

// WithRelay returns a sender that uses relay for the service "proxmox", and send for all others.
func WithRelay(send Sender, relay Relay) Sender {
	return func(ctx context.Context, url secret.String, title, body string) error {
		if !(Target{URL: url}).UsesRelay() {
			return send(ctx, url, title, body)
		}
		severity := severityOf(progressOf(ctx).moment)
		text, _ := json.Marshal(map[string]string{"severity": severity, "subject": oneLine(title), "body": body}) // cannot fail for strings
		command := transport.Command{
			Script: withTemplate, Argv: []string{"perl", "-e", proxmoxScript, "pxrun"}, Stdin: text, Mutates: true,
			Env: map[string]string{"PVE_LOG": "info"}, // a higher level would hide the confirmations
		}
		var verdict error
		senders := 0
		err := relay(ctx, command, func(r transport.Result) error {
			senders++
			if verdict = judgeProxmoxLog(r, severity); errors.Is(verdict, errPartly) {
				return nil // The next node would repeat the message for the targets that have it.
			}
			return verdict
		})
		if err != nil && senders > 1 { // The other nodes were the immediate retries.
			return refusal{err}
		}
		return cmp.Or(err, verdict)
	}
}

// severityOf is "info" for a moment that needs nobody. The test message has no moment, and takes the way of an alert.
func severityOf(moment string) string {
	good := []string{
		event.MomentStarted, event.MomentDone, string(event.OK), string(event.Changed), event.MomentRecovered, event.MomentSkipped, event.MomentDigest,
	}
	if slices.Contains(good, moment) {
		return "info"
	}
	return "error"
}

// logProblem finds the lines of proxmox-notify's log that explain why a message has not reached a target.
var logProblem = lazy.Compile(`(?m)^ERROR: .*|^WARN: .*|^.*could not notify.*|^INFO: skipping disabled .*`)

// judgeProxmoxLog decides from the output of proxmoxScript whether the message was sent.
func judgeProxmoxLog(r transport.Result, severity string) error {
	log := string(r.Stderr)
	confirmed := strings.Contains(log, "notified via target ") // logged for each target that has accepted the message
	cause := humanize.Few(lists.Map(logProblem.FindAllString(log, -1), secrets{}.quote), maxItems)
	switch failed := strings.Contains(log, "could not notify"); {
	case failed && confirmed:
		return refusal{fmt.Errorf("to one of the targets of Proxmox VE: %s; %w", cause, errPartly)}
	case failed:
		return fmt.Errorf("no target of Proxmox VE accepted the message: %s", cause)
	case confirmed, strings.Contains(string(r.Stdout), "unlogged"), severity == "info": // The matchers may want only errors.
		return nil
	}
	const noMatcher = "no matcher under Datacenter > Notifications sends severity error, type pxrun to an enabled target"
	if cause != "" {
		return refusal{fmt.Errorf("%s: %s", noMatcher, cause)}
	}
	return refusal{errors.New(noMatcher)}
}
