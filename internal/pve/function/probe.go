package function

import (
	"context"
	_ "embed"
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

	"github.com/pxrun/pxrun/internal/base/shellfile"
)

// awaitDaemonsScript waits until the workers from before a reload have stopped accepting requests, and until pvestatd
// has reported since its last start or reload. A daemon ends its old workers five seconds after it has loaded the new
// code (libpve-common-perl 9, Daemon.pm). The script prints the node's name and the time of pvestatd's start or reload.
//
//go:embed await_daemons.sh
var awaitDaemonsScript string

var awaitDaemons = frame.Read{Name: "f_daemons", Seconds: 30, Command: "sh -c " + shellescape.Quote(shellfile.Fill(awaitDaemonsScript))}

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
