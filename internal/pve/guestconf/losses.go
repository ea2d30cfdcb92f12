package guestconf

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/guest"
)

// NoteLosses adds to a change the data that Proxmox VE destroys when keys of a guest are set or deleted: the volume of
// an unused disk at once, and the replicas of a disk that is no longer replicated at the next sync (pve-manager,
// prepare_local_job in CLI/pvesr.pm).
func NoteLosses(c *module.Change, g guest.Guest, storages []config.Section, set map[string]string, deleted []string) {
	var losses []string
	for _, v := range g.Volumes {
		onZFS := slices.ContainsFunc(storages, func(s config.Section) bool { return s.ID == v.Storage && s.Type == "zfspool" })
		hasReplica := onZFS && v.Replicate && len(g.Jobs) > 0
		replicate := config.ParseProperties(set[v.Key], "volume")["replicate"]
		switch {
		case v.Unused && slices.Contains(deleted, v.Key):
			losses = append(losses, fmt.Sprintf("the data on %s of %s is lost", v.File, g))
		case hasReplica && replicate != "" && !config.Bool(replicate):
			losses = append(losses, fmt.Sprintf("the next replication deletes the replicas of %s of %s", v.File, g))
		}
	}
	if losses != nil {
		c.Risk = module.RiskDestructive
		c.Final = strings.Join(losses, "; ")
	}
}

// Lasting lists what an edit of an existing guest does that no other edit reverts, although the guest loses no data.
func (e Edit) Lasting(g guest.Guest) (effects []string) {
	for _, r := range e.Resize {
		size, _ := lists.Find(e.Fields, func(f Field) bool { return f.Name == r.Disk+".size" })
		switch isImported := config.ParseProperties(e.Set[r.Disk], "volume")["import-from"] != ""; {
		case size.Before != "":
			effects = append(effects, fmt.Sprintf("the growth of %s of %s from %s to %s", r.Disk, g, size.Before, r.Size))
		case !isImported: // an existing volume is attached, and the config does not have its size
			effects = append(effects, fmt.Sprintf("any growth of %s of %s to %s", r.Disk, g, r.Size))
		}
	}
	if slices.ContainsFunc(e.Fields, func(f Field) bool { return f.When == NewInstance }) {
		effects = append(effects, NewHostKeys(g.String()))
	}
	return effects
}

// NewHostKeys is the lasting effect of a change after which cloud-init takes guests for new instances.
func NewHostKeys(guests string) string {
	return "new SSH host keys from cloud-init at the next start of " + guests
}
