package upgrade

import (
	"testing"
	"testing/synctest"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/testkit/canned"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/stretchr/testify/require"
)

const (
	locatorOfPve2   = `^pve2: # locate the servers`
	unlocatedOnPve2 = "infrastructure:pve2:unlocated"
)

// withShareClient has the running VM 100 on pve1, and on pve2 the running VM 101 with a disk on an NFS storage.
func withShareClient(t *testing.T, storageNodes string, facts ...canned.Fact) module.Target {
	t.Helper()
	target := canned.New(t,
		canned.Missing("conf"), canned.Says(ledgerFile, ""),
		canned.Read("storages", "nfs: share\n\tserver 192.0.2.99\n\texport /a\n\tpath /mnt/pve/share\n\tnodes "+storageNodes+"\n"),
		canned.Guest(100, "pve1", "net0: virtio=BC:24:11:00:00:01,bridge=vmbr0"), canned.Running(100),
		canned.Guest(101, "pve2", "scsi0: share:101/vm-101-disk-0.raw"), canned.Running(101),
		canned.All(facts...),
	).Target
	target.InRollback = true
	return target
}

func harmNames(o infra.Outage) []string {
	return lists.Map(o.Harms, func(h infra.Harm) string { return h.Problem.Name() })
}

func TestARollbackDoesNotRebootTheServerOfAnUnknownNode(t *testing.T) {
	serves := canned.Says(`^pve1: # locate the servers`, "own - 192.0.2.99\nserver 192.0.2.99 192.0.2.99\n")
	refused := func(target module.Target, moreGates ...string) []string {
		o := gates.Options{GoesDown: true, NoCeph: true, Only: append(moreGates, infra.Check), Policy: accept.PolicyOf(target)}
		return lists.Map(gates.Look(t.Context(), target, "pve1", o).Refusals(""), func(r *module.Refusal) string { return r.Problem })
	}
	for name, unknown := range map[string]canned.Fact{
		"unread": canned.Says(locatorOfPve2, "changed\n"), "cut off": canned.Exits(locatorOfPve2, 137, "", ""), "silent": canned.Silent("pve2"),
	} {
		require.Equal(t, []string{unlocatedOnPve2}, refused(withShareClient(t, "pve2", unknown)), name)
		require.Equal(t, []string{unlocatedOnPve2}, refused(withShareClient(t, "pve1,pve2", unknown, serves)), name)
		require.Empty(t, refused(withShareClient(t, "pve1,pve2", unknown)), "%s, with an external server", name)
	}
	require.Equal(t, []string{"offline:pve2"}, refused(withShareClient(t, "pve2", canned.Off("pve2")), gates.Others))
	require.Equal(t, []string{unlocatedOnPve2}, refused(withShareClient(t, "pve2", canned.Off("pve2"))))
	require.Empty(t, refused(withShareClient(t, "pve2", canned.Says(locatorOfPve2, "changed\n"), canned.Stopped(101))))
}

func TestAGuestThatMayServeAnUnknownNodeIsNotStopped(t *testing.T) {
	w, err := look(t.Context(), withShareClient(t, "pve2", canned.Says(locatorOfPve2, "changed\n")), "", nil)
	require.NoError(t, err)
	require.Equal(t, []string{unlocatedOnPve2}, harmNames(w.outageOfServersOn("pve1", func(guest.Guest) infra.Fate { return infra.Stops })))
	require.Empty(t, w.outageOfServersOn("pve1", func(guest.Guest) infra.Fate { return infra.Runs }).Harms)
}

func TestARollbackWithoutQuorumStillFindsClients(t *testing.T) {
	located := canned.Says(locatorOfPve2, "server 192.0.2.99 192.0.2.99 192.0.2.99 dev vmbr0 lladdr bc:24:11:00:00:01 STALE\n")
	for want, fault := range map[string]canned.Fact{
		"infrastructure:vm100:clients": canned.All(canned.Unseen("pve2"), canned.Off("pve3")),
		unlocatedOnPve2:                canned.Unread("configs"),
	} {
		o, err := withRebootOutage(t.Context(), withShareClient(t, "pve2", located, fault), "pve1", gateOptions{Empty: true, Stay: []string{"vm:100"}})
		require.NoError(t, err)
		require.Equal(t, []string{want}, harmNames(o.Outage))
	}
}

func TestAClusterStopReportsUnknownServers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tgt := labWithContainers(t)
		tgt.Must("pve2", "echo 'mp0: /mnt/data,mp=/data' >>/etc/pve/lxc/101.conf")
		verdicts := func() []gates.Verdict {
			s := clusterStop{powerView: readPowerViewWithServers(t.Context(), tgt, tgt.Cluster().Nodes, powerReadTimeout)}
			return s.serverVerdicts()
		}
		require.Empty(t, verdicts())
		tgt.Fault(lab.Fault{Kind: "hang", Target: "pve2", Match: "^ip -o addr", Every: true})
		require.Equal(t, []string{unlocatedOnPve2}, lists.Map(verdicts(), func(v gates.Verdict) string { return v.Fault.Name() }))
	})
}
