package notify

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// A summary must fit into a chat message.
const (
	soFarNames   = 6
	soFarChanges = 3
	soFarWidth   = 120
)

// SoFar summarizes the events of an unfinished run for the person who answers its question. The zero value is ready to use.
type SoFar struct {
	changes  int
	begun    map[changeOnHost]string
	latest   []string
	failures []string
	summary  summary.Builder
}

type changeOnHost struct{ task, host, id string }

// Add takes the next event.
func (s *SoFar) Add(e event.Event) {
	s.summary.Add(e)
	if s.begun == nil {
		s.begun = map[changeOnHost]string{}
	}
	switch b := e.Body.(type) {
	case event.RunStarted: // a resume retries what has failed
		s.failures = nil
	case event.ChangeStarted:
		text, _, _ := strings.Cut(b.Change.Text(), "\n")
		s.begun[changeOnHost{e.Step, e.Host, b.Change.ID}] = strings.TrimPrefix(e.Host+": "+text, ": ")
	case event.ChangeDone:
		key := changeOnHost{e.Step, e.Host, b.ID}
		if b.Error == "" && !b.Waited && !b.Unchanged {
			s.changes++
			s.latest = append(s.latest, "- "+humanize.Shorten(s.begun[key], soFarWidth))
			s.latest = s.latest[max(0, len(s.latest)-soFarChanges):]
		}
		delete(s.begun, key)
	case event.HostDone:
		if b.Error != "" {
			s.failures = lists.AppendNew(s.failures, e.Step+" on "+e.Host)
		}
	}
}

// Lines returns the summary.
func (s *SoFar) Lines() []string {
	lines := []string{"So far: " + report.Count(s.changes, "change") + "."}
	run := s.summary.Run()
	if len(run.Down) > 0 {
		lines = slices.Insert(lines, 0, run.Down.Text()+".")
	}
	list := func(title string, names []string) {
		if len(names) > 0 {
			lines = append(lines, title+": "+humanize.Few(names, soFarNames)+".")
		}
	}
	done := run.Hosts.With(summary.Done)
	unfinished := run.Hosts.With(summary.Unfinished, summary.Failed)
	list("Nodes done", done)
	lines = append(lines, capped(run.Installed.Lines())...)
	list("Started, but not done", unfinished)
	list("Failed tasks", s.failures)
	betweenNodes := len(done) > 0 && len(unfinished) == 0
	if len(s.latest) > 0 && !betweenNodes {
		lines = slices.Concat(lines, []string{"Latest changes:"}, s.latest)
	}
	return lists.Map(lines, report.Clean)
}
