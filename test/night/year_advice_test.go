package night_test

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/admin"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/zclconf/go-cty/cty"
)

var storiesFlag = flag.Int("stories", 0, "how many stories of advice are played, each with the next seed; 0 is one for each fault")

// maxAdvice is how often the admin follows advice before the story fails.
const maxAdvice = 6

// story is the first upgrade of a year's cluster, with a fault. Its admin does what pxrun prints first.
type story struct {
	*year
	fault storyFault
	// node has the fault, and subject is the guest that the fault concerns.
	node    string
	subject *resident

	lastCommand []string
	announced   func() admin.Announced
	stranded    map[int]bool // by the index of the outage
	repaired    bool
	rolledBack  bool
}

// The seed selects the fault in rotation, and draws the cluster, the node, and whether the schedule or the admin starts the upgrade.
func TestScenarioFirstAdvice(t *testing.T) {
	counts := map[string]int{}
	for i := range cmp.Or(*storiesFlag, len(storyFaults)) {
		seed := *seedFlag + uint64(i)
		s := &story{year: newYear(seed, counts, nil), fault: storyFaults[seed%uint64(len(storyFaults))], stranded: map[int]bool{}}
		passed := t.Run(fmt.Sprint(seed, " ", s.fault.name), func(t *testing.T) {
			simulate(t, "2027-01-09 12:00", func(_ *testing.T, n *night) { s.play(n) })
		})
		if !passed {
			t.Logf("again: go test ./test/night -run TestScenarioFirstAdvice -seed %d -stories 1", seed)
		}
	}
	t.Logf("counts:\n%s", listCounts(counts))
}

func (s *story) play(n *night) {
	s.night = n
	defer s.closeDiary()
	s.prepare = s.drawClusterWithSubject
	s.cluster("pve", pickOne(s.year, 2, 2, 2, 2, 3, 3, 4))
	s.lab = s.labs[0]
	s.announced = admin.Plans(s.lab)
	s.watchPower()
	s.initSite()
	s.lastCommand = []string{"apply", "rolling_upgrade", "-i", s.timer.site}
	s.publishUpdate()
	if s.fault.inject != nil {
		s.fault.inject(s)
	}
	for _, node := range s.hosts {
		s.shell(node, "apt-get update")
	}

	defer s.checkOutages() // also if the advice leads nowhere
	s.avoidNeedlessDowntime()
	text, ok := s.startUpgrade()
	for followed := 0; !ok; followed++ {
		require.Less(s.t, followed, maxAdvice, "the advice does not lead to an end")
		text, ok = s.follow(text)
	}
	s.checkResult()
}

func (s *story) drawClusterWithSubject(nodes []lab.HostSpec, f *lab.Formed) []lab.HostSpec {
	for i := range nodes {
		nodes[i].StorageGiB = 1000
	}
	hosts := s.drawCluster(nodes, f)
	s.node = pickOne(s.year, s.workers...)
	for _, node := range s.workers {
		if node == s.node || s.fault.badUpdate { // any node may be the canary
			s.subject = s.newVM("thin")
			s.fault.subject(s.subject)
			f.Guests[node] = append(f.Guests[node], s.subject.Spec)
		}
	}
	if s.fault.server != nil {
		hosts = append(hosts, s.fault.server(f))
	}
	return hosts
}

func (s *story) publishUpdate() {
	present, _ := s.lab.Machine(s.node).Installed(storyPackage)
	s.versions[storyPackage] = nextVersion(present.Version)
	s.kernel = "6.17.21-1"
	require.NoError(s.t, s.lab.AddUpdates(s.hosts, storyPackage+"="+s.versions[storyPackage], "proxmox-kernel-6.17="+s.kernel))
}

var downtimeFix = regexp.MustCompile(`guest_policy:(\d+):downtime\)\. To fix this, (?:eject the medium; on (\w+): (.*)|set "\d+" = "(\w+)" in the argument "guests")`)

