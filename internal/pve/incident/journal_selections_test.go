package incident

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/stretchr/testify/require"
)

// One alternative without an anchor makes journalctl ten times slower for the whole table.
func TestEveryDeviceMessageIsAnchored(t *testing.T) {
	for _, m := range slices.Concat(deviceMessages, requestMessages, poolMessages, correctedMessages, iommuMessages, hardwareMessages) {
		require.Regexp(t, `^\^`, m.pattern.String())
	}
}

func TestAFaultIsSelectedAfterAPrefixButNotInAValue(t *testing.T) {
	for line, want := range map[string]bool{
		"watchdog: BUG: soft lockup - CPU#3 stuck for 26s! [kvm:4242]":              true,
		"watchdog: CPU3: Watchdog detected hard LOCKUP on cpu 3":                    true,
		"rcu: INFO: rcu_preempt self-detected stall on CPU":                         true,
		"device-mapper: multipath: 252:5: Failing path 8:32.":                       true,
		"iommu ivhd0: AMD-Vi: Event logged [IOTLB_INV_TIMEOUT device=0000:03:00.0]": true,
		`audit: type=1400 audit(1.2:3): apparmor="DENIED" name="/hard LOCKUP"`:      false,
	} {
		selects := func(s selection) bool { return s.pattern != nil && s.pattern.MatchString(line) }
		require.Equal(t, want, slices.ContainsFunc(selections(), selects), line)
	}
}

// searchJournal runs the read of a selection with a journalctl that prints a text, and obeys -n.
func searchJournal(t *testing.T, name, text string, exit int) (string, int) {
	dir := t.TempDir()
	program := fmt.Sprintf("#!/bin/sh\nn=1000000\nfor a; do [ \"$b\" != -n ] || n=$a; b=$a; done\nhead -n $n\nexit %d\n", exit)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "journalctl"), []byte(program), 0o700))
	read := lists.First(reads(NodeBaseline{At: epoch}, false), func(r frame.Read) bool { return r.Name == name })
	shell := exec.CommandContext(t.Context(), "sh", "-c", read.Command)
	shell.Env, shell.Stdin = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH")), strings.NewReader(text)
	out, _ := shell.CombinedOutput()
	return string(out), shell.ProcessState.ExitCode()
}

func TestAFloodHidesNoOlderFault(t *testing.T) {
	for fault, want := range map[string]int{"": 0, "I/O error, dev sdb, sector 2048 op 0x1:(WRITE) flags 0x0": 1} {
		found, err := find(nil, func(w *world) {
			var flood []string
			for i := range 3 * journalLines {
				if w.pve1.text["i_requests"] = ""; i == journalLines {
					w.pve1.kernel(100+i/10, fault)
				}
				w.pve1.kernel(100+i/10, fmt.Sprintf("operation not supported error, dev sdb, sector %d op 0x3:(DISCARD) flags 0x800", 4096+8*i))
				flood = append(flood, w.pve1.text["i_requests"])
			}
			slices.Reverse(flood)
			w.pve1.text["i_requests"], w.pve1.exit["i_requests"] = searchJournal(t, "i_requests", strings.Join(flood, ""), 0)
			require.Equal(t, journalLines+2+want, strings.Count(w.pve1.text["i_requests"], "\n"))
		})
		require.NoError(t, err)
		require.Len(t, found, want, fault)
	}
}

func TestASearchOfTheJournalKeepsItsExitStatus(t *testing.T) {
	for text, exit := range map[string]int{"": 1, "{}\n": 0, "Failed to open files\n": 2} {
		out, status := searchJournal(t, "i_boots", text, exit)
		require.Equal(t, []any{text, exit}, []any{out, status})
	}
}
