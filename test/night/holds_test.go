package night_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
	"mvdan.cc/sh/v3/shell"
)

const toAccept = "If the update is not the cause"

// after gives the words that follow a label on its line, as a shell splits them.
func (n *night) after(label, text string) []string {
	n.t.Helper()
	found := regexp.MustCompile(label + `[^:\n]*: (.*)`).FindStringSubmatch(text)
	require.NotNil(n.t, found, "no %q in:\n%s", label, text)
	words, err := shell.Fields(found[1], nil)
	require.NoError(n.t, err)
	return words
}

// types runs the command that a text has after a label, and answers its question with yes.
func (c *controller) types(label, text string) string {
	c.n.t.Helper()
	words := c.n.after(label, text)[1:]
	if slices.Contains(words, "apply") || slices.Contains(words, "run") {
		words = append(words, "--auto-approve")
	}
	return c.must(words...)
}

// stops runs a command that must not end well.
func (c *controller) stops(args ...string) string {
	c.n.t.Helper()
	code, out := c.run(args...)
	require.NotZero(c.n.t, code, out)
	return out
}

func (n *night) paged() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return strings.Join(n.inbox["pager"], "\n")
}

// crash cuts the power of a node, and waits without ticks until it is well again.
func (n *night) crash(host string) {
	mend := n.faultOn(lab.Fault{Kind: "power-off", Target: host})
	<-time.After(10 * time.Second)
	mend()
	<-time.After(4 * time.Minute)
}

// staged upgrades the first wave and some more clusters, by a schedule that does not fire.
func (n *night) staged(more ...string) *controller {
	n.fleet()
	n.schedule("weekly", "up", "0 3 1 1 *")
	ann := n.laptop("ann")
	for _, cluster := range append([]string{"staging"}, more...) {
		ann.must("schedule", "run", "weekly."+cluster, "--auto-approve")
	}
	n.pass(time.Minute)
	return ann
}

var upgradeAll = []string{"apply", "up", "--auto-approve"}

func TestASoakLogsADismissedEventOnce(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		ann := n.staged()
		n.labOf("staging1").Machine("staging1").LogKernel(3, "I/O error, dev sr0, sector 0")
		ann.must(upgradeAll...)
		record := n.file("staging1", "/var/lib/pxrun/pxrun-soak-weekly.staging.json")
		require.Equal(t, 1, strings.Count(record, "dismissed by rule removable-media: staging1: "), record)
	})
}

func TestAnIncidentInTheSoakOutlastsARoundThatInstallsNothing(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.fleet()
		n.weekly()
		ann := n.server("ann")
		n.ends("weekly.staging", "changed")
		n.crash("staging1")
		n.pass(8 * time.Minute)
		n.skipTo("2027-01-10 02:54")
		n.ends("weekly.staging", "changed", "ok")
		n.pass(12 * time.Minute)
		require.Equal(t, []string{"staging1"}, n.having("9.1.9"))
		message := n.paged()
		require.Regexp(t, `(?s)staging1: the node booted without a clean shutdown.*2027.*installed on staging1: pve-manager 9.1.9`, message)
		require.Contains(t, ann.must("schedule", "list"), toAccept)

		ann.stops(n.after(toAccept, message)[1:]...) // nobody answers the question: the schedule goes on by itself
		n.until(func() bool { return len(n.having("9.1.9")) == 4 })
	})
}

