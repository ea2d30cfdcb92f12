package upgrade

import (
	"context"
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/infra"
	"github.com/pxrun/pxrun/internal/pve/rolling"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// A "server" is a guest that the cluster itself needs, such as a VM that exports an NFS storage. Guests that went down
// with a node normally start when it returns to service, after its health checks. But these checks may need a server,
// for example to find all storages active. So the health check (type waiting) starts the servers early.
//
// A started server needs time before it provides its service, so the drain and the return to service wait for it. A "test" is a
// shell command that succeeds once a node can use the service.

// basicChecks pass on a node that can start guests. The others may need a guest: storages, mounts and the clock.
var basicChecks = []string{checkKernel, gates.WellAnswers, gates.WellPmxcfs, gates.WellMember, gates.WellServices, gates.WellNetwork}

// startServers starts the servers that went down with the node, according to its drain record.
func (w *waiting) startServers(ctx context.Context) error {
	record, _ := readLedger(ctx, w.t, w.host) // nil has no servers; the checks report a node that does not answer
	if !slices.ContainsFunc(record.Servers(), ledgerGuest.DownWithNode) {
		return nil
	}
	// Another run's drain is left alone, unless the task is meant for any drained node (only_drained).
	if record.Run != w.t.Run() && !w.args.OnlyDrained {
		return nil
	}
	// Wait until the basic checks pass. Then start the servers as the return to service would.
	isBasic := func(v gates.Verdict) bool { return slices.Contains(basicChecks, v.Gate) }
	if err := w.within(ctx, w.args.Within, isBasic); err != nil {
		return err
	}
	outOfService := w.t.Block().Out()
	cluster, err := readClusterWithRecords(ctx, w.t, w.host, outOfService)
	if err != nil {
		return err
	}
	// Ignored lists the guests whose HA the drain has suspended. Starting one of them would also restore its HA, which must
	// stay suspended for now.
	recordWithoutHA := *record
	recordWithoutHA.Ignored = nil
	timeouts := releaseArgs{Start: startLimit, Move: w.args.Within}
	returnToService := filling{node: w.host, w: cluster, l: recordWithoutHA, args: timeouts}
	returnToService.verdicts = returnToService.judgeGuests(ctx, w.t)
	for _, entry := range returnToService.inStartOrder() {
		if err := returnToService.startServer(ctx, w.t, entry); err != nil {
			return err
		}
	}
	return nil
}

// startServer starts a guest of the drain record if it is a server that went down with the node and is still stopped.
func (f filling) startServer(ctx context.Context, t module.Target, entry ledgerGuest) error {
	g, stillStopped := f.down(entry)
	isServer := len(entry.Serves) > 0
	if !stillStopped || f.staysStopped(entry.SID) || !isServer || !entry.DownWithNode() || g.Node != f.node {
		return nil
	}
	t.Output().Tell(f.node, fmt.Sprintf("starting %s, which provides %s", g, f.w.servers.Provides(g.ID)))
	return f.start(ctx, t, g, entry, nil)
}

// serverBootTimeout is how long a server may take from its start until it provides its service.
const serverBootTimeout = 10 * time.Minute

// serverWaitLimit bounds awaitScript.
const serverWaitLimit = serverBootTimeout + 2*time.Minute

// thenAwaitRestartedServers makes a change that migrates guests wait for the servers that it restarts.
func (e emptying) thenAwaitRestartedServers(c module.Change, plans ...rolling.Plan) module.Change {
	c.Apply = members.InOrder(c.Apply, func(ctx context.Context, t module.Target) error {
		const nodeReboots = false
		for _, p := range plans {
			if p.Interruption(nodeReboots) != infra.Restarts {
				continue
			}
			if err := e.w.awaitServer(ctx, t, p.To, p.ID); err != nil {
				return err
			}
		}
		return nil
	})
	return c
}

// awaitServers waits until the node's restarted servers provide their services, before the next node is drained.
func (f filling) awaitServers(ctx context.Context, t module.Target) error {
	for _, entry := range f.l.Servers() { // f.l is the drain record
		g, exists := f.guest(entry.SID)
		restarted := entry.DownWithNode() || g.Kind == guest.CT // a container restarts when it migrates
		stoppedByUser := f.staysStopped(entry.SID)
		if exists && restarted && !stoppedByUser {
			if err := f.w.awaitServer(ctx, t, f.node, g.ID); err != nil {
				return err
			}
		}
	}
	return nil
}

// awaitServer waits until a node has the storages and the vote that a guest provides, and all nodes have its shares.
func (w *world) awaitServer(ctx context.Context, t module.Target, node string, id int) error {
	for _, m := range w.servers.Mounts(id) {
		if err := awaitTests(ctx, t, m.Node, "the share at "+m.Path, []string{mountTest(m)}); err != nil {
			return err
		}
	}
	tests := lists.Map(w.servers.Storages(id, node), storageTest)
	if w.servers.Has(id, infra.QDevice) && w.ballot().Device > 0 { // the QDevice has votes
		tests = append(tests, votingTest)
	}
	return awaitTests(ctx, t, node, w.servers.Provides(id), tests)
}

// awaitTests waits until the shell tests pass on a node. A timeout is only a warning, because a start or a gate that
// needs the service fails with a better message.
func awaitTests(ctx context.Context, t module.Target, node, what string, tests []string) error {
	if len(tests) == 0 {
		return nil
	}
	c := transport.Command{Script: awaitScript(tests), Timeout: serverWaitLimit}
	_, err := outputOf(ctx, t, node, "wait for "+what, c)
	return onlyWarn(ctx, t, err)
}

//go:embed await_servers.sh
var awaitServersFile string

// awaitScript waits until all tests pass, and meanwhile retries the logins to remote disks. It fails after serverBootTimeout.
func awaitScript(tests []string) string {
	end := fmt.Sprintf("$(($(date +%%s) + %d))", int(serverBootTimeout.Seconds()))
	return shellfile.Fill(awaitServersFile, "end", end, "login", infra.LoginScript, "tests", strings.Join(tests, " && ")) + "\n"
}

// storageReadyTests returns shell tests that pass when a guest's node has the shares and storages that the guest needs from
// servers in the cluster.
func storageReadyTests(servers infra.Servers, g guest.Guest) []string {
	return append(lists.Map(servers.MountsOf(g), mountTest), lists.Map(servers.StoragesOf(g), storageTest)...)
}

// votingTest passes when the QDevice is alive (A) and votes (V) for this node.
const votingTest = `corosync-quorumtool -s | grep -q ' A,V,.*(local)'`

func storageTest(id string) string {
	return "timeout -s KILL 30 pvesm status --storage " + shellescape.Quote(id) + " 2>/dev/null | grep -q ' active '"
}

// mountTest mounts a share of /etc/fstab that the boot could not mount, and passes once the share responds.
func mountTest(m infra.Mount) string {
	if m.IsDevice() {
		return "test -e " + shellescape.Quote(m.Path)
	}
	// If the path is not mounted but is in fstab, mount it. Then ask the file system for its status.
	const script = `mountpoint -q "$1" || ! grep -v '^#' /etc/fstab | grep -qF -- "$2" || mount "$1" && stat -f "$1"`
	inFstab := strings.ReplaceAll(m.Path, " ", `\040`)
	return "timeout -s KILL 30 " + shellescape.QuoteCommand([]string{"sh", "-c", script, "sh", m.Path, inFstab}) + " >/dev/null 2>&1"
}
