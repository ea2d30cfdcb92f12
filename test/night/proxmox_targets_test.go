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

// The library changes with each of these releases.
var notifyingReleases = []string{"8.4.1", "9.2.11", "9.3.1"}

func TestProxmoxSendsFromAnyNodeThatAnswers(t *testing.T) {
	for name, tt := range map[string]struct {
		fault, command string
	}{
		"healthy":      {},
		"no quorum":    {fault: "power-off"},
		"sshd hangs":   {fault: "sshd-hang"},
		"pmxcfs stops": {command: "systemctl stop pve-cluster"},
	} {
		for _, release := range notifyingReleases {
			t.Run(name+"/"+release, func(t *testing.T) {
				at(t, sunday, func(t *testing.T, n *night) {
					n.release = release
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
}

func TestProxmoxSendsItsFirstMessageFromAFullDiskWithoutQuorum(t *testing.T) {
	for _, release := range notifyingReleases {
		t.Run(release, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				n.release = release
				n.cluster("pve", 2)
				n.site += throughProxmox
				n.fault(lab.Fault{Kind: "disk-full", Target: "pve1"})
				n.fault(lab.Fault{Kind: "power-off", Target: "pve2"})
				n.pass(time.Minute)
				n.laptop("ann").must("notify", "test", "pve")
				require.Len(t, n.mailed("test message", "pve1"), 1)
			})
		})
	}
}

func TestProxmoxTriesAnotherNodeUnlessATargetHasTheMessage(t *testing.T) {
	const (
		matcher = "pvesh set /cluster/notifications/matchers/default-matcher "
		broken  = "pvesh create /cluster/notifications/endpoints/gotify --name broken --server https://push.invalid --token t && "
	)
	for name, tt := range map[string]struct {
		command, cause string
		senders        []string
	}{
		"a matcher wants one node": {command: matcher + "--match-field exact:hostname=pve3", senders: []string{"pve3"}},
		"the first node's target fails": {senders: []string{"pve2"}, command: broken + matcher + "--match-field exact:hostname=pve2 && " +
			"pvesh create /cluster/notifications/matchers --name first --match-field exact:hostname=pve1 --target broken"},
		"one of two targets fails": {command: broken + matcher + "--target broken --target mail-to-root", senders: []string{"pve1"}, cause: "`broken`"},
		"root has no address":      {command: "echo user:root@pam:1:0:::::: >/etc/pve/user.cfg", cause: "no recipients"},
		"the matcher is disabled":  {command: matcher + "--disable 1", cause: "disabled matcher 'default-matcher'"},
	} {
		t.Run(name, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				n.release = "9.3.1"
				n.cluster("pve", 3)
				n.site += throughProxmox
				ann := n.laptop("ann")
				ann.ask("pve1", tt.command)
				code, out := ann.run("notify", "test", "pve")
				require.Equal(t, tt.cause == "", code == 0, out)
				require.Contains(t, out, tt.cause)
				require.Equal(t, tt.senders, n.mailed("test message", "pve1", "pve2", "pve3"))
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
