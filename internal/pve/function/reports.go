package function

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
)

const lastInstallation = `$(stat -c %Y /var/log/dpkg.log 2>/dev/null || echo 0)`

// reportsScript reads what pvestatd has found. That daemon tries every storage every ten seconds.
const reportsScript = `echo "$(date +%s) ` + lastInstallation + `"; grep -a -e "^pve2*-node" -e "^pve2*-storage" /etc/pve/.rrd`

// AwaitNewCode is a read that ends 15 seconds after the last installation. For several seconds after a reload, the old
// workers of pveproxy and pvedaemon still answer.
var AwaitNewCode = frame.Read{
	Name: "f_wait", Seconds: 20,
	Command: `sh -c 'left=$((` + lastInstallation + ` + 15 - $(date +%s))); [ "$left" -le 0 ] || sleep "$left"'`,
}

// AwaitReport is a read that lasts for one round of pvestatd, from when the node's clock has passed lastOldRound.
var AwaitReport = frame.Read{
	Name: "f_wait", Seconds: 20,
	Command: fmt.Sprintf(`sh -c 'old=$((%s + %.0f)); while [ "$(date +%%s)" -le "$old" ]; do sleep 5; done; sleep 12'`,
		lastInstallation, lastOldRound.Seconds()),
}

const (
	// staleAfter allows for the slow rounds of a pvestatd that waits for storage servers.
	staleAfter = 2 * time.Minute
	// lastOldRound is how long after an installation a report may still come from the old pvestatd.
	lastOldRound = 2 * time.Second

	storagePrefix = "storage:"
)

// OfStorage is the name of a storage as a function.
func OfStorage(id string) string { return storagePrefix + id }

// StorageID is the reverse of OfStorage.
func StorageID(name string) (id string, isStorage bool) {
	return strings.CutPrefix(name, storagePrefix)
}

// ComesFromReports says whether the result of a function comes from Reports.
func ComesFromReports(name string) bool { return Named(name).runner == reports }

// Reports are the reports of all nodes' pvestatd, as one node has them.
type Reports struct {
	// Now is zero if they were not read. Reports after NewCode come from the installed version.
	Now, NewCode time.Time
	// Last has the time of the last report, by node and function.
	Last map[string]map[string]time.Time
}

// ReportsOf takes the answers to Reads.
func ReportsOf(answers frame.Answers) Reports {
	text := string(answers.Get(reports.read).Text)
	var now, installed int64
	if _, err := fmt.Sscan(text, &now, &installed); err != nil {
		return Reports{}
	}
	r := Reports{Now: time.Unix(now, 0), NewCode: time.Unix(installed, 0).Add(lastOldRound), Last: map[string]map[string]time.Time{}}
	for node, row := range pve.RRDNodes.Rows(text) {
		if len(row) > 2 {
			r.add(node, Statistics, row[2])
		}
	}
	for place, row := range pve.RRDStorages.Rows(text) {
		node, id, _ := strings.Cut(place, "/")
		r.add(node, OfStorage(id), row[0])
	}
	return r
}

func (r Reports) add(node, name, at string) {
	if r.Last[node] == nil {
		r.Last[node] = map[string]time.Time{}
	}
	seconds, _ := strconv.ParseInt(at, 10, 64) // 0 is stale
	r.Last[node][name] = time.Unix(seconds, 0)
}

// Result requires a recent report of a node's function that was made after a time.
func (r Reports) Result(node, name string, after time.Time) Result {
	if at := r.Last[node][name]; at.After(after) && r.Now.Sub(at) < staleAfter {
		return Result{}
	}
	if name == Statistics {
		return Result{Failure: "pvestatd sends no new values"}
	}
	return Result{Failure: "pvestatd does not report the storage as active"}
}

// LeftOut reports whether the last two rounds of a node's pvestatd have not reported a storage.
func (r Reports) LeftOut(node, name string) bool {
	const twoRounds = 20 * time.Second
	for other, at := range r.Last[node] {
		if other != Statistics && at.Sub(r.Last[node][name]) >= twoRounds {
			return true
		}
	}
	return false
}
