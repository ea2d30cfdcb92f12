package report_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/stretchr/testify/assert"
)

func TestTheDecisionsOfAResumeFitTheScreen(t *testing.T) {
	var items []resume.Item
	add := func(history resume.History, choice resume.Choice, hosts int, work, before, after string) {
		for i := range hosts {
			host := fmt.Sprintf("pve%d", i+1)
			items = append(items, resume.Item{Decision: resume.Decide(history, choice), Work: work, Host: host, Old: before, New: after})
		}
	}
	changed := resume.History{Finished: true, AnswerChanged: true}
	options := strings.Repeat("option=1,", 30)
	lines := strings.Repeat("unchanged\n", 50)
	add(resume.History{}, "", 1, "site/restart", "", "")
	for i := range 20 {
		add(resume.History{Finished: true}, "", 30, fmt.Sprintf("site/prepare%d", i), "", "")
	}
	add(resume.History{Finished: true, ChangesAfterFailure: true}, resume.ChoiceStartOver, 2, "site/stop", "", "")
	add(changed, resume.ChoiceContinue, 3, "site/role", "", "primary\x1b[2J")
	add(changed, "", 1, "site/net0", options+"tag=10,"+options, options+"tag=20,"+options)
	add(changed, "", 2, "site/config", lines+"port 1\n"+lines, lines+strings.Repeat("port 2\n", 9)+lines)
	add(changed, "", 1, "site/token", "(secret)", "(secret)")
	items[len(items)-1].OldLost = true

	text := report.Look{Width: 80}.Resume(items, "site")
	text += report.Look{Width: 80}.Question(&resume.DoubtError{Run: "4KQAJB", Answers: []resume.Answer{
		{Choice: resume.ChoiceContinue, Refusal: "a check fails"},
		{
			Choice: resume.ChoiceStartOver, Incomplete: true, Repeats: map[string][]string{"a": {"stop\x1b[2J"}},
			Runs: map[string][]string{"a": strings.Fields(strings.Repeat("stop ", 20)), "b": {"start"}, "c": {"start"}},
		},
	}})
	golden(t, "resume.txt", text)
	for line := range strings.SplitSeq(text, "\n") {
		assert.LessOrEqual(t, len(line), 80, line)
	}
}