// avoidNeedlessDowntime follows the plan's warning about the subject. The policy auto refuses neither a CD nor a slow restart.
func (s *story) avoidNeedlessDowntime() {
	if s.fault.leastHarm == 0 {
		return
	}
	for _, fix := range downtimeFix.FindAllStringSubmatch(s.planReboot(), -1) {
		id, node, command, policy := fix[1], fix[2], fix[3], fix[4]
		if policy == "" {
			s.shell(node, command)
			continue
		}
		site, err := os.ReadFile(s.timer.site)
		require.NoError(s.t, err)
		file := s.parse(string(site))
		defaults := file.Body().FirstMatchingBlock("defaults", []string{"rolling_upgrade"}).Body()
		require.Nil(s.t, defaults.GetAttribute("guests"))
		defaults.SetAttributeValue("guests", cty.ObjectVal(map[string]cty.Value{id: cty.StringVal(policy)}))
		require.NoError(s.t, os.WriteFile(s.timer.site, file.Bytes(), 0o600))
	}
}

// startUpgrade returns the text that the admin reads, and whether the upgrade has succeeded.
func (s *story) startUpgrade() (text string, ok bool) {
	if !s.has("a scheduled upgrade", 50) {
		return s.paste(s.lastCommand)
	}
	s.tick()
	s.idleUntil(1, 0, "02:00")
	began := time.Now()
	mail := s.runSchedule(1)
	slices.Reverse(mail) // an alert may precede the result
	text = lists.First(mail, func(text string) bool { return strings.Contains(text, "Started by schedule") })
	s.recordRun(text)
	outcome, ended := s.outcomeSince(began)
	return text, ended && outcome.Succeeded()
}

// follow takes the first advice of a text. The admin takes the next option only if the cause cannot be fixed.
func (s *story) follow(text string) (next string, ok bool) {
	if s.fault.release && s.hasStruck() && !s.repaired {
		return s.failAgainAndRelease()
	}
	s.tryReleaseAboveRemedy(text)
	advice := admin.FirstAdvice(s.t, text)
	fixed := s.runOnNodes(advice, time.Now())
	fixed = s.stopClients(text) || fixed
	if !fixed && advice.Repair && !advice.RollsBack() {
		fixed = s.repairFault(text)
	}
	switch {
	case advice.RollsBack():
		s.rolledBack = true
		return s.paste(advice.Command)
	case advice.Repair && !fixed && len(advice.Alternatives) > 0:
		return s.paste(advice.Alternatives[0])
	case advice.Command != nil:
		return s.paste(advice.Command)
	case !fixed && s.hasStruck() && s.isRolledBack(): // on_node_failure has left nothing to do
		s.rolledBack = true
		return "", true
	}
	require.True(s.t, fixed, "this text has no advice that the admin can follow:\n%s", text)
	return s.paste(s.lastCommand)
}

// tryReleaseAboveRemedy plays an admin who reads from the top, and repairs nothing first. The release may be refused.
func (s *story) tryReleaseAboveRemedy(text string) {
	above, _, hasRemedy := strings.Cut(text, "\nRemedy:")
	if release := s.releaseIn(above); hasRemedy && release != nil {
		s.paste(release)
	}
}

func (s *story) releaseIn(text string) []string {
	return lists.First(admin.Commands(s.t, text), func(words []string) bool { return words[0] == "release" })
}

// failAgainAndRelease plays an admin who tries once more, then repairs the node and gives up on the upgrade.
func (s *story) failAgainAndRelease() (next string, ok bool) {
	text, ok := s.paste(s.lastCommand)
	require.False(s.t, ok)
	require.True(s.t, s.repairFault(text))
	release := s.releaseIn(text)
	require.NotNil(s.t, release, "no release is advised")
	return s.paste(release)
}

