package drainrecord

import (
	"bytes"
	"context"
	_ "embed"
	"slices"
	"strconv"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/detach"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// ConfigureJob is the job that completes an interrupted installation.
const ConfigureJob = "dpkg-configure"

// ParseFacts needs these reads and major.UnfinishedRead. None of them touches /etc/pve, which may hang.
var (
	RecordRead = frame.Read{Name: "h_service", Seconds: 10, Command: `sh -c 'if [ -e "$1" ]; then cat "$1"; fi' sh ` + File}
	JobsRead   = frame.Read{Name: "h_jobs", Seconds: 10, Command: detach.ListCommand("")}
	StateRead  = frame.Read{Name: "node_state", Seconds: 10, Command: "sh -c " + shellescape.Quote(guest.RunningFunc+"\n"+stateScript)}
)

// stateScript prints lines "KEY VALUE".
var stateScript = shellfile.Fill(stateFile,
	"archive", packages.ArchiveDir, "record", File, "handover", pve.HandoverNote, "restart", pve.RestartNote)

//go:embed state.sh
var stateFile string

// ReadFacts reads one node in one round trip.
func ReadFacts(ctx context.Context, node string, connect func(context.Context, string) (transport.Conn, error)) Facts {
	conn, err := connect(ctx, node)
	if err != nil {
		return Facts{Node: node, Silent: true}
	}
	probe := frame.Command(time.Minute, RecordRead, JobsRead, StateRead, major.UnfinishedRead)
	answers, err := frame.Ask(ctx, conn, probe)
	if err != nil {
		return Facts{Node: node, Silent: true}
	}
	return ParseFacts(node, answers)
}

// ParseFacts takes the answers of a node.
func ParseFacts(node string, answers frame.Answers) Facts {
	f := parseState(string(answers.Text(StateRead.Name)))
	f.Node = node
	unfinished, err := major.ParseUnfinished(answers.Get(major.UnfinishedRead.Name))
	f.Unfinished = f.Unfinished || unfinished.String() != ""
	f.MixesReleases = unfinished.Stage != major.Old
	f.CephFailed = unfinished.CephFailed
	f.Unread = err != nil || slices.ContainsFunc([]frame.Read{RecordRead, JobsRead, StateRead}, func(r frame.Read) bool {
		return !answers.Has(r.Name) || answers.Get(r.Name).RC != 0
	})
	if text := bytes.TrimSpace(answers.Text(RecordRead.Name)); len(text) > 0 {
		record, err := Parse(text)
		f.Record = &record
		f.Unread = f.Unread || err != nil
	}
	f.Installing = slices.ContainsFunc(detach.ParseList(string(answers.Text(JobsRead.Name))), func(j detach.Left) bool {
		return j.State == "running" && (j.Name == packages.UpgradeJob || j.Name == ConfigureJob)
	})
	return f
}

// parseState takes the output of stateScript. The last line of each key counts.
func parseState(text string) Facts {
	values := config.ParsePairs(text, " ")
	f := Facts{
		Running:         strings.Fields(values["running"]),
		PackagesChanged: seconds(values["dpkg"]),
		RebootRequested: seconds(values["sent_at"]),
		Manual:          values["manual"] != "",
		Unfinished:      values["restoring"] != "",
		Upgrade:         Upgrade{RolledBack: seconds(values["back"]), HasArchives: values["archives"] != ""},
	}
	if begun := strings.Fields(values["begun"]); len(begun) == 3 { // time, kernel, run
		f.Upgrade.Began = seconds(begun[0])
		f.Upgrade.Run = begun[2]
	}
	system := pve.NodeState{BootID: values["boot_id"], Time: time.Unix(seconds(values["now"]), 0)}
	system.Restart.BootID = values["sent_boot_id"]
	system.Restart.At = time.Unix(f.RebootRequested, 0)
	_, _, f.GoingDown = system.GoingDown()
	return f
}

func seconds(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 64) // a missing time is 0
	return n
}
