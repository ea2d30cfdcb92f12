package notify

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// The service "proxmox" gives a message to the notification system of Proxmox VE, whose matchers choose the targets.

//go:embed proxmox.pl
var proxmoxScript string

// relayWithin bounds one message. It allows for three nodes that do not answer, and ends before another controller
// may take the message from the outbox.
const relayWithin = 55 * time.Second

// Relay runs a command on one node of a cluster. It fails unless the command succeeds on a node.
type Relay func(ctx context.Context, c transport.Command) (transport.Result, error)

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
		result, err := relay(ctx, transport.Command{
			Argv: []string{"perl", "-e", proxmoxScript}, Stdin: text, Mutates: true,
			Env: map[string]string{"TMPDIR": "/run"}, // /run has free space even if the root disk is full
		})
		if err != nil {
			return err
		}
		return judgeProxmoxLog(result, severity)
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

// targetConfirmed is the line that proxmox-notify logs for each target that has accepted a message.
var targetConfirmed = lazy.Compile(`(?m)^.*notified via target .*$`)

// judgeProxmoxLog decides from the output of proxmoxScript whether the message was sent.
func judgeProxmoxLog(r transport.Result, severity string) error {
	log := string(r.Stderr)
	confirmed := targetConfirmed.MatchString(log)
	cause := secrets{}.quote(targetConfirmed.ReplaceAllString(log, ""))
	switch failed := strings.Contains(log, "could not notify"); {
	case failed && confirmed:
		return refusal{fmt.Errorf("to one of the targets of Proxmox VE: %s; %w", cause, errPartly)}
	case failed:
		return fmt.Errorf("no target of Proxmox VE accepted the message: %s", cause)
	case confirmed, strings.Contains(string(r.Stdout), "unlogged"), severity == "info": // The matchers may want only errors.
		return nil
	}
	return refusal{errors.New("no matcher under Datacenter > Notifications sends severity error, type pxrun to an enabled target")}
}