// repairFault ends the injected fault if the text describes it.
func (s *story) repairFault(text string) bool {
	if s.repaired || s.fault.symptom == "" {
		return false
	}
	if s.repaired = strings.Contains(text, s.fault.symptom); s.repaired {
		require.NoError(s.t, s.lab.ClearFault(0))
		s.count("admin: repairs")
	}
	return s.repaired
}

// paste runs a command line unchanged, and approves its plan.
func (s *story) paste(words []string) (output string, ok bool) {
	if words[0] == "apply" {
		s.lastCommand = words
	}
	var out testkit.Transcript
	s.atTerminal = true
	code := s.timer.main(words, &out)
	s.atTerminal = false
	s.count("admin: pxrun "+words[0], words[1:], "exit", code, "\n", &out)
	s.recordRun(out.String())
	require.NotContains(s.t, []int{2, 3}, code, "the command does not work as pasted")
	return out.String(), code == 0
}

// recordRun notes which guests the fault keeps down. A guest counts as stranded only if the plan has shut it down on the
// node that has then failed. The report must name every such guest.
func (s *story) recordRun(report string) {
	if at := strings.LastIndex(report, nodeStarted); at >= 0 {
		report = report[at:]
	}
	for i, o := range s.lab.Guests().Outages() {
		if !o.Ongoing || !s.guests[o.Guest].Running {
			continue
		}
		onFailedNode := s.hasStruck() && s.hasUpdate(o.Node) && s.nodeOf(o.Guest) == o.Node
		s.stranded[i] = s.stranded[i] || (onFailedNode && s.announced().Names(o.Guest))
		assert.True(s.t, s.stranded[i], "the run has left guest %d down, which ran on %s", o.Guest, o.Node)
		assert.Contains(s.t, admin.GuestsIn(report), o.Guest, "the report omits a guest that is down")
	}
}

// nodeStarted is in the heading of a run's first node.
const nodeStarted = " (1 of "

func (s *story) hasStruck() bool {
	return slices.ContainsFunc(s.lab.Faults(), func(f lab.Fault) bool { return f.Hits > 0 })
}

func (s *story) hasUpdate(node string) bool {
	installed, _ := s.lab.Machine(node).Installed(storyPackage)
	return installed.Version == s.versions[storyPackage]
}

func (s *story) isRolledBack() bool {
	return s.fault.badUpdate && !slices.ContainsFunc(s.hosts, s.hasUpdate)
}

func (s *story) checkOutages() {
	var outages []guest.Outage
	for i, o := range s.lab.Guests().Outages() {
		stoppedOnAdvice := o.Ongoing && !s.guests[o.Guest].Running
		endedWithFault := s.stranded[i] && !o.Ongoing
		if !stoppedOnAdvice && !endedWithFault {
			outages = append(outages, o)
		}
	}
	downtimes := admin.Downtimes(outages)
	s.count("stories", "downtimes:", downtimes, "announced:", s.announced())
	assert.Empty(s.t, s.announced().Violations(outages))
	if s.fault.leastHarm > 0 {
		assert.LessOrEqual(s.t, downtimes[s.subject.ID], s.fault.leastHarm, "guest %d had a way with less downtime", s.subject.ID)
	}
}

func (s *story) checkResult() {
	s.requireUnharmed()
	assert.NotContains(s.t, s.file("pve1", "/etc/pve/ha/manager_status"), `"maintenance"`)
	switch {
	case s.rolledBack:
		assert.True(s.t, s.isRolledBack(), "only a bad update is rolled back, and then on all nodes")
	case s.fault.symptom != "" && !s.repaired:
		s.t.Error("the upgrade has succeeded despite the fault")
	case !s.fault.release:
		assert.Empty(s.t, s.undone())
	}
}

func (s *story) replaceInSite(old, text string) {
	site, err := os.ReadFile(s.timer.site)
	require.NoError(s.t, err)
	require.Contains(s.t, string(site), old)
	require.NoError(s.t, os.WriteFile(s.timer.site, []byte(strings.Replace(string(site), old, text, 1)), 0o600))
}
