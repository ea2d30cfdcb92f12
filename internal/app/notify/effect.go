package notify

import (
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/summary"
	"github.com/pxrun/pxrun/internal/base/humanize"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// moduleEffect describes what a module's successful change means for a cluster. HOSTS stands for the changed hosts.
type moduleEffect struct{ module, text string }

// moduleEffects are ordered by importance. A subject has the first that applies.
var moduleEffects = []moduleEffect{
	{"power_restore", "the guests are running again"},
	{"power_off", "the nodes are powering off"},
	{"power_on", "the nodes are on"},
	{"replacement", "the node is replaced"},
	{"restore_drill", "the test restores have passed"},
	{"reboot", "HOSTS rebooted"},
	{"old_code_restart", "outdated processes restarted"},
	{"ceph_restart", "Ceph restarted"},
	{"release", "HOSTS back in service"},
	{"drain", "HOSTS drained"},
}

// effectOf names the effect of a successful run for its subject. It returns "" if only the number of changes is known.
func (t *tracker) effectOf(s event.Summary, run summary.Run) string {
	if s.Recovery != nil && len(s.Recovery.Guests) > 0 {
		return "guests: " + strings.Join(s.Recovery.Counts(), ", ")
	}
	if len(run.Patched) > 0 {
		return run.Patched.Counts()
	}
	installed := run.Installed.Headline()
	if installed != "" && len(t.changedHosts(s, "replacement")) == 0 {
		return installed
	}
	for _, effect := range moduleEffects {
		if hosts := t.changedHosts(s, effect.module); len(hosts) > 0 {
			return strings.Replace(effect.text, "HOSTS", humanize.Few(hosts, 3), 1)
		}
	}
	if len(s.Steps) == 1 && s.Steps[0].Module == "health" && s.Steps[0].Status == event.OK {
		return "the checks have passed"
	}
	return ""
}

// placeOfChanges names the changed hosts of a run that has no cluster to name in its subject.
func (t *tracker) placeOfChanges(s event.Summary) string {
	hosts := t.changedHosts(s, anyModule)
	if t.Cluster != "" || len(hosts) == 0 || t.earlier.changes > 0 { // the summary may lack tasks of earlier attempts
		return ""
	}
	return " on " + humanize.Few(hosts, 3)
}

// anyModule makes changedHosts consider all tasks.
const anyModule = ""

// changedHosts includes the work of earlier attempts, which the summary lacks.
func (t *tracker) changedHosts(s event.Summary, module string) (hosts []string) {
	for _, step := range s.Steps {
		for _, h := range step.Hosts {
			earlier := slices.Contains(t.made[:t.earlier.changes], event.TaskHost{Task: step.Step, Host: h.Host})
			if (module == anyModule || step.Module == module) && (h.Status == event.Changed || earlier) {
				hosts = lists.AppendNew(hosts, h.Host)
			}
		}
	}
	slices.Sort(hosts)
	return hosts
}
