package incident

import (
	"context"
	_ "embed"
	"fmt"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/function"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/health"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Reading is a cluster now, with the traces of its past.
type Reading struct {
	// Report has the guests, storages, units and redundancy. See health.ReadForIncidents for what it lacks.
	Report health.Report
	nodes  []node
}

// Complete reports whether every node that was asked has told all.
func (r Reading) Complete() bool {
	return !slices.ContainsFunc(r.nodes, func(n node) bool { return n.silent != "" || len(n.unread) > 0 })
}

// node is what one node tells.
type node struct {
	host, hostname string
	// silent is why it tells nothing, and unread says which traces it cannot tell.
	silent string
	unread []string
	// unknown are the problems of the traces whose form is not understood.
	unknown []checks.Problem

	now, booted time.Time
	boot        string
	kernel      string
	restart     pve.Restart
	units       map[string]pve.Unit
	tried       tried

	journal     []entry
	bootErrors  []entry
	devices     map[string]Device
	tasks       []task
	installed   []installation
	waysBack    []string // when upgrades began that can be taken back, in seconds
	replication []replica
	replicated  []replica // the jobs whose last try has succeeded
	// running and agents have guests as "vm100". backupLogs has them by ID.
	running, agents []string
	backupLogs      map[string]backupLog
	backupJobs      map[string]backupJob
	// stoppedForBackup are the IDs of the containers whose latest backup has shut them down.
	stoppedForBackup []string

	containerDevices containerDevices
}

// lookBack is how far a reading goes behind its mark: for trouble that was there before, and for tasks under way.
const lookBack = 24 * time.Hour

// Read reads the health of a cluster and its traces since a mark, each node in one round trip. With the zero Mark it
// reads what a new mark needs.
func Read(ctx context.Context, hosts []string, connect health.Connector, w pve.Wanted, since Baseline) Reading {
	return lookWith(ctx, hosts, connect, w, since, func(string) []string { return nil })
}

// lookWith also tries some functions of each host.
func lookWith(ctx context.Context, hosts []string, connect health.Connector, w pve.Wanted, since Baseline, try func(host string) []string) Reading {
	snapshot := health.ReadForIncidents(ctx, hosts, connect, func(host string) []frame.Read {
		return append(reads(since.Nodes[host], since.Faults == nil), function.Reads(try(host)...)...)
	})
	r := Reading{Report: health.Judge(snapshot, w)}
	r.nodes = lists.Map(snapshot.Nodes, func(n health.Node) node {
		one := nodeOf(n.NodeState, n.Answers())
		one.units = n.Units
		if one.silent == "" {
			one.addResults(since.Nodes[n.Host], try(n.Host), n.Answers())
		}
		return one
	})
	return r
}

// pingAgents asks all agents at once. qm would start Perl for each; socat comes with qemu-server. QEMU drops the
// answer to a client that has closed its side, and readbytes ends the wait with the answer.
//
//go:embed ping_agents.sh
var pingAgents string

// agentsScript starts the shell that the jobs of pingAgents need only if a VM has an agent.
var agentsScript = `for s in /run/qemu-server/[1-9]*.qga; do [ ! -e "$s" ] || exec sh -c ` + shellescape.Quote(shellfile.Fill(pingAgents)) + `; done`

// reads are those of one node. With oldFaults they include the history from which Mark.Faults is made.
func reads(since NodeBaseline, oldFaults bool) []frame.Read {
	mark := since.At
	// A new mark reads all tasks, since a weekly backup may have failed days ago.
	early, tasksFrom := fmt.Sprintf("'%.0f seconds ago'", lookBack.Seconds()), int64(0)
	from, firstDay := early, "$(date -d "+early+" +%F)"
	if !mark.IsZero() {
		tasksFrom = mark.Add(-lookBack).Unix()
		early, from = fmt.Sprint("@", tasksFrom), fmt.Sprint("@", mark.Add(-endsWithin).Unix())
		firstDay = earliestLocalDay(mark.Add(-lookBack))
	}
	journal := journalReads(selections(), from, mark.IsZero())
	if oldFaults {
		journal = append(journalReads(selections(), early, mark.IsZero()), bootErrorsRead(since.Boot))
	}
	if !mark.IsZero() {
		journal = append(journal, shell("i_backup_jobs", backupJobsScript(tasksFrom)))
	}
	return append(journal,
		shell("i_devices", devicesScript),
		shell("i_tasks", tasksScript(tasksFrom)),
		shell("i_packages", packagesScript(firstDay)),
		shell("i_wayback", waysBackScript),
		shell("i_running", guest.RunningScript),
		shell("i_agents", agentsScript),
		shell("i_backups", backupsScript(oldFaults)),
		backupStopsRead(),
		shell("i_replication", replicationScript),
		shell("i_uptime", uptimeScript),
		containerDevicesRead(mark.IsZero()),
	)
}

const uptimeScript = `read -r seconds </proc/uptime && echo "$seconds"`

func shell(name, script string) frame.Read {
	return frame.Read{Name: name, Seconds: 20, Command: "sh -c " + shellescape.Quote(script)}
}

func nodeOf(state pve.NodeState, answers frame.Answers) node {
	n := node{host: state.Host, hostname: state.Hostname, now: state.Time, boot: bootID(state.BootID), restart: state.Restart}
	switch {
	case state.Err != nil:
		n.silent, _, _ = strings.Cut(transport.Explain(state.Err), "\n")
		return n
	case n.now.IsZero() || n.boot == "":
		n.silent = "cannot read its time and boot ID"
		return n
	}
	text := func(name, what string) string { return n.text(answers, name, what) }
	n.readJournal(answers, selections())
	n.tasks = parseTasks(text("i_tasks", "the task log"))
	n.installed = parseInstallations(text("i_packages", "dpkg's log"))
	n.waysBack = strings.Fields(string(answers.Text("i_wayback")))
	n.running = strings.Fields(strings.ReplaceAll(text("i_running", "the running guests"), ":", ""))
	n.agents = strings.Fields(text("i_agents", "the guest agents"))
	n.devices = parseDevices(string(answers.Text("i_devices")))
	n.containerDevices = parseContainerDevices(answers.Get("i_ct_devices"))
	n.backupLogs = parseBackupLogs(text("i_backups", "the backup logs"))
	n.backupJobs = parseBackupJobs(string(answers.Text("i_backup_jobs"))) // without them, fewer failures are explained
	n.stoppedForBackup = parseBackupStops(answers)
	n.kernel = state.Kernel
	n.replication, n.replicated = parseReplication(text("i_replication", "the replication state"))
	n.readUptime(answers)
	for _, u := range answers.NotUnderstood() {
		if strings.HasPrefix(u.Read, "i_") && !u.Partial {
			n.unknown = append(n.unknown, u.Problem(n.host))
		}
	}
	return n
}

// text returns the answer to a read, and notes a failure.
func (n *node) text(answers frame.Answers, name, what string) string {
	a := answers.Get(name)
	if a.RC != 0 {
		n.cannotRead(what, a)
		return ""
	}
	return string(a.Text)
}

func (n *node) readUptime(answers frame.Answers) {
	seconds, _, _ := strings.Cut(n.text(answers, "i_uptime", "the uptime"), " ")
	uptime, _ := time.ParseDuration(seconds + "s") // without it, a boot is dated now
	n.booted = n.now.Add(-uptime)
}

func (n *node) cannotRead(what string, a frame.Answer) {
	why, _, _ := strings.Cut(strings.TrimSpace(string(a.Text)), "\n")
	switch {
	case a.Hung():
		why = "no response within the time limit"
	case why == "":
		why = fmt.Sprintf("exit status %d", a.RC)
	}
	n.unread = append(n.unread, what+": "+why)
}

// bootID is the journal's form of a boot ID.
func bootID(id string) string { return strings.ReplaceAll(id, "-", "") }
