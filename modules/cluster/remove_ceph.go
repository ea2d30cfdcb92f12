package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// cephView is Ceph as a removal needs it. Without Ceph, Answers is false.
type cephView struct {
	*ceph.Cluster
	daemons cephDaemonIDs
}

// cephDaemonIDs is the output of ceph node ls: names or numbers, by kind and host.
type cephDaemonIDs map[string]map[string][]any

func (ids cephDaemonIDs) on(host, kind string) []any {
	return lists.Without(ids[kind][host], ceph.VacantTiebreaker)
}

// inCeph lists what Ceph still has of the node. It refuses a member unless Ceph says that it can do without its OSDs.
func (v *removal) inCeph(ctx context.Context, t module.Target) ([]pve.Leftover, *module.Refusal) {
	return v.judgeCeph(readCephView(ctx, t, hostsOf(v.members)))
}

func readCephView(ctx context.Context, t module.Target, hosts []string) (*cephView, error) {
	return members.Ask(ctx, hosts, func(ctx context.Context, host string) (*cephView, error) {
		c, err := members.Read(ctx, t, host, ceph.ReadCluster)
		if err != nil {
			return nil, err
		}
		setUp := c.Conf.Inited() && len(c.Conf.MonHosts) > 0
		if !setUp && c.Unread["conf"] == "" {
			return &cephView{Cluster: c}, nil
		}
		if !c.Answers {
			return nil, errors.New(c.Silence)
		}
		out, err := act(ctx, t, host, ceph.Query(ceph.Ask("", "node ls")))
		if err != nil {
			return nil, err
		}
		a := &cephView{Cluster: c}
		return a, json.Unmarshal([]byte(out), &a.daemons)
	})
}

// judgeCeph is inCeph for what was read. err is why nothing was.
func (v *removal) judgeCeph(c *cephView, err error) (left []pve.Leftover, refusal *module.Refusal) {
	node := v.args.Node
	add := func(saw, keep string) { left = append(left, pve.Leftover{Kind: pve.LeftCeph, Saw: saw, Keep: keep}) }
	if err != nil {
		add(fmt.Sprintf("the node may have OSDs with the only copy of data: cannot query Ceph (%v)", err), "keep the node's disks until ceph -s is healthy")
	}
	if err != nil && v.listed && len(v.args.Allow) == 0 {
		return left, module.WithOverride(&module.Refusal{
			Host: node, Gate: "remove " + node, Saw: left[0].Saw, Want: "confirmation from Ceph that the other hosts have all data",
			Look: "ceph -s", Fix: "start the Ceph monitors first",
		}, permit.List("allow", "ceph_unknown").Then(", and keep the node's disks"))
	}
	if err != nil || !c.Answers {
		return left, nil //nolint:nilerr // it is among the leftovers
	}
	own := c.OSDsOn(node)
	for _, o := range own {
		add(fmt.Sprintf("osd.%d is still in Ceph's maps", o.ID), fmt.Sprintf("when ceph osd safe-to-destroy %d succeeds: ceph osd purge %[1]d", o.ID))
	}
	if _, there := c.Map.Bucket(node); there {
		add("the CRUSH map has the host "+node, "after removing its OSDs: ceph osd crush remove "+node)
	}
	for _, d := range [][2]string{{"mon", "ceph mon remove "}, {"mgr", "ceph auth rm mgr."}, {"mds", "ceph auth rm mds."}} {
		for _, id := range c.daemons.on(node, d[0]) {
			add(fmt.Sprintf("Ceph still lists %s.%v", d[0], id), fmt.Sprint(d[1], id))
		}
	}
	why := c.AtRisk(own)
	if why == "" {
		return left, nil
	}
	add("the node may have the only copy of Ceph's data: "+why, "keep the node's disks")
	if v.listed && slices.ContainsFunc(own, func(o ceph.OSD) bool { return !slices.Contains(v.args.AbandonOSDs, o.ID) }) {
		refusal = module.WithOverride(&module.Refusal{
			Host: node, Gate: "remove " + node, Saw: why, Want: "enough replicas of all data on the other hosts",
			Look: "ceph health detail; ceph osd tree", Fix: "bring the node or its disks back, and wait until Ceph has copied the data to other hosts",
		}, permit.List("abandon_osds", ceph.IDs(own)...))
	}
	return left, refusal
}