func TestTheRemedyOfEachHoldWorksWhenItIsTyped(t *testing.T) {
	const all = "staging1 east1 west1 last1"
	fault := func(kind, host string) func(*controller) {
		return func(c *controller) { c.n.faultOn(lab.Fault{Kind: kind, Target: host}) }
	}
	for name, c := range map[string]struct {
		done                         string
		trouble                      func(*controller)
		reason, before, label, after string
	}{
		"an incident in the same wave": {
			"east", func(c *controller) { c.n.crash("east1") }, "incident: boot:east1", "staging1 east1", toAccept, all,
		},
		"silent before its turn": {
			"", fault("sshd-refuse", "east1"), "east cannot be read", "staging1 west1", "without that cluster", "staging1 west1 last1",
		},
		"silent after it": {
			"east", fault("sshd-refuse", "east1"), "east cannot be read", "staging1 east1", "without that cluster", all,
		},
		"staging is silent": {
			"", fault("sshd-refuse", "staging1"), "staging cannot be read", "staging1", "anyway", "staging1 east1",
		},
		"staging is unwell": {
			"", fault("pveproxy-down", "staging1"), "is not healthy", "staging1", "anyway", "staging1 east1",
		},
		"staging is unwell, and that is accepted": {
			"", fault("pveproxy-down", "staging1"), `accept "services:staging1:pveproxy"`, "staging1", "without a fix", all,
		},
		"paused": {
			"", func(c *controller) { c.must("schedule", "pause", "weekly.east") },
			"east is paused by ann", "staging1 west1", "without that cluster", "staging1 west1 last1",
		},
	} {
		t.Run(name, func(t *testing.T) {
			at(t, sunday, func(t *testing.T, n *night) {
				ann := n.staged(strings.Fields(c.done)...)
				c.trouble(ann)
				out := ann.stops(upgradeAll...)
				require.Contains(t, out, c.reason)
				require.Equal(t, strings.Fields(c.before), n.having("9.1.9"))
				ann.types(c.label, out)
				require.Equal(t, strings.Fields(c.after), n.having("9.1.9"))
			})
		})
	}
}

func TestAnIncidentStopsTheRunOfAnotherCluster(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.cluster("staging", 1, "pve-manager=9.1.9")
		n.cluster("east", 3, "pve-manager=9.1.9")
		n.site += "wave \"first\" { clusters = cluster.staging }\nwave \"second\" { clusters = \"*\" }\n"
		ann := n.laptop("ann")
		stopped := make(chan string)
		go func() {
			_, out := ann.run("apply", "rolling_upgrade", "--cluster", "*", "--arg", "soak=2m", "--auto-approve")
			stopped <- out
		}()
		n.until(func() bool { return len(n.having("9.1.9")) == 2 })
		n.faultOn(lab.Fault{Kind: "kernel-oops", Target: "staging1"})
		out := <-stopped
		require.Len(t, n.having("9.1.9"), 2, out)
		require.Contains(t, out, "staging1: the kernel had an oops")
		out = ann.stops("resume", "--auto-approve")
		require.Len(t, n.having("9.1.9"), 2, out)
		ann.must("resume", "--auto-approve", "--accept", regexp.MustCompile(`--accept (\S+)`).FindStringSubmatch(out)[1])
		require.Equal(t, n.hosts, n.having("9.1.9"))
	})
}

func TestAPauseAndAFailureEndAsTheyAdvise(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		ann := n.staged()
		ann.must("schedule", "pause", "weekly.east")
		mend := n.faultOn(lab.Fault{Kind: "apt-broken", Target: "west1", Value: "pve-manager"})
		ann.types("To end the pause", ann.stops(upgradeAll...))
		mend()
		ann.types("Once the cause is fixed", ann.must("schedule", "list", "weekly"))
		require.Equal(t, n.hosts, n.having("9.1.9"))
	})
}

func TestADisabledFirstWaveIsRunByHand(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.fleet()
		n.schedule("weekly", "up", "0 3 1 1 *", `enabled = cluster.name != "staging"`)
		ann := n.laptop("ann")
		ann.types("To continue now", ann.must("schedule", "list"))
		require.Equal(t, n.hosts, n.having("9.1.9"))
	})
}

func TestOnlyAReplacedPackageEndsASoak(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		for name, command := range map[string]string{"add": "install htop", "replace": "dist-upgrade"} {
			n.site += "runbook \"" + name + "\" {\n cluster = cluster.staging\n" +
				"task \"command\" \"apt\" { run = \"apt-get update && apt-get -y " + command + "\" }\n}\n"
		}
		ann := n.staged()
		ann.must("apply", "add", "--auto-approve")
		ann.must("schedule", "run", "weekly.east", "--auto-approve")

		n.publish("pve-manager=9.1.10")
		ann.must("apply", "replace", "--auto-approve")
		out := ann.stops("schedule", "run", "weekly.west", "--auto-approve")
		require.Contains(t, ann.types("To start a new round", out), "(now pve-manager 9.1.10)")
		require.Equal(t, n.hosts, n.having("9.1.10"))
	})
}

