package snapshot

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/drainrecord"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/pve/kernel"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/pkgarchive"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Progress is what upgrades and rollbacks have left on a node.
type Progress struct {
	// Drain is nil if no run has unfinished work on the node.
	Drain *drainrecord.Record `json:"drain,omitempty"`
	// Packages has the state of each package that dpkg has not finished with, such as "unpacked".
	Packages map[string]string `json:"packages,omitempty"`
	// Records are pxrun's own files, by path. CurrentBoot stands for the node's boot ID in them.
	Records map[string]string `json:"records,omitempty"`
	// Monitored says that the cluster has the record of an update, which is not copied: incidents quote logs.
	Monitored bool `json:"monitored,omitempty"`
}

// CurrentBoot is the placeholder for a boot ID.
const CurrentBoot = "@current-boot@"

// recordFiles contain only versions, run IDs and boot IDs.
var recordFiles = []string{
	packages.RejectedFile, packages.RejectedPins, packages.ArchiveDir + "/*/unfinished",
	kernel.StayNote, kernel.FallbackNote, pve.HandoverNote,
}

var progressReads = []frame.Read{
	drainrecord.RecordRead, major.UnfinishedRead,
	{Name: "boot_id", Seconds: fileSeconds, Command: "cat /proc/sys/kernel/random/boot_id"},
	{Name: "records", Seconds: fileSeconds, Command: frame.Grep(`""`, strings.Join(recordFiles, " "))},
}

var monitoredRead = frame.Read{Name: "monitored", Seconds: fileSeconds, Command: "ls " + health.UpdateFile, Pmxcfs: true}

func readProgress(ctx context.Context, conn transport.Conn) (p Progress, _ error) {
	probe := frame.Command(2*time.Minute, slices.Concat(progressReads, []frame.Read{monitoredRead})...)
	answers, err := frame.Ask(ctx, conn, probe)
	if err != nil {
		return p, err
	}
	for _, read := range progressReads {
		if a := answers.Get(read.Name); a.RC != 0 {
			return p, fmt.Errorf("exit %d: %s", a.RC, packages.Complaint(a.Text))
		}
	}
	p.Monitored = len(answers.Text(monitoredRead.Name)) > 0
	p.Packages = parseUnfinished(string(answers.Text(major.UnfinishedRead.Name)))
	p.Records = parseRecords(string(answers.Text("records")), strings.TrimSpace(string(answers.Text("boot_id"))))
	if text := answers.Text(drainrecord.RecordRead.Name); strings.TrimSpace(string(text)) != "" {
		record, err := drainrecord.Parse(text)
		if err != nil {
			return p, fmt.Errorf("%s: %w", drainrecord.File, err)
		}
		p.Drain = &record
	}
	return p, nil
}

// parseUnfinished takes lines "STATE PACKAGE VERSION".
func parseUnfinished(text string) (states map[string]string) {
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		if len(words) != 3 || words[0] == "installed" {
			continue
		}
		if states == nil {
			states = map[string]string{}
		}
		states[words[1]] = words[0]
	}
	return states
}

// parseRecords takes lines "PATH:TEXT".
func parseRecords(text, bootID string) (files map[string]string) {
	for line := range strings.Lines(strings.ReplaceAll(text, bootID, CurrentBoot)) {
		path, content, found := strings.Cut(strings.TrimSuffix(line, "\n"), ":")
		if !found {
			continue
		}
		if files == nil {
			files = map[string]string{}
		}
		files[path] += content + "\n"
	}
	return files
}

// LastUpgrade is the run that last installed packages on a node; "" if no node has a record of one.
func (s *Snapshot) LastUpgrade() string {
	var last pkgarchive.Start
	for _, n := range s.Nodes {
		for _, record := range n.WayBack {
			for _, start := range record.Starts {
				if start.At >= last.At {
					last = start
				}
			}
		}
	}
	return last.Run
}
