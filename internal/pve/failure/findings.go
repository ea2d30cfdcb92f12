package failure

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/ha"
)

// AddFindings makes the prediction of an Observed cluster agree with the findings of its status. Accepted findings count too.
func (c *Cluster) AddFindings(findings []pve.Finding, members []pve.NodeState) {
	c.Inactive = map[string][]pve.Finding{}
	for _, m := range members {
		own := lists.Filter(findings, func(f pve.Finding) bool { return cmp.Or(f.Problem().Node, m.Host) == m.Host })
		// Without pvestatd, a node does not report its working storages either.
		silent := slices.ContainsFunc(own, func(f pve.Finding) bool { return f.Check == "statistics" })
		for _, f := range own {
			problem := f.Problem()
			critical := f.Severity == pve.Critical
			switch {
			case problem.Check == "storage" && silent && !critical:
				c.doubtFailover(OfStorage, m.Host+" does not report the state of its storages")
			case problem.Check == "storage":
				c.Inactive[m.Hostname] = append(c.Inactive[m.Hostname], f)
			case critical && f.Check == "zfs":
				c.addSuspendedPool(m.Hostname, problem.Subject)
			case problem.Name() == pve.LRMProblem(m.Host).Name():
				c.Units[m.Hostname][ha.UnitLRM] = pve.Unit{} // an LRM that hangs counts as stopped
			case problem.Name() == pve.HAProblem("master").Name():
				c.doubtFailover(OfGuests, f.Saw)
			case critical && f.Check == "configuration":
				c.doubtFailover(OfQuorum, f.Saw)
			case f.Check == checks.DRBD: // pxrun does not know which storages are on the volume
				c.doubtFailover(OfStorage, m.Host+": "+f.Saw)
			case critical && f.Check == "ceph":
				c.Doubts = append(c.Doubts, Doubt{OfStorage, f.Saw})
			}
		}
	}
}

// addSuspendedPool fails the storages of a ZFS pool. Only those under running guests have findings of their own.
func (c *Cluster) addSuspendedPool(node, subject string) {
	for _, s := range c.Site.Storages {
		pool, _, _ := strings.Cut(s.Values["pool"], "/")
		if s.Type == "zfspool" && subject == pool+":suspended" {
			c.Inactive[node] = append(c.Inactive[node], pve.Finding{Check: "storage", Subject: s.ID})
		}
	}
}

func (c *Cluster) doubtFailover(about Aspect, why string) {
	c.FailoverDoubts = append(c.FailoverDoubts, Doubt{about, why})
}

func (c *Cluster) addCephFlags(flags []ceph.Flag) {
	for _, flag := range flags {
		switch flag.Name {
		case "nodown":
			c.doubtFailover(OfStorage, "Ceph has the flag "+flag.String()+", so requests may wait for a lost OSD")
		case "pauserd", "pausewr":
			c.Doubts = append(c.Doubts, Doubt{OfStorage, "Ceph is paused"})
		}
	}
}

// watchdogMargin is the time in milliseconds that a node with HA can be without quorum. Its watchdog expires after
// 60 s, and HA may have renewed it 10 s before the failure.
const watchdogMargin = 50_000

// SlowMembership says why corosync may be too slow for HA after the loss of a node, or returns "".
// The formula and the defaults are those of corosync.conf(5).
func SlowMembership(conf *pve.CorosyncConf) string {
	setting := func(key string, standard int) int {
		if value, err := strconv.Atoi(conf.Root.Sub("totem").Get(key)); err == nil {
			return value
		}
		return standard
	}
	token := setting("token", 3000) + max(len(conf.Nodes)-2, 0)*setting("token_coefficient", 650)
	total := token + setting("consensus", token*12/10)
	if total <= watchdogMargin {
		return ""
	}
	return fmt.Sprintf("corosync's token and consensus timeouts add up to %d s, so the HA watchdog may reset the other nodes when a node fails",
		total/1000)
}
