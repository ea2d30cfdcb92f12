package guest

import (
	"strconv"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

func enabledOnOneNode(jobs []config.Section) []config.Section {
	return lists.Filter(jobs, func(job config.Section) bool { return job.Values["node"] != "" && job.Values["enabled"] != "0" })
}

// LosesBackup reports whether fewer backup jobs cover a guest on the node away than on the node home. A job that is bound to a node
// skips the guests of other nodes without a warning.
func (s *Site) LosesBackup(id int, home, away string) bool {
	jobsOn := func(node string) int {
		placed := []pve.Guest{{ID: strconv.Itoa(id), Node: node}}
		return len(lists.Filter(s.NodeBackups, func(job config.Section) bool { return len(storage.Covered(job, placed, s.Pools)) > 0 }))
	}
	return jobsOn(away) < jobsOn(home)
}
