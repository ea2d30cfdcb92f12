package function

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/sourcegraph/conc"
)

// awaitDaemonsScript waits until the workers from before a reload have stopped accepting requests, and until pvestatd
// has reported since its last start or reload. A daemon ends its old workers five seconds after it has loaded the new
// code (libpve-common-perl 9, Daemon.pm). The script prints the node's name and the time of pvestatd's start or reload.
const awaitDaemonsScript = `read_change_time() {
	at=$(TZ=UTC systemctl show -p StateChangeTimestamp --value "$1")
	at=$(date -d "$at" +%s 2>/dev/null) || at=0
}
recent() {
	age=$(($(date +%s) - at))
	[ "$age" -ge 0 ] && [ "$age" -lt 15 ]
}
reported() {
	awk -F: -v row="^pve2*-node[^/]*/$node:" -v at="$at" '$0 ~ row && $4 + 0 >= at + 0 { n++ } END { exit !n }' /etc/pve/.rrd 2>/dev/null
}
for daemon in pveproxy pvedaemon; do
	read_change_time "$daemon"
	while recent && pgrep -O $((age + 2)) -fx "$daemon worker" >/dev/null; do sleep 1; done
done
read -r node </proc/sys/kernel/hostname
node=${node%%.*}
read_change_time pvestatd
while recent && ! reported; do sleep 1; done
echo "$node $at"`

var awaitDaemons = frame.Read{Name: "f_daemons", Seconds: 30, Command: "sh -c " + shellescape.Quote(awaitDaemonsScript)}

// IsTool reports whether a function is a command-line tool. Unlike a daemon, a tool runs new code as soon as that code
// is installed.
func IsTool(name string) bool { return Named(name).runner == tools }

// Probe tests the named functions of one node with the shortest possible wait, for a node that is out of service.
// It also returns the node's time.
func Probe(ctx context.Context, conn transport.Conn, names []string) (map[string]Result, time.Time, error) {
	ask := func(reads []frame.Read) (frame.Answers, error) {
		return frame.Ask(ctx, conn, frame.Command(2*time.Minute, reads...))
	}
	var ofTools frame.Answers
	var toolsErr error
	var beside conc.WaitGroup
	beside.Go(func() { ofTools, toolsErr = ask(Reads(lists.Filter(names, IsTool)...)) })
	daemons := lists.AppendNew(slices.DeleteFunc(slices.Clone(names), IsTool), Statistics) // its read has the time
	ofDaemons, err := ask(append([]frame.Read{awaitDaemons}, Reads(daemons...)...))
	beside.Wait()
	if err = errors.Join(err, toolsErr); err != nil {
		return nil, time.Time{}, err
	}
	node, seconds, _ := strings.Cut(strings.TrimSpace(string(ofDaemons.Get(awaitDaemons.Name).Text)), " ")
	started, _ := strconv.ParseInt(seconds, 10, 64) // other output names no node, so the statistics count as failed
	reported := ReportsOf(ofDaemons)
	results := map[string]Result{}
	for _, name := range names {
		switch {
		case IsTool(name):
			results[name] = ResultOf(name, ofTools)
		case ComesFromReports(name):
			results[name] = reported.Result(node, name, time.Unix(started-1, 0))
		default:
			results[name] = ResultOf(name, ofDaemons)
		}
	}
	return results, reported.Now, nil
}
