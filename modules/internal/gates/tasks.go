package gates

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/pve/tasklog"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// Worker is a running task.
type Worker struct {
	Node, Type, ID string
	// To is where a migration leads, "" if its log does not say so yet.
	To string
}

func (w Worker) String() string {
	text := strings.TrimSpace(w.Type+" "+w.ID) + " on " + w.Node
	if w.To != "" {
		text += " to " + w.To
	}
	return text
}

// Harmless reports whether the task changes no guest, as a console does not.
func (w Worker) Harmless() bool { return slices.Contains(harmless, w.Type) }

func (w Worker) migrates() bool { return w.Type == "qmigrate" || w.Type == "vzmigrate" }

// cephService matches the ids of service tasks for Ceph: "ceph.target", "osd.3", and those of restart-bulk, "pve1-osd" and "cluster-mon"
// (pve-manager 9.2.5 and later, PVE/API2/Ceph.pm and PVE/API2/Cluster/Ceph.pm).
var cephService = lazy.Compile(`^(ceph|mon|mgr|mds|osd)(\.|$)|-(mon|mgr|mds|osd)$`)

// disturbsCeph reports whether the task takes daemons of Ceph away. That concerns every node: between two of its steps Ceph looks whole.
func (w Worker) disturbsCeph() bool {
	switch w.Type {
	case "srvrestart", "srvstop":
		return cephService.MatchString(w.ID)
	case "cephdestroyosd", "cephdestroymon", "cephdestroymgr", "cephdestroymds":
		return true
	}
	return false
}

// workers lists the running tasks of a node: those in the list of active tasks whose process still is the one that they name
// (reference §1.5), with the line of a migration's log that says where it leads.
const workers = `sh -c 'f=/var/log/pve/tasks/active; [ -e "$f" ] || exit 0
while read -r upid rest; do
	case $upid in UPID:*:*:*:*:*:*) ;; *) continue;; esac
	pid=${upid#*:*:} kind=${upid#*:*:*:*:*:}
	pid=${pid%%:*}
	case $pid in ""|*[!0-9A-Fa-f]*) continue;; esac
	read -r stat <"/proc/$((0x$pid))/stat" || continue
	echo "$upid ${stat##*) }"
	case $kind in qmigrate:*|vzmigrate:*) ;; *) continue;; esac
	grep -m 1 -o "to node .[A-Za-z0-9-]*" /var/log/pve/tasks/?/"$upid"
done <"$f" 2>/dev/null; exit 0'`

var taskReads = []frame.Read{
	{Name: "workers", Seconds: readSeconds, Command: workers},
	{Name: "replicating", Seconds: readSeconds, Command: storage.SyncingCommand},
}

// tasks takes what runs on the node, and what leads to it from elsewhere: migrations, and replication. A migration whose log does not say
// yet where it leads may lead to it. Nodes that do not answer at all are for another gate.
func (r *reader) tasks() {
	own := r.f.own()
	for _, s := range r.f.States {
		answers, asked := r.said[s.Host]
		if !asked {
			continue
		}
		list, err := parseWorkers(s.Host, answers.Get("workers"))
		more, failed := parseReplication(s.Host, answers.Get("replicating"))
		if err = errors.Join(err, failed); err != nil && r.f.WorkersErr == nil {
			r.f.WorkersErr = err
		}
		for _, w := range append(list, more...) {
			arrives := w.To == own || (w.To == "" && w.migrates())
			losesServer := r.o.AllBackups && w.Type == "vzdump"
			if s.Host == r.node || arrives || losesServer || w.disturbsCeph() {
				r.f.Workers = append(r.f.Workers, w)
			}
		}
	}
	if r.f.Err != nil {
		r.f.WorkersErr = r.f.Err
	}
}

// parseReplication reads the answer to the question for replication that is under way.
func parseReplication(host string, a frame.Answer) ([]Worker, error) {
	text, why := a.Found()
	if why != "" {
		return nil, fmt.Errorf("%s: cannot read the replication status: %s", host, why)
	}
	jobs, err := storage.ParseSyncing(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", host, err)
	}
	var out []Worker
	for _, j := range jobs {
		out = append(out, Worker{Node: host, Type: "replication", ID: j.Guest, To: j.Target})
	}
	return out, nil
}

// parseWorkers reads the answer to the question for running tasks.
func parseWorkers(host string, a frame.Answer) ([]Worker, error) {
	if a.RC != 0 {
		return nil, fmt.Errorf("%s: cannot read the running tasks: %s", host, strings.TrimSpace(string(a.Text)))
	}
	var out []Worker
	current := -1
	for line := range strings.Lines(string(a.Text)) {
		f := strings.Fields(line)
		if len(f) == 3 && f[0] == "to" && f[1] == "node" && current >= 0 {
			out[current].To = strings.Trim(f[2], "'\"")
			continue
		}
		current = -1
		if len(f) < 21 {
			continue
		}
		task, valid := tasklog.ParseUPID(f[0])
		// Of a process with that number: state is its third field, the time of its start the 22nd.
		if !valid || strconv.FormatUint(task.ProcessStart, 10) != f[20] {
			continue // the number is another process's by now
		}
		out = append(out, Worker{Node: host, Type: task.Kind, ID: task.ID})
		current = len(out) - 1
	}
	return out, nil
}

// ReadMigrations returns the migrations that are leaving a node.
func ReadMigrations(ctx context.Context, t module.Target, node string) ([]Worker, error) {
	answers, err := members.Answers(transport.Afresh(ctx), t, node, probe(taskReads))
	if err != nil {
		return nil, err
	}
	tasks, err := parseWorkers(node, answers.Get("workers"))
	return lists.Filter(tasks, Worker.migrates), err
}
