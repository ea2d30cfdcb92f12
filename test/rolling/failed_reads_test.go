package rolling_test

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/app/doctor"
	"github.com/pxrun/pxrun/internal/app/readings"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/testkit/reportkit"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var everyRead = flag.Bool("every-read", false, "TestScenarioFailedReadsAreReported lets each read fail")

// withoutProblemInPlan are the reads whose failure is at most a warning, followed by those that only a run judges.
var withoutProblemInPlan = strings.Fields(`boot_ceph boot_needrestart configured esps exposure nics offered qemu_flags speeds summary unattended uris
	wayback ceph_conf ceph_dirs ceph_notes f_requests replicating version well_failed well_network well_storages workers`)

// withFailedRead returns a report in which one read fails on all nodes, so that no node can answer for another.
func withFailedRead(report doctor.Report, name string, exit int, output string) doctor.Report {
	report.Reads = lists.Map(report.Reads, func(read readings.Read) readings.Read {
		if read.Name == name {
			read.Answers = lists.Map(read.Answers, func(a readings.Answer) readings.Answer {
				return readings.Answer{Host: a.Host, Phase: a.Phase, Exit: exit, Output: []string{output}}
			})
		}
		return read
	})
	return report
}

func TestScenarioFailedReadsAreReported(t *testing.T) {
	report := recordReport(t)
	names := strings.Fields("cpu h_failed boot_choice boot_dkms ha_manager held")
	exempt := strings.Fields(strings.Join(slices.Collect(maps.Values(formless)), " "))
	for _, read := range report.Reads {
		ofStatusOrPlan := len(strings.Fields(read.Name)) == 1 && !strings.HasPrefix(read.Name, "i_")
		if *everyRead && ofStatusOrPlan && !slices.Contains(exempt, read.Name) {
			names = lists.AppendNew(names, read.Name)
		}
	}
	for _, name := range names {
		for exit, output := range map[int]string{124: "", 137: "", 5: "Input/output error"} {
			t.Run(fmt.Sprint(name, "/", exit), func(t *testing.T) {
				problems := reportkit.Replay(t, withFailedRead(report, name, exit, output), "").Problems
				added := lists.Filter(problems.Names(), func(name string) bool { return !slices.Contains(report.Problems, name) })
				if !slices.Contains(withoutProblemInPlan, name) {
					assert.NotEmpty(t, added)
				}
				assert.NotRegexp(t, `\b(guest|ceph_stop):`, added)
			})
		}
	}
}

func TestScenarioFailuresInsideScriptsAreUnread(t *testing.T) {
	onSmallSite(t, three(withEveryStorage), func(w *world, c *controller) {
		w.must("pve1", useBootTool+" && apt-get update")
		_, usual := c.problems()
		install := func(host, program, script string) {
			w.must(host, fmt.Sprintf("f=/usr/local/sbin/%s; mkdir -p /usr/local/sbin; echo '#!/bin/sh\n%s' >$f; chmod +x $f", program, script))
		}
		install("pve1", "dkms", `echo "Error! Bad conf file." >&2; echo "a/1: added"`)
		install("pve1", "grub-fstest", "exit 1")
		install("pve1", "efibootmgr", "exit 1")
		install("pve1", "udevadm", `case "$*" in *test-builtin*) exit 1 ;; esac; exec /usr/bin/udevadm "$@"`)
		install("pve3", "systemctl", `[ "$*" != "is-enabled networking.service" ] || exit 124; exec /usr/bin/systemctl "$@"`)
		for _, host := range []string{"pve1", "pve2", "pve3"} {
			install(host, "ceph", `case "$*" in *ok-to-stop*) exit 124 ;; esac; exec /usr/bin/ceph "$@"`)
		}
		code, names := w.controller().problems()
		assert.Equal(w.t, refused, code)
		unread := strings.Fields("read:pve1:dkms read:pve1:grub-fstest read:pve1:efibootmgr read:pve1:udevadm read:pve3:systemctl ceph_unavailable")
		assert.ElementsMatch(w.t, append(usual, unread...), names)
	})
}

func TestScenarioANodeOutsideTheSiteCausesNoAdviceAboutGuests(t *testing.T) {
	onSmallSite(t, three(), func(w *world, c *controller) {
		site, err := os.ReadFile(w.path("site.hcl"))
		require.NoError(w.t, err)
		site = regexp.MustCompile(`node "pve3" \{([^{}]|\{[^{}]*\})*\}`).ReplaceAll(site, nil)
		require.NoError(w.t, os.WriteFile(w.path("site.hcl"), site, 0o600))
		code, out := c.run("plan", "rolling_upgrade", "-i", w.path("site.hcl")) // without a policy for the container
		assert.Equal(w.t, refused, code, out)
		assert.Equal(w.t, []string{"inventory:pve3"}, namesIn(out), out)
	})
}

func TestScenarioAnUnreachableNodeIsReportedOnce(t *testing.T) {
	onSmallSite(t, three(), func(w *world, c *controller) {
		byFault("sshd-refuse", "")(w, "3")
		_, plan := c.runbook("plan")
		_, status := c.run("status", "-i", w.path("site.hcl"))
		assert.Equal(w.t, []string{"reachable:pve3"}, namesIn(plan), plan)
		for _, out := range []string{plan, status} {
			assert.Equal(w.t, 1, strings.Count(out, "connection refused"), out)
		}
	})
}
