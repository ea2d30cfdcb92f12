package health

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/storage"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/sourcegraph/conc/iter"
)

//go:embed backup_lists.sh
var listFunctions string

// listsRead collects what withLists has started. It cuts lists that are so long that they would cut the whole answer.
// As a read of pmxcfs with a limit of its own it comes last.
var listsRead = frame.Read{Name: "u_lists", Seconds: readSeconds + 1, Pmxcfs: true, Command: `sh -c 'head -c 67108864 <&3'`}

// withLists lists storages while a probe that has listsRead runs. ids are shell words.
func withLists(probe transport.Command, ids string) transport.Command {
	probe.Script = listFunctions + "list " + ids + " 2>/dev/null | {\n" + probe.Script + "} 3<&0\n"
	probe.Keep = 64 << 20
	return probe
}

// BackupLists are the backups on the storages of a cluster. They are kept for a minute, so that a status that repeats
// does not keep a node and a Backup Server busy.
type BackupLists struct {
	until time.Time
	// storages are those that would outlive the cluster.
	storages []config.Section
	byID     map[string]backupList
}

type backupList struct {
	backups []storage.Backup
	err     error
}

// complete takes the lists that came with the snapshot. It asks for those that the first node could not be asked for.
func (l *BackupLists) complete(ctx context.Context, s Snapshot, connect Connector) {
	if !s.decided() {
		return
	}
	if l.byID == nil {
		l.until, l.byID = time.Now().Add(time.Minute), map[string]backupList{}
	}
	first, ask := parseLists(s.Nodes[0].answers), map[string][]string{}
	l.storages = s.outliving()
	for _, st := range l.storages {
		i := slices.IndexFunc(s.Nodes, func(n Node) bool { return n.Err == nil && n.Mounted && storage.DefinedOn(st, n.Hostname) })
		_, kept := l.byID[st.ID]
		switch list, came := first[st.ID]; {
		case st.Is("disable"):
			l.byID[st.ID] = backupList{err: errors.New("the storage is disabled")}
		case kept:
		case i < 0:
			l.byID[st.ID] = backupList{err: errors.New("no node with this storage is reachable")}
		case i == 0 && came:
			l.byID[st.ID] = list
		default:
			ask[s.Nodes[i].Host] = append(ask[s.Nodes[i].Host], st.ID)
		}
	}
	probe := frame.Command(probeTimeout, listsRead)
	for _, n := range iter.Map(slices.Collect(maps.Keys(ask)), func(host *string) Node {
		return readNode(ctx, *host, withLists(probe, shellescape.QuoteCommand(ask[*host])), connect)
	}) {
		lists := parseLists(n.answers)
		for _, id := range ask[n.Host] {
			list, came := lists[id]
			if !came {
				list.err = errors.New(n.Host + " returned no backup list")
			}
			l.byID[id] = list
		}
	}
}

func parseLists(answers frame.Answers) map[string]backupList {
	lists := map[string]backupList{}
	for _, part := range strings.Split(string(answers.Get(listsRead.Name).Text), "\n@ ")[1:] {
		head, out, _ := strings.Cut(strings.TrimSpace(part), "\n")
		id, status, _ := strings.Cut(head, " ")
		last := out[strings.LastIndexByte(out, '\n')+1:] // after any warnings
		var list backupList
		switch {
		case status != "0":
			list.err = errors.New("timed out after 8 s; the storage may be hanging, or the storage or node may be slow")
		case strings.HasPrefix(last, "["):
			list.backups, list.err = storage.ParseBackups([]byte(last))
		default:
			list.err = errors.New(cmp.Or(last, "pvesh printed nothing"))
		}
		lists[id] = list
	}
	return lists
}
