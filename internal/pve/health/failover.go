package health

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/failure"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/ha"
	"github.com/pxrun/pxrun/internal/pve/storage"
)

// CheckFailover names the findings about HA that would not work after a failure. They count as routine
// maintenance, so they stop no upgrade.
const CheckFailover = "failover"

func (u *Maintenance) failover(source Node) {
	if source.Conf == nil || len(ha.ParseResources(source.answers.Text("ha_resources"))) == 0 {
		return
	}
	if why := failure.SlowMembership(source.Conf); why != "" {
		u.warnOf(checks.Problem{Check: CheckFailover, Subject: "corosync"}, why, "corosync-cmapctl runtime.config.totem",
			"lower token_coefficient, token or consensus in /etc/pve/corosync.conf, as the Proxmox VE manual describes")
	}
	state := ha.Of(source.Hostname, source.answers)
	nodes := source.Conf.Names()
	for _, c := range ha.Conflicts(state.Rules, nodes) {
		if !c.Kept {
			p := checks.Problem{Check: CheckFailover, Subject: "rule:" + strings.Join(c.Rules, "/")}
			u.warnOf(p, "HA ignores "+c.String(), "ha-manager rules config", "change or remove the rule")
		}
	}
	hardware, err := source.text(guestsRead.Name, 1, 2)
	if why := source.answers.Missing("h_storage", "replication", "mappings"); why != "" {
		err = errors.New(why)
	}
	if err != nil {
		u.unreadable(source, CheckFailover, "whether HA guests can start on other nodes", err, "ls /etc/pve")
		return
	}
	failover := guest.ParseFailover(source.answers, source.answers.Text("h_storage"), hardware)
	for _, gap := range failover.Gaps(state, nodes, state.Resources) {
		for _, sid := range gap.Guests {
			one := gap
			one.Guests = []string{sid}
			u.warnOf(checks.Problem{Check: CheckFailover, Subject: pve.HAProblem(sid).Subject}, one.String(), "", gap.Fix)
		}
	}
}

var replicasRead = script("u_replicas", "[ -s "+string(pve.ReplicationFile)+" ] || exit 0\n"+
	storage.ReplicasScript("set -- "+storage.ListReplicas+"\n"+alone))

// replicas warns of those that are overdue or incomplete. A job that fails is a finding of its node's health.
func (u *Maintenance) replicas(source Node, states []pve.NodeState) {
	failover := guest.ParseFailover(source.answers, source.answers.Text("h_storage"), source.guestLines())
	state := ha.Of(source.Hostname, source.answers)
	for _, job := range failover.Jobs {
		listed, found := state.Guest(fmt.Sprint("vm:", job.Guest))
		if !found {
			listed, _ = state.Guest(fmt.Sprint("ct:", job.Guest))
		}
		r := guest.JudgeReplica(failover.Guest(state, listed.SID), job.Target, failover.Storages, u.Replicas)
		if job.Target == listed.Node || job.Disabled || r.Passing || (r.State != guest.Overdue && r.State != guest.Incomplete) {
			continue
		}
		r.Problem.Node = pve.HostOf(states, listed.Node)
		u.warnOf(r.Problem, r.String(), "pvesr status", "check that no sync hangs and that pvescheduler runs, then: pvesr schedule-now "+job.ID)
	}
}

// strandedGuests reports guests whose config is in the directory of a node that was renamed or removed.
func (u *Maintenance) strandedGuests(source Node) {
	nodes := []string{source.Hostname}
	if source.Conf != nil {
		nodes = source.Conf.Names()
	} else if source.Members == nil || source.Members.Cluster != nil { // the members are not known
		return
	}
	if source.Members != nil {
		nodes = append(nodes, source.Members.NodeName)
	}
	stranded := map[string][]string{}
	for _, g := range source.NodeState.Guests {
		if !slices.Contains(nodes, g.Node) {
			stranded[g.Node] = append(stranded[g.Node], "guest "+g.ID)
		}
	}
	for _, node := range slices.Sorted(maps.Keys(stranded)) {
		dir := "/etc/pve/nodes/" + node
		u.warnUnder("guests", checks.Problem{Check: "stranded", Subject: node, Level: len(stranded[node])},
			fmt.Sprintf("%s cannot be started or backed up: the config is in %s, and there is no such node", few(stranded[node]), dir),
			"ls "+dir+"/qemu-server "+dir+"/lxc",
			"make sure that the guest is not running on another node, then move its config to the directory of the node that has its disks")
	}
}
