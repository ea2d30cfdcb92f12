package night_test

import (
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

const throughProxmox = `notify "pve" { url = "proxmox://" }` + "\n"

// mailed returns the nodes that have sent a message with a text to Proxmox VE's targets, once for each message.
func (n *night) mailed(text string, nodes ...string) (senders []string) {
	for _, node := range nodes {
		for _, e := range n.labOf(node).Machine(node).Journal() {
			if e.Ident == "mail-to-root" && strings.Contains(e.Text, text) {
				senders = append(senders, node)
			}
		}
	}
	return senders
}

func TestProxmoxSendsFromAnyNodeThatAnswers(t *testing.T) {
	for name, tt := range map[string]struct {
		fault, command string
	}{
		"healthy":      {},
		"no quorum":    {fault: "power-off"},
		"sshd hangs":   {fault: "sshd-hang"},
		"pmxcfs stops": {command: "systemctl stop pve-cluster"},
	} {
		t.Run(name, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				n.cluster("pve", 3)
				n.site += throughProxmox
				ann := n.laptop("ann")
				for _, node := range []string{"pve1", "pve2"} {
					if tt.fault != "" {
						n.fault(lab.Fault{Kind: tt.fault, Target: node})
					}
					if tt.command != "" {
						ann.ask(node, tt.command)
					}
				}
				n.pass(time.Minute)
				ann.must("notify", "test", "pve")
				require.Len(t, n.mailed("test message", "pve1", "pve2", "pve3"), 1)
			})
		})
	}
}

func TestProxmoxSendsOnEachRelease(t *testing.T) {
	for _, release := range []string{"8.4.1", "9.2.11", "9.3.1"} {
		t.Run(release, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				n.release = release
				n.cluster("pve", 1)
				n.site += throughProxmox
				n.laptop("ann").must("notify", "test", "pve")
				require.Len(t, n.mailed("test message", "pve1"), 1)
			})
		})
	}
}

func TestEachClusterSendsItsOwnMessagesThroughProxmox(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.cluster("east", 1)
		n.cluster("west", 1)
		n.site += throughProxmox + "runbook \"fail\" {\n cluster = cluster.west\n task \"command\" \"c\" { run = \"false\" }\n}\n"
		n.nightly("fail")
		ann := n.server("ann")
		ann.must("notify", "test", "pve")
		require.Equal(t, []string{"east1", "west1"}, n.mailed("test message", "east1", "west1"))
		n.pass(5 * time.Minute)
		require.Equal(t, []string{"west1"}, n.mailed("pxrun resume", "east1", "west1"))
	})
}

func TestAMessageForProxmoxWaitsUntilTheClusterAnswers(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		const subject = "readiness check cannot run"
		n.cluster("east", 1)
		n.site += throughProxmox
		n.schedule("yearly", "rolling_upgrade", december)
		ann := n.laptop("ann")
		require.Regexp(t, `ok +notify pve`, ann.must("schedule", "check", "--here"))
		ann.Cut(subnet)
		ann.reviewAfter(0)
		ann.reviewAfter(15*time.Minute, subject)
		code, _ := ann.run("notify", "test", "pve")
		require.Equal(t, 1, code)
		ann.reviewAfter(15*time.Minute, "cannot deliver messages to pve")
		require.Empty(t, n.mailed(subject, "east1"))
		ann.Reconnect()
		ann.reviewAfter(time.Hour)
		require.Len(t, n.mailed(subject, "east1"), 1)
	})
}
