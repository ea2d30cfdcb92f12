package storage

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// volumeOptions decide where Proxmox VE looks for the existing volumes of a storage, and whether a migration copies them.
var volumeOptions = strings.Fields("pool namespace subdir fs-name content-dirs mountpoint shared")

// checkUsers gives an edit the check of a removal: it refuses to take a storage from those that need it.
func (w *world) checkUsers(ctx context.Context, t module.Target, a storageArgs, have config.Section, diffs []storage.Difference) error {
	if len(diffs) == 0 || t.Situation().Comparing {
		return nil
	}
	state, err := members.Read(ctx, t, w.From, ha.Read)
	if err != nil {
		return err
	}
	if lists.ContainsAll(a.AllowInUse, w.strandedUsers(have, diffs, state, forecast.Earlier{})) {
		return nil
	}
	users := lists.Without(w.strandedUsers(have, diffs, state, forecast.Of(t)), a.AllowInUse...)
	if len(users) == 0 {
		w.forecast = "an earlier task may move the users of storage " + a.ID
		return nil
	}
	return module.Refusals{module.WithOverride(&module.Refusal{
		Gate: gateOf(a.ID), Saw: "the change of " + optionsOf(diffs, nil) + " takes the storage from " + strings.Join(users, ", "),
		Want: "a storage that its guests, their HA nodes and replicas, and its backup jobs can use as before",
		Fix:  "keep the setting, or first move the disks and delete their unused originals, eject the images and change the jobs and HA rules that need the storage",
	}, permit.List("allow_in_use", slices.Concat(a.AllowInUse, users)...))}
}

// strandedUsers names the guests, backup jobs and other storages that can use a storage now, and not after an edit.
// It leaves out the guests that earlier tasks may free.
func (w *world) strandedUsers(have config.Section, diffs []storage.Difference, state *ha.State, earlier forecast.Earlier) (users []string) {
	then := withDifferences(have, diffs)
	loses := func(content string, nodes []string) bool {
		return !lists.ContainsAll(usableOn(then, content, nodes), usableOn(have, content, nodes))
	}
	relocated := slices.ContainsFunc(diffs, func(d storage.Difference) bool { return slices.Contains(volumeOptions, d.Option) })
	for _, r := range w.Drives {
		if r.Storage() == have.ID && (relocated || loses(r.Content(), w.nodesNeeding(r, have, state))) && !earlier.MayFree(r.Guest) {
			users = lists.AppendNew(users, fmt.Sprint("guest ", r.Guest))
		}
	}
	mayFollow := earlier.May(forecast.Moves) && len(usableOn(then, "backup", w.Nodes)) > 0 // a job runs where its guests are
	for _, job := range w.Backups {
		if job.Values["storage"] == have.ID && job.Values["enabled"] != "0" && loses("backup", w.nodesOfJob(job)) && !mayFollow {
			users = append(users, "backup job "+job.ID)
		}
	}
	for _, other := range w.Storages {
		if strings.HasPrefix(other.Values["base"], have.ID+":") && loses("", usableOn(other, "", w.Nodes)) {
			users = append(users, gateOf(other.ID))
		}
	}
	return users
}

// usableOn returns those of some nodes on which a storage offers a content type; "" stands for any.
func usableOn(s config.Section, content string, nodes []string) []string {
	if s.Is("disable") || content != "" && storage.Rejects(s, content) {
		return nil
	}
	return storage.NodesOf(s, nodes)
}

// nodesNeeding returns the node of a volume's guest, the nodes on which HA would restart the guest, and those of its replicas.
func (w *world) nodesNeeding(r storage.Reference, s config.Section, state *ha.State) []string {
	nodes := []string{r.Node}
	for _, resource := range state.Resources {
		if storage.Shared(s) && strings.HasSuffix(resource.SID, fmt.Sprint(":", r.Guest)) {
			targets, _ := state.Recovery(state.KnownNodes(w.Nodes)).Targets(resource.SID, r.Node)
			nodes = append(nodes, targets...)
		}
	}
	for _, job := range w.Jobs {
		if job.Guest == r.Guest && r.Replicate {
			nodes = append(nodes, job.Target)
		}
	}
	return nodes
}

// nodesOfJob returns the nodes on which a backup job has guests.
func (w *world) nodesOfJob(job config.Section) (nodes []string) {
	for i, g := range w.Guests {
		if len(storage.Covered(job, w.Guests[i:i+1], w.Pools)) > 0 {
			nodes = append(nodes, g.Node)
		}
	}
	return nodes
}

// ownerNotice warns of a new login for a Backup Server. Only the owner of a backup group may add to it, or the user of
// the token that owns it (proxmox-backup, api2/backup/mod.rs).
func ownerNotice(have, then config.Section) string {
	old, user := storage.ServerUser(have), storage.ServerUser(then)
	if have.Type != "pbs" || strings.HasPrefix(old+"!", user+"!") {
		return ""
	}
	return fmt.Sprintf("%s owns the existing backup groups of storage %s, so their next backups fail. On the Backup Server, run for each vm/ID and ct/ID: "+
		"proxmox-backup-client change-owner vm/ID '%s' --repository %s --ns '%s'", old, have.ID, user, have.Values["datastore"], have.Values["namespace"])
}

// withDifferences is a storage after an edit.
func withDifferences(s config.Section, diffs []storage.Difference) config.Section {
	s.Values = fieldsAfter(diffs).Over(s.Values)
	return s
}

func fieldsAfter(diffs []storage.Difference) forecast.Fields {
	options := forecast.Fields{}
	for _, d := range diffs {
		options[d.Option] = d.Want
	}
	return options
}
