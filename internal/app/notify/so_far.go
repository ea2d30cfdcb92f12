package notify

import (
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/app/report"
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
	nodes    map[string]event.Status // "" during the work on a node
	failures []string
	packages event.Packages
}

type changeOnHost struct{ task, host, id string }

// Add takes the next event.
func (s *SoFar) Add(e event.Event) {
	if s.nodes == nil {
		s.nodes = map[string]event.Status{}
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
	case event.NodeStarted:
		s.nodes[e.Host] = ""
	case event.NodeDone:
		s.nodes[e.Host] = b.Status
	case module.PackageSet:
		s.packages = s.packages.With(b)
	}
}

// Lines returns the summary.
func (s *SoFar) Lines() []string {
	lines := []string{"So far: " + report.Count(s.changes, "change") + "."}
	list := func(title string, names []string) {
		if len(names) > 0 {
			lines = append(lines, title+": "+humanize.Few(names, soFarNames)+".")
		}
	}
	var done, unfinished []string
	for _, node := range slices.Sorted(maps.Keys(s.nodes)) {
		switch s.nodes[node] {
		case event.OK, event.Changed, event.Skipped:
			done = append(done, node)
		default:
			unfinished = append(unfinished, node)
		}
	}
	list("Nodes done", done)
	list("Their updates", s.packagesOf(done))
	list("Started, but not done", unfinished)
	list("Failed tasks", s.failures)
	betweenNodes := len(done) > 0 && len(unfinished) == 0
	if len(s.latest) > 0 && !betweenNodes {
		lines = slices.Concat(lines, []string{"Latest changes:"}, s.latest)
	}
	return lists.Map(lines, report.Clean)
}

func (s *SoFar) packagesOf(nodes []string) (names []string) {
	for key, versions := range s.packages.Sets {
		if slices.Contains(nodes, key.Host) {
			names = append(names, lists.Map(versions, func(v module.Version) string { return v.Package })...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
