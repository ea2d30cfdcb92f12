package screens_test

import (
	"context"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/test/internal/judged"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	quickUpgrade = "apply rolling_upgrade --auto-approve --arg soak=0s"
	notifiedSite = threeNodes + `
secret "url" { env = "NOTIFY_URL" }
notify "ops" {
  url = secret.url
  on  = ["done", "failed", "refused", "cancelled", "paused"]
}
`
	messageLines = 11
)

// inbox receives the notifications of a site.
type inbox struct {
	mu       sync.Mutex
	messages []message
}

type message struct {
	at            time.Time
	subject, body string
}

func (i *inbox) receive(_ context.Context, _ secret.String, subject, body string) error {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.messages = append(i.messages, message{time.Now(), subject, body})
	return nil
}

// expectMessages compares all notifications so far with an expected file, and checks their length.
func (s *site) expectMessages(name string) {
	var texts []string
	for _, m := range s.inbox.messages {
		assert.Less(s.t, strings.Count(m.body, "\n"), messageLines, m.body)
		texts = append(texts, "Subject: "+m.subject+"\n"+m.body+"\n")
	}
	screen{s, strings.Join(texts, "\n")}.withoutTimes().expectLong(name)
}

var anyTime = regexp.MustCompile(`\b(\d+(\.\d+)?(ms|h|m|s))+\b|\d\d:\d\d(:\d\d)?|\d{4}T\d{6}`)

// withoutTimes hides even the form of times, and the time in the name of an incident.
func (s screen) withoutTimes() screen {
	return screen{s.site, anyTime.ReplaceAllString(s.text, "[time]")}
}

func (s *site) breakLab(f lab.Fault) {
	_, err := s.lab.AddFault(f)
	require.NoError(s.t, err)
}

// breakLabDuringInstallation adds a fault as soon as dpkg has begun its work on a node.
func (s *site) breakLabDuringInstallation(node string, f lab.Fault) (stop func()) {
	ctx, cancel := context.WithCancel(s.t.Context())
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for s.lab.Clock().Sleep(ctx, 100*time.Millisecond) == nil {
			if _, err := s.lab.Machine(node).FS.ReadFile("/var/log/dpkg.log"); err == nil {
				_, err = s.lab.AddFault(f)
				assert.NoError(s.t, err)
				return
			}
		}
	})
	return func() {
		cancel()
		watcher.Wait()
	}
}

func TestEndOfAFailedAndResumedUpgrade(t *testing.T) {
	onLab(t, notifiedSite, func(s *site) {
		s.breakLab(lab.Fault{Kind: "fail", Target: "pve2", Phase: "apt:setup:pve-manager"})
		s.run(engine.ExitPartly, quickUpgrade).from(`^Failed`).withoutTimes().expect("end-failed")
		s.run(engine.ExitLeft, "status").inAnyOrder().expect("status-half-installed")
		s.run(engine.ExitDone, "runs show last").withoutTimes().expect("runs-show-failed")
		require.NoError(t, s.lab.ClearFault(0))
		s.run(engine.ExitDone, "resume --auto-approve").from(`^✓ pve\d ok`).withoutTimes().expect("end-done")
		s.run(engine.ExitDone, "runs show last").withoutTimes().expect("runs-show")
		assert.Contains(t, s.run(engine.ExitDone, "runs show last -v").text, "pve-qemu-kvm")
		s.expectMessages("messages-failed-and-done")

		s.write("replica.lua", "")
		s.write("runbooks.hcl", runbooksThatStop)
		s.run(engine.ExitDone, "apply pin --auto-approve")
		s.run(engine.ExitDone, "runs show last").withoutTimes().expect("runs-show-one-task")
		s.run(engine.ExitDone, "apply pin --auto-approve") // records that the pin is not in effect
		s.run(engine.ExitDone, "status").withoutTimes().inAnyOrder().expect("status-pinned")
	})
}

const runbooksThatStop = `
runbook "gated" {
  cluster = cluster.prod
  task "gate" "replica" {
    script = "replica.lua"
    within = "5s"
  }
}
runbook "stale" {
  cluster = cluster.prod
  task "file" "new" {
    path    = "/root/new"
    content = ""
  }
  task "file" "kept" {
    path    = "/root/kept"
    content = ""
  }
}
runbook "pin" {
  cluster = cluster.prod
  task "kernel" "pin" { pin = "6.17.2-1-pve" }
}
runbook "unplannable" {
  cluster = cluster.prod
  task "service" "missing" {
    name  = "missing"
    state = "started"
  }
}
`

// dependsOnPlacement matches what follows from Ceph's placement of copies, which differs between labs.
var dependsOnPlacement = regexp.MustCompile(`\d+/\d+ objects[^:]*undersized|\d+ parts`)

// lateApproval answers yes, after something has happened.
type lateApproval func()

func (meanwhile lateApproval) Read(p []byte) (int, error) {
	meanwhile()
	return copy(p, "y\n"), nil
}

