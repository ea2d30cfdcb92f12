package guest

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/lab/machine"
	"github.com/pxrun/pxrun/lab/pvetool"
)

// This file has what a snapshot holds besides the guest's config: the disk of the machine inside, and its place among the syncs.

type snapshotKey struct {
	guest int
	name  string
}

type snapshotContent struct {
	// disk is nil for a guest without a machine inside.
	disk *machine.DiskImage
	// syncsBefore are the times of the guest's last syncs, by job. erased are those of the syncs that a rollback has removed.
	syncsBefore, erased map[string]int64
}

func (c *call) saveContent(name string) {
	content := &snapshotContent{syncsBefore: c.lastSyncs()}
	if m := c.w.systemOf(c.id); m != nil && c.w.Host(m.Name()) == nil { // A node only lends its programs.
		content.disk = new(m.SaveDisk())
	}
	c.w.snapshots.Store(snapshotKey{c.id, name}, content)
}

func (c *call) content(name string) snapshotContent {
	if content, found := c.w.snapshots.Load(snapshotKey{c.id, name}); found {
		return *content.(*snapshotContent)
	}
	return snapshotContent{}
}

// restoreContent also removes the replication snapshots that are newer than the snapshot. A job has only that of its last sync.
func (c *call) restoreContent(ctx context.Context, name string) error {
	content := c.content(name)
	content.erased = map[string]int64{}
	for job, at := range c.lastSyncs() {
		if at > content.syncsBefore[job] {
			content.erased[job] = at
		}
	}
	c.w.snapshots.Store(snapshotKey{c.id, name}, &content)
	if m := c.w.systemOf(c.id); content.disk != nil && m != nil && !m.Powered() {
		return m.RestoreDisk(ctx, *content.disk)
	}
	return nil
}

// refuseNeededByReplication keeps a job that has no replication snapshot from losing its last common one.
func (c *call) refuseNeededByReplication(name string) error {
	erased := c.content(name).erased
	for job, at := range c.lastSyncs() {
		if at > 0 && erased[job] == at && !c.o.Is("force") {
			return fmt.Errorf("snapshot '%s' needed by replication job '%s' - run replication first", name, job)
		}
	}
	return nil
}

// lastSyncs has the time of the last sync of each of the guest's replication jobs.
func (c *call) lastSyncs() map[string]int64 {
	var states map[string]map[string]struct {
		LastSync int64 `json:"last_sync"`
	}
	text, _ := c.m.FS.ReadFile("/var/lib/pve-manager/pve-replication-state.json")
	if json.Unmarshal(text, &states) != nil { // The node has never replicated.
		return nil
	}
	jobs, _ := c.m.FS.ReadFile(replicationFile)
	syncs := map[string]int64{}
	for _, job := range pvetool.ParseSections(string(jobs)) {
		if guest, _, _ := strings.Cut(job.ID, "-"); guest == strconv.Itoa(c.id) {
			syncs[job.ID] = states[guest]["local/"+job.Values["target"]].LastSync
		}
	}
	return syncs
}
