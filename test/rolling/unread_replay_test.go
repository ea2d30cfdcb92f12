package rolling_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/app/doctor"
	"github.com/pxrun/pxrun/internal/app/readings"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/testkit/reportkit"
	"github.com/stretchr/testify/assert"
)

// withUnknownAnswer returns a report in which pve1 answers one read with an unknown line.
func withUnknownAnswer(report doctor.Report, index int) doctor.Report {
	report.Reads = slices.Clone(report.Reads)
	read := &report.Reads[index]
	read.Answers = lists.Map(read.Answers, func(a readings.Answer) readings.Answer {
		if a.Host == "pve1" {
			a.Exit = 0
			a.Withheld = false
			a.Output = strings.Split(embedded[read.Name]+unknownLine, "\n")
		}
		return a
	})
	return report
}

// unframed identifies the commands of status and of a plan that have no form, because they are not part of a frame.
// The parser of such a command must handle unknown output itself.
var unframed = regexp.MustCompile(`^(GET /nodes/\w+/(storage|qemu|qemu/\d+/migrate) |# (locate the servers|take, claim|the record of|the guests as found|list the records))|` +
	`^# probe the network|^ date \+|/var/lib/pxrun/(runs|reboot|rolling.json)|# ask Ceph|/etc/pve/ceph.conf`)

// replayedReads has one read for each way in which unread output reaches the user. A replay of all reads would be slow.
var replayedReads = strings.Fields("boot_packages users ha_manager joining subscription h_update records ceph")

// replayedCommands finds the replayed reads that are not part of a frame.
var replayedCommands = regexp.MustCompile(`^GET /nodes/pve1/qemu(/100/migrate)? |^# (locate the servers|the record of|probe the network)|` +
	`(?s:^ .*(/var/lib/pxrun/(reboot|rolling.json)|ok-to-stop))`)

func recordReport(t *testing.T) doctor.Report {
	t.Helper()
	file := t.TempDir() + "/report.json"
	onSmallSite(t, three(withEveryStorage), func(w *world, c *controller) {
		w.must("pve1", useBootTool+" && apt-get update")
		c.expect(0, "doctor", w.path("site.hcl"), "--report", file)
	})
	return reportkit.Load(t, file)
}

func TestScenarioUnreadAnswersBecomeNoOtherProblem(t *testing.T) {
	report := recordReport(t)
	isNew := func(name string) bool { return !slices.Contains(report.Problems, name) }
	var replayed []string
	for i, read := range report.Reads {
		if read.Name == "" || strings.Contains(read.Name, " ") {
			assert.Regexp(t, unframed, read.Name+" "+read.Command, "make this command a frame.Read, and give it a form")
		}
		if !slices.Contains(replayedReads, read.Name) && !replayedCommands.MatchString(read.Name+" "+read.Command) {
			continue
		}
		replayed = append(replayed, read.Name)
		problems := reportkit.Replay(t, withUnknownAnswer(report, i), "").Problems
		added := lists.Filter(problems.Names(), isNew)
		assert.NotEmpty(t, added, read.Question)
		for _, name := range added {
			assert.Regexp(t, "^read:pve1:", name, read.Name)
			assert.Contains(t, problems[name], strings.TrimSpace(unknownLine), read.Name)
		}
	}
	assert.Subset(t, replayed, replayedReads)
}
