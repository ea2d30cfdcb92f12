package night_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAChangeOfAGuestWaitsForTheJobOfAKilledRun(t *testing.T) {
	for _, call := range []string{`snapshot("new")`, `delete_snapshot("old")`} {
		t.Run(call, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				n.guestsToPatch()
				n.script("job", "cluster():guest(200):"+call)
				ann := n.laptop("ann")
				ann.ask("pve1", "pct snapshot 200 old")
				ann.start("apply", "job", "--auto-approve")
				n.until(func() bool { return strings.Contains(n.file("pve1", "/etc/pve/lxc/200.conf"), "lock: snapshot") })
				ann.kill()
				n.laptop("bob").must("resume", "--auto-approve")
				require.Equal(t, call == `snapshot("new")`, strings.Contains(n.file("pve1", "/etc/pve/lxc/200.conf"), "[new]"))
			})
		})
	}
}

func TestARollbackIsRepeatedIfTheGuestHasChangedSinceAKilledOne(t *testing.T) {
	for _, change := range []string{`run("touch /root/new")`, `set({onboot = true})`} {
		t.Run(change, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				n.guestsToPatch()
				n.script("job", `local g = cluster():guest(200)
if g.host:query("hostname; ls /root"):find("resumed") then g:`+change+` end -- another controller reads text again
g:rollback("old", {start = true})`)
				ann, bob := n.laptop("ann"), n.laptop("bob")
				ann.ask("pve1", "pct snapshot 200 old")
				ann.start("apply", "job", "--auto-approve")
				n.until(func() bool { return strings.Contains(n.file("pve1", "/var/log/pve/tasks/active"), "vzrollback") })
				ann.kill()
				n.pass(3 * time.Minute)
				bob.ask("pve1", "touch /root/resumed")
				bob.must("resume", "--auto-approve", "--on-doubt=continue") // the rollback might have altered the answer
				require.Equal(t, 2, strings.Count(bob.ask("pve1", "pvenode task list --vmid 200 --output-format json"), `"vzrollback"`))
			})
		})
	}
}

func TestAnotherControllerRecognisesTheAnswersOfAKilledScript(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.guestsToPatch()
		n.script("job", `local g = cluster():guest(200)
local text = g.host:query("hostname") .. g:query("echo inside")
g:rollback("old", {start = true})
g.host:write("/root/seen", text)`)
		ann, bob := n.laptop("ann"), n.laptop("bob")
		ann.ask("pve1", "pct snapshot 200 old")
		ann.start("apply", "job", "--auto-approve")
		n.until(func() bool { return strings.Contains(n.file("pve1", "/var/log/pve/tasks/active"), "vzrollback") })
		ann.kill()
		n.pass(3 * time.Minute)
		bob.ask("pve1", "pct start 200 || true")
		bob.must("resume", "--auto-approve")
		require.Regexp(t, `pve1\s*inside`, n.file("pve1", "/root/seen"))
	})
}
