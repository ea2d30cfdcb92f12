package night_test

import (
	"fmt"
	"testing"

	"github.com/pxrun/pxrun/lab"
	"github.com/stretchr/testify/require"
)

// stagingAndProduction upgrades one cluster before midnight, and tries the other before and after it.
func (n *night) stagingAndProduction() { n.stagedWith(`task "upgrade" "all" {}`) }

// stagedWith gives both clusters the same tasks, and more updates.
func (n *night) stagedWith(tasks string, updates ...string) {
	for _, name := range []string{"staging", "prod"} {
		n.cluster(name, 1, append(updates, "pve-manager=9.1.9")...)
		n.site += fmt.Sprintf("runbook %[1]q {\n cluster = cluster.%[1]s\n %s\n}\n", name, tasks)
	}
	n.schedule("staging", "staging", "55 23 * * *")
	n.schedule("prod", "prod", "1,58 0,23 * * *", "after {\n schedule = schedule.staging\n days = 1\n same_versions = true\n}")
	n.server("ann")
}

func (n *night) installed(host, name string) string {
	p, _ := n.labOf(host).Machine(host).Installed(name)
	return p.Version
}

func (n *night) hasManager(host, version string) bool {
	return n.installed(host, "pve-manager") == version
}

func TestAfterWaitsUntilStagingHasBeenGreenForItsDays(t *testing.T) {
	at(t, "2027-01-09 23:54", func(t *testing.T, n *night) {
		n.stagingAndProduction()
		require.Contains(t, n.ends("prod", "skipped").Reason, "has not ended; it started")
		require.True(t, n.hasManager("prod1", "9.1.8"))
		n.ends("prod", "skipped", "changed")
		require.True(t, n.hasManager("prod1", "9.1.9"))
		n.received("pager")
	})
}

const downloadAndUpgrade = `task "packages_download" "fetch" { hold = ["pve-qemu-kvm"] }
task "upgrade" "all" { hold = ["pve-qemu-kvm"] }`

func TestAfterInstallsWhatStagingHasRunWhenTheRepositoryHasMovedOn(t *testing.T) {
	for name, tasks := range map[string]string{"with a download and a hold": downloadAndUpgrade, "upgrade alone": `task "upgrade" "all" {}`} {
		t.Run(name, func(t *testing.T) {
			at(t, "2027-01-09 23:54", func(t *testing.T, n *night) {
				n.stagedWith(tasks, "qemu", "libc")
				n.ends("prod", "skipped")
				require.NoError(t, n.labOf("prod1").AddUpdates(nil, "pve-manager=9.1.10", "pve-qemu-kvm=99-1", "corosync", "kernel"))
				n.ends("prod", "skipped", "changed")
				for _, p := range n.labOf("prod1").Machine("prod1").InstalledPackages() {
					require.Equal(t, n.installed("staging1", p.Name), p.Version, p.Name)
				}
				require.True(t, n.hasManager("prod1", "9.1.9"))
			})
		})
	}
}

func TestAfterRefusesWhatStagingHasNotRunAlsoInAResume(t *testing.T) {
	for name, c := range map[string]struct{ staged, later, saw, allow string }{
		"Debian has dropped it": {"libc", "libc6=2.41-13", "libc6 2.41-12+deb13u1 is not available", "libc6"},
		"it was not booted":     {"kernel", "libc6=2.41-13", "a kernel that cluster staging has not booted", "proxmox-kernel-6.17.4-1-pve-signed"},
	} {
		t.Run(name, func(t *testing.T) {
			at(t, "2027-01-09 23:54", func(t *testing.T, n *night) {
				n.stagedWith(`argument "other" {
  type    = list(string)
  default = []
}
task "packages_download" "fetch" { allow_other_versions = arg.other }
task "upgrade" "all" {}`, c.staged)
				n.ends("prod", "skipped")
				require.NoError(t, n.labOf("prod1").AddUpdates(nil, c.later))
				id := n.ends("prod", "skipped", "failed").Run
				require.True(t, n.hasManager("prod1", "9.1.8"))

				require.NoError(t, n.labOf("prod1").AddUpdates(nil, "pve-manager=9.1.10"))
				bob := n.laptop("bob")
				code, out := bob.run("resume", id, "--auto-approve")
				require.Equal(t, 6, code, out)
				require.Contains(t, out, c.saw)
				bob.must("resume", id, "--auto-approve", "--arg", fmt.Sprintf("other=[%q]", c.allow))
				require.True(t, n.hasManager("prod1", "9.1.9"))
				require.Contains(t, bob.must("runs", "show", id), "as tested on cluster staging")
			})
		})
	}
}

func TestAfterThatIsAddedLaterWaitsForTheNextRunOfStaging(t *testing.T) {
	at(t, "2027-01-09 23:54", func(t *testing.T, n *night) {
		n.cluster("staging", 1)
		n.cluster("prod", 1)
		n.schedule("staging", "rolling_upgrade", "0 3 1 1 *", "cluster = cluster.staging")
		n.laptop("ann").must("schedule", "run", "staging", "--auto-approve")
		n.schedule("prod", "rolling_upgrade", "0 4 1 1 *", "cluster = cluster.prod\nafter { schedule = schedule.staging }")
		bob := n.laptop("bob")
		_, out := bob.run("schedule", "run", "prod", "--auto-approve")
		require.Contains(t, out, "recorded no package versions; its next run will")
		bob.must("schedule", "run", "staging", "--auto-approve")
		bob.must("schedule", "run", "prod", "--auto-approve")
	})
}

func TestAfterHoldsBackARunbookThatCannotKeepToTheTestedVersions(t *testing.T) {
	at(t, "2027-01-09 23:54", func(t *testing.T, n *night) {
		n.stagedWith(`task "command" "all" { run = "apt-get update && apt-get -y dist-upgrade" }`)
		n.ends("prod", "skipped")
		require.NoError(t, n.labOf("prod1").AddUpdates(nil, "pve-manager=9.1.10"))
		n.ends("prod", "skipped", "skipped")
		require.True(t, n.hasManager("prod1", "9.1.8"))
		n.received("pager", `pve-manager 9.1.10 \(tested: 9.1.9\).*schedule run prod --force`)
	})
}

func TestAfterRefusesWhenStagingHasFailed(t *testing.T) {
	at(t, "2027-01-09 23:54", func(t *testing.T, n *night) {
		n.stagingAndProduction()
		n.fault(lab.Fault{Kind: "apt-broken", Target: "staging1", Value: "pve-manager"})
		require.Contains(t, n.ends("prod", "skipped", "skipped").Reason, "did not succeed")
		require.True(t, n.hasManager("prod1", "9.1.8"))
	})
}
