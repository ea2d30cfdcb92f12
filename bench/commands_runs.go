package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
)

const (
	earlierRuns  = 500
	journalLimit = 6000 // bytes for each migration
)

// lastRun returns the folder of the newest run.
func (t *trial) lastRun() (string, error) {
	runs, err := filepath.Glob(filepath.Join(t.state, "runs", "0*"))
	if len(runs) == 0 {
		return "", errors.Join(err, errors.New("no run was recorded"))
	}
	return runs[len(runs)-1], nil
}

// upgradeAll also notes the size of the journal.
func upgradeAll(ctx context.Context, t *trial) (measure, error) {
	m, err := line(upgradeLine)(ctx, t)
	if err != nil {
		return m, err
	}
	folder, err := t.lastRun()
	if err != nil {
		return m, err
	}
	journal, err := os.ReadFile(filepath.Join(folder, "journal.jsonl"))
	migrations := bytes.Count(journal, []byte(`"type":"moved"`))
	each := len(journal) / max(migrations, 1)
	t.report.note("upgrade at %s: %.2f s for each node; %d migrations with %d bytes of journal each (target %d) %s",
		t.size, cpu(m)/float64(t.nodes), migrations, each, journalLimit, verdict(each <= journalLimit))
	return m, err
}

var labID = regexp.MustCompile(`"lab_id": ?"\w+"`)

// afterManyRuns applies a small runbook in a state folder that also has the runs of earlier labs.
func afterManyRuns(ctx context.Context, t *trial) (measure, error) {
	apply := line("apply motd --auto-approve" + inLab)
	m, err := apply(ctx, t)
	if err != nil {
		return m, err
	}
	folder, err := t.lastRun()
	if err != nil {
		return m, err
	}
	meta, err := os.ReadFile(filepath.Join(folder, "meta.json"))
	if err != nil {
		return m, err
	}
	meta = labID.ReplaceAll(meta, []byte(`"lab_id":"earlier"`))
	var copies []string
	for i := range earlierRuns {
		id := filepath.Base(folder)
		earlier := fmt.Sprintf("%s%018d", id[:8], i)
		to := filepath.Join(filepath.Dir(folder), earlier)
		copies = append(copies, to)
		err = errors.Join(err, os.Mkdir(to, 0o700), os.WriteFile(filepath.Join(to, "meta.json"), bytes.ReplaceAll(meta, []byte(id), []byte(earlier)), 0o600)) //nolint:gosec // its own folder
	}
	if err == nil {
		m, err = apply(ctx, t)
	}
	for _, to := range copies { // The later rows do without them.
		err = errors.Join(err, os.RemoveAll(to))
	}
	return m, err
}