// An older version leaves the same board, and no other file.
func TestASoakWithoutAMarkIsReadFromTheLogs(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		ann := n.staged()
		forget := func() {
			files := n.labOf("staging1").Machine("staging1").FS
			require.NoError(t, files.Remove("/var/lib/pxrun/pxrun-soak-weekly.staging.json"))
		}
		forget()
		ann.must("schedule", "run", "weekly.east", "--auto-approve")
		forget()
		n.crash("staging1")
		ann.types(toAccept, ann.stops(upgradeAll...))
		require.Equal(t, n.hosts, n.having("9.1.9"))
	})
}

func TestARepeatedRoundTakesNewArguments(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.fleet("libc")
		require.NoError(t, n.labOf("east1").AddUpdates(nil, "libc6=2.41-13"))
		ann, command := n.laptop("ann"), []string{"apply", "rolling_upgrade", "--cluster", "staging,east", "--auto-approve"}
		require.Contains(t, ann.stops(command...), "allow_other_versions")
		ann.must(append(command, "--arg", `allow_other_versions=["libc6"]`)...)
		require.Equal(t, "2.41-13", n.installed("east1", "libc6"))
	})
}

func TestWavesOnAnotherReleaseOrRepository(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.cluster("east", 1, "pve-manager=9.1.9")
		n.release = "8.4.14"
		n.cluster("west", 1, "pve-manager=8.4.15")
		n.release, n.prepare = "", func(hosts []lab.HostSpec, _ *lab.Formed) []lab.HostSpec {
			hosts[0].Sources = map[string]string{
				"/etc/apt/sources.list.d/free.list": "deb http://download.proxmox.com/debian/pve trixie pve-no-subscription\n",
			}
			return hosts
		}
		n.cluster("staging", 1, "pve-manager=9.1.10")
		n.site += "wave \"first\" { clusters = cluster.staging }\nwave \"rest\" { clusters = \"*\" }\n"
		out := n.laptop("ann").must("apply", "rolling_upgrade", "--cluster", "*", "--auto-approve")
		require.Contains(t, out, "from a different release")
		require.Contains(t, out, "uses a different repository")
		require.True(t, n.hasManager("east1", "9.1.9") && n.hasManager("west1", "8.4.15"))
	})
}

func TestAfterHeedsAnIncidentThatNobodySaw(t *testing.T) {
	at(t, "2027-01-09 23:54", func(t *testing.T, n *night) {
		n.stagingAndProduction()
		ann := n.controllers[0]
		n.ends("staging", "changed")
		n.crash("staging1")
		ann.must("schedule", "run", "staging", "--auto-approve")
		n.until(func() bool { return strings.Contains(n.paged(), toAccept) })
		require.True(t, n.hasManager("prod1", "9.1.8"))
		ann.types(toAccept, n.paged())
		require.True(t, n.hasManager("prod1", "9.1.9"))
	})
}

func TestAnIncidentStopsAnUpgradeWithoutWaves(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.fleet()
		n.site = strings.Replace(n.site, waves, "", 1)
		ann := n.laptop("ann")
		mend := n.faultOn(lab.Fault{Kind: "sshd-refuse", Target: "last1"})
		ann.stops(upgradeAll...)
		mend()
		n.crash("east1")
		out := ann.stops(upgradeAll...)
		require.True(t, n.hasManager("last1", "9.1.8"))
		ann.must(slices.Concat(upgradeAll, n.after(toAccept, out))...)
		require.Equal(t, n.hosts, n.having("9.1.9"))
	})
}

func TestAnUpdateThatHasStoppedHalfwayHoldsOtherClusters(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.cluster("pve", 3, "pve-manager=9.1.9")
		n.cluster("east", 1, "pve-manager=9.1.9")
		ann, command := n.laptop("ann"), []string{"apply", "rolling_upgrade", "--cluster", "pve,east", "--auto-approve"}
		ended := make(chan struct{})
		ann.Processes.Go(func() {
			defer close(ended)
			ann.run(command...)
		})
		n.until(func() bool { return len(n.having("9.1.9")) > 0 })
		n.until(func() bool { return !n.drained(n.having("9.1.9")[0]) }) // an earlier oops keeps the node out of service
		n.faultOn(lab.Fault{Kind: "kernel-oops", Target: n.having("9.1.9")[0]})
		<-ended
		out := ann.stops(command...)
		require.Len(t, n.having("9.1.9"), 1)
		ann.must(slices.Concat(command, n.after(toAccept, out))...)
		require.Equal(t, n.hosts, n.having("9.1.9"))
	})
}