func TestStopsOnEightNodes(t *testing.T) {
	onLab(t, eightNodes, func(s *site) {
		s.write("replica.lua", `retry("the replica is behind")`)
		s.write("runbooks.hcl", runbooksThatStop)
		s.run(engine.ExitDone, "status").inAnyOrder().expect("status-eight-nodes")
		s.run(engine.ExitFailed, "apply unplannable --auto-approve").withoutTimes().expect("apply-unplannable")
		s.run(engine.ExitRefused, "apply gated --auto-approve").from(`^. gate "`).withoutTimes().expect("end-gate")

		s.run(engine.ExitDone, "exec all -- touch /root/kept")
		var out terminal
		streams := s.streams(&out)
		streams.InTerminal = true
		streams.In = lateApproval(func() { assert.NoError(t, s.lab.Machine("pve1").FS.Remove("/root/kept")) })
		require.Equal(t, engine.ExitPartly, judged.Main(t, []string{"apply", "stale"}, streams, s.lab), out.String())
		screen{s, out.String()}.from(`^. file "kept`).withoutTimes().expect("end-stale")

		s.breakLab(lab.Fault{Kind: "osd-down", Target: "pve1", Value: "0"})
		s.run(engine.ExitDone, "exec pve1 -- sleep 90") // Ceph notices the loss
		status := s.run(engine.ExitDone, "status")
		assert.LessOrEqual(t, status.height(), lines, status.text)
		status.text = dependsOnPlacement.ReplaceAllString(status.text, "[count]")
		status.inAnyOrder().expect("status-dead-osd")
	})
}

func TestEndOfACancelledUpgrade(t *testing.T) {
	onLab(t, notifiedSite, func(s *site) {
		defer time.AfterFunc(30*time.Minute, func() { s.controller.Signal(os.Interrupt) }).Stop()
		s.run(engine.ExitInterrupted, quickUpgrade+" --arg pause=after_first").from(`^Cancelled`).withoutTimes().expect("end-cancelled")
		s.expectMessages("messages-question-and-cancelled")
	})
}

func (s *site) addFailingGate() {
	s.write("agent.lua", `retry("the agent is inactive")`)
	s.write("agent.hcl", `hook "rolling_upgrade" "between_nodes" {
  task "gate" "agent" {
    script = "agent.lua"
    within = "5s"
  }
}`)
}

func TestEndOfARefusedUpgrade(t *testing.T) {
	onLab(t, notifiedSite, func(s *site) {
		s.breakLab(lab.Fault{Kind: "skew", Target: "pve2", Value: "30s"})
		s.run(engine.ExitRefused, quickUpgrade).from(`^Refused`).withoutTimes().expect("end-refused")
		s.expectMessages("messages-refused")

		require.NoError(t, s.lab.ClearFault(0))
		s.addFailingGate()
		s.run(engine.ExitPartly, quickUpgrade).from(`^Failed`).withoutTimes().expect("end-gate-between-nodes")
		s.run(engine.ExitRefused, quickUpgrade).from(`^Failed`).withoutTimes().expect("end-gate-inherited")
	})
}

func TestEndAfterAnIncident(t *testing.T) {
	onLab(t, notifiedSite, func(s *site) {
		s.breakLab(lab.Fault{Kind: "guest-crash", Value: "100", Package: "pve-qemu-kvm", Phase: "guest:arrived:vm", After: 3 * time.Minute})
		out := s.run(engine.ExitPartly, "apply rolling_upgrade --auto-approve --arg soak=10m")
		out.from(`^Failed`).withoutTimes().expect("end-incident") // HA may have restarted the guest by now
		body := s.inbox.messages[len(s.inbox.messages)-1].body
		require.LessOrEqual(t, strings.Count(body, "\n")+1, messageLines+strings.Count(body, " DOWN"), body)
	})
}

func TestEndAfterAnIncidentAndAFailedInstallation(t *testing.T) {
	onLab(t, threeNodes, func(s *site) {
		defer s.breakLabDuringInstallation("pve2", lab.Fault{Kind: "guest-crash", Target: "pve1", Value: "103"})()
		s.breakLab(lab.Fault{Kind: "fail", Target: "pve2", Phase: "apt:setup:pve-manager"})
		end := s.run(engine.ExitPartly, quickUpgrade).from(`^Failed`)
		assert.Less(t, end.height(), lines, "the prompt needs a line:\n%s", end.text)
		end.withoutTimes().expect("end-incident-and-failure")
	})
}

func TestAGuestThatFailsToStartIsNotifiedDuringTheRun(t *testing.T) {
	onLab(t, notifiedSite, func(s *site) {
		s.breakLab(lab.Fault{Kind: "fail", Match: "qm start 103", Every: true, Value: "startup failed"})
		s.run(engine.ExitPartly, quickUpgrade+` --arg guests={"103"="shutdown"}`).from(` DOWN\.`).withoutTimes().expect("end-guest-down")
		s.expectMessages("messages-guest-down")
		require.Greater(t, time.Since(s.inbox.messages[0].at), 4*time.Minute, "the run waits five minutes for the start")

		require.Contains(t, s.run(engine.ExitLeft, "status --prometheus").text, `problem="guest_down:vm103"`)
		for _, command := range []string{"runs show last --json", "report --json"} {
			require.Regexp(t, `"guests_down": ?\[\s*\{\s*"id": ?103,`, s.run(engine.ExitDone, command).text)
		}
		s.run(engine.ExitDone, "report").from(`^## Guests that are down`).before("## Errors").withoutTimes().expectLong("report-guest-down")
	})
}
