package kinds_test

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"mvdan.cc/sh/v3/shell"
)

var (
	recipeBlock = regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```")
	recipeFile  = regexp.MustCompile(`^(?:#|--) (\w+\.\w+)\n`)
)

// TestScenarioRecipes follows docs/guides/recipes.md. Each recipe needs a case that uses all of its blocks.
func TestScenarioRecipes(t *testing.T) {
	t.Parallel()
	cases := map[string]func(*testing.T, *recipe){
		"Set up Ceph":                          recipeSetUpCeph,
		"Replace a disk":                       recipeReplaceDisk,
		"Remove a node":                        recipeRemoveNode,
		"Skip a node":                          recipeSkipNode,
		"Hold a kernel":                        recipeHoldKernel,
		"Check something between nodes in Lua": recipeCheckInLua,
		"Drain Kubernetes workers":             recipeDrainKubernetes,
		"Keep guests apart":                    recipeKeepGuestsApart,
		"Keep a node free of guests":           recipeKeepNodeFree,
		"Install security updates only":        recipeInstallAllUpdates,
	}
	page, err := os.ReadFile("../../docs/guides/recipes.md")
	require.NoError(t, err)
	recipes, _, _ := strings.Cut(string(page), "\n## Everyday jobs") // the command line's tests follow those
	texts := map[string]string{}
	for _, section := range strings.Split(recipes, "\n## ")[1:] {
		heading, text, _ := strings.Cut(section, "\n")
		texts[heading] = text
	}
	require.Equal(t, slices.Sorted(maps.Keys(cases)), slices.Sorted(maps.Keys(texts)))
	for heading, text := range texts {
		t.Run(heading, func(t *testing.T) {
			t.Parallel()
			assert.LessOrEqual(t, len(strings.Fields(text)), 150, "words")
			r := parseRecipe(text)
			synctest.Test(t, func(t *testing.T) { cases[heading](t, r) })
			require.Empty(t, r.steps, "the case does not use these steps")
		})
	}
}

// recipe has the command lines and the other code blocks that a case has not used yet, in the order of the page.
type recipe struct{ steps []string }

func parseRecipe(text string) *recipe {
	var r recipe
	for _, block := range recipeBlock.FindAllStringSubmatch(text, -1) {
		switch language, code := block[1], block[2]; language {
		case "text": // output
		case "sh":
			r.steps = slices.AppendSeq(r.steps, strings.Lines(code))
		default:
			r.steps = append(r.steps, code)
		}
	}
	return &r
}

func (r *recipe) next(s *site) string {
	require.NotEmpty(s.t, r.steps, "the recipe has no further step")
	step := r.steps[0]
	r.steps = r.steps[1:]
	return step
}

// save writes the next block to the file that its first line names.
func (r *recipe) save(s *site) (name, text string) {
	text = r.next(s)
	match := recipeFile.FindStringSubmatch(text)
	require.NotNil(s.t, match, text)
	s.write(match[1], text)
	return match[1], text
}

// command returns the arguments of the next command, with flags in place of the current folder and the admin's approval.
func (r *recipe) command(s *site) []string {
	words, err := shell.Fields(r.next(s), nil)
	require.NoError(s.t, err)
	require.Equal(s.t, "pxrun", words[0])
	args := []string{words[1], "-i", s.dir}
	if words[1] == "apply" || words[1] == "resume" {
		args = append(args, "--auto-approve")
	}
	return append(args, words[2:]...)
}

func (r *recipe) run(s *site, code int) string {
	s.t.Helper()
	return s.expect(code, r.command(s)...)
}

// newUpgradableSite forms a cluster whose nodes can read their repositories.
func newUpgradableSite(t *testing.T, nodes int) *site {
	s := newSiteOf(t, 0, nodes)
	s.prepareUpgrades()
	return s
}

func (s *site) prepareUpgrades() {
	s.write("defaults.hcl", `defaults "rolling_upgrade" { soak = "0s" }`)
	s.declare("task \"repository\" \"free\" {\npve = \"no-subscription\"\nceph = \"no-subscription\"\n}")
	s.expect(0, "apply", "site", "--auto-approve", "-i", s.dir)
}

// offerUpdates adds updates, and refreshes the package lists as the nodes do each night.
func (s *site) offerUpdates(updates ...string) {
	require.NoError(s.t, s.lab.AddUpdates(nil, updates...))
	for _, node := range s.runningNodes() {
		s.shellOn(node, "apt-get update")
	}
}

func (s *site) runningNodes() []string {
	return lists.Filter(s.load().Site.Clusters[0].Nodes, func(node string) bool { return s.lab.Machine(node).Up() })
}

// nodesPrinting returns the running nodes on which a script's output contains a text.
func (s *site) nodesPrinting(script, text string) []string {
	return lists.Filter(s.runningNodes(), func(node string) bool { return strings.Contains(s.shellOn(node, script), text) })
}

func recipeSetUpCeph(t *testing.T, r *recipe) {
	s := &site{t: t, dir: t.TempDir(), home: t.TempDir()}
	h := rack{site: s, disks: map[string][]string{}}
	osds := r.next(s)
	var nodes strings.Builder
	for i := 1; i <= 3; i++ {
		node, disk := fmt.Sprint("pve", i), h.buyDisk()
		h.disks[node] = []string{disk}
		ownDisks := strings.Replace(osds, "ata-ACME_SSD_S1A", disk, 1)
		fmt.Fprintf(&nodes, "node %q {\naddress = %q\nvars = { ceph = \"10.0.3.%d\" }\n%s}\n", node, nodeAddress(node), i, ownDisks)
	}
	s.inventory = "cluster \"lab\" {\n" + nodes.String() + "}\n"
	s.declare("task \"cluster_create\" \"form\" {}\ntask \"node_join\" \"members\" {}")
	r.save(s)
	s.install("9.1.8")
	defer s.close()
	h.apply(0, "site")

	r.run(s, 0)
	h.verify()
	require.Contains(t, s.shell("ceph osd pool get vm size"), "size: 3")
	s.shell("qm create 200 --scsi0 vm:1")
}

func recipeReplaceDisk(t *testing.T, r *recipe) {
	h := new(rack).build(t, 3, 1)
	defer h.close()
	node := lists.First(h.osds(), func(o labOSD) bool { return o.ID == 1 }).Node
	old := h.disks[node][0]
	h.inject("osd-down", node, "1")
	<-time.After(time.Minute)

	code, out := h.swapping(node, old, r.command(h.site)...)
	require.Zero(t, code, out)
	h.editAsTold(out)
	h.verify()
	require.Empty(t, h.osdOn(old))
}

func recipeRemoveNode(t *testing.T, r *recipe) {
	h := new(rack).build(t, 4, 1)
	defer h.close()
	h.shellOn("pve4", "qm create 200 --memory 512 --scsi0 vm:1; qm start 200; ha-manager add vm:200")
	<-time.After(time.Minute)

	h.editAsTold(r.run(h.site, 0))
	h.converge()
	h.requireGone("pve4")
	require.Len(t, h.nodesPrinting("qm list", "running"), 1)
}

func recipeSkipNode(t *testing.T, r *recipe) {
	const schedule = "schedule \"upgrade\" {\nrunbook = runbook.rolling_upgrade\ncluster = cluster.lab\ncron = \"0 2 * * SUN\"\n%s}\n"
	s := newUpgradableSite(t, 5)
	defer s.close()
	const listPackages = "dpkg-query -W"
	before := s.shellOn("pve3", listPackages)
	upgradeOthers := func(version string, command []string) {
		s.offerUpdates("pve-manager=" + version)
		s.expect(0, command...)
		require.Equal(t, []string{"pve1", "pve2", "pve4", "pve5"}, s.nodesPrinting("pveversion", version))
	}
	runSchedule := []string{"schedule", "run", "upgrade", "--arg", "drain=auto", "--auto-approve", "-i", s.dir}

	upgradeOthers("9.1.20", r.command(s))
	s.write("schedule.hcl", fmt.Sprintf(schedule, r.next(s)))
	upgradeOthers("9.1.21", runSchedule)

	s.write("schedule.hcl", fmt.Sprintf(schedule, ""))
	s.lab.Machine("pve3").PowerOff()
	<-time.After(time.Minute)
	upgradeOthers("9.1.22", r.command(s))
	acceptance, _ := r.save(s)
	upgradeOthers("9.1.23", runSchedule)

	s.lab.Machine("pve3").PowerOn()
	<-time.After(3 * time.Minute)
	require.Equal(t, before, s.shellOn("pve3", listPackages))
	require.NoError(t, os.Remove(filepath.Join(s.dir, acceptance)))
	r.run(s, 0)
	require.Len(t, s.nodesPrinting("pveversion", "9.1.23"), 5)
}

func recipeHoldKernel(t *testing.T, r *recipe) {
	const pinned, newer, newest = "6.17.2-1-pve", "6.17.4-1-pve", "6.17.5-1-pve"
	s := newUpgradableSite(t, 1)
	defer s.close()
	file, text := r.save(s)
	r.run(s, 0)
	s.offerUpdates("kernel")
	s.expect(0, "apply", "rolling_upgrade", "--arg", "reboot=always", "--auto-approve", "-i", s.dir)
	require.Contains(t, s.shell("ls /boot"), newer)
	require.Contains(t, s.shell("uname -r"), pinned)

	s.offerUpdates("proxmox-kernel-6.17=6.17.5-1", "pve-manager=9.1.20")
	r.run(s, 0)
	require.Contains(t, s.shell("pveversion"), "9.1.20")
	require.NotContains(t, s.shell("ls /boot"), newest)
	s.offerUpdates("pve-manager=9.1.21")
	s.expect(engine.ExitRefused, "plan", "rolling_upgrade", "-i", s.dir)

	s.write(file, strings.Replace(text, pinned, "", 1))
	for range len(r.steps) {
		r.run(s, 0)
	}
	require.Contains(t, s.shell("uname -r"), newest)
}

func recipeCheckInLua(t *testing.T, r *recipe) {
	s := newUpgradableSite(t, 3)
	defer s.close()
	s.offerUpdates("pve-manager=9.1.20")
	r.save(s)
	r.save(s)
	r.run(s, engine.ExitPartly)
	require.Empty(t, s.nodesPrinting("pveversion", "9.1.20"))

	for _, node := range s.runningNodes() {
		s.shellOn(node, `printf '[Service]\nExecStart=/bin/sleep infinity\n' >/etc/systemd/system/zabbix-agent.service
systemctl daemon-reload
systemctl start zabbix-agent`)
	}
	r.run(s, 0)
	require.Len(t, s.nodesPrinting("pveversion", "9.1.20"), 3)
}

// newSiteWithMembers runs a VM with a tag on each of some nodes. The VMs have the IDs 201 and so on, and disks on the storage san.
func newSiteWithMembers(t *testing.T, tag string, nodes ...string) *site {
	guests := map[string][]guest.Spec{}
	for i, node := range nodes {
		guests[node] = []guest.Spec{{ID: 201 + i, Name: fmt.Sprint(tag, i+1), Tags: []string{tag}}}
	}
	return newSiteWithSAN(t, 3, guests)
}

func recipeDrainKubernetes(t *testing.T, r *recipe) {
	k := newKubeSite(t, replayKube(t, "live migration"), 3, "worker1@pve1", "worker2@pve2")
	defer k.close()
	r.save(k.site)
	playKubeRecipe(k, r.command(k.site))
}

func recipeKeepGuestsApart(t *testing.T, r *recipe) {
	nodes := []string{"pve1", "pve2", "pve3"}
	s := newSiteWithMembers(t, "database", nodes...)
	defer s.close()
	r.save(s)
	r.run(s, 0)
	require.NotEmpty(t, s.lab.Guests().Outages())
	require.Equal(t, nodes, s.nodesPrinting("qm list", "running"))
}

func recipeKeepNodeFree(t *testing.T, r *recipe) {
	s := newSiteWithMembers(t, "app", "pve1", "pve2")
	defer s.close()
	r.save(s)
	r.run(s, 0)
	r.run(s, 0)
	require.NotEmpty(t, s.lab.Guests().Outages())
	require.False(t, slices.ContainsFunc(s.lab.Guests().Outages(), func(o guest.Outage) bool { return o.Node == "pve3" }))
	require.NotContains(t, s.nodesPrinting("qm list", "running"), "pve3")
}

func recipeInstallAllUpdates(t *testing.T, r *recipe) {
	s := newUpgradableSite(t, 3)
	defer s.close()
	s.shell("qm start 100")
	s.offerUpdates("qemu", "pve-manager=9.1.20")
	require.Contains(t, r.run(s, 0), "urgency")
	require.Len(t, s.nodesPrinting("apt-get -s dist-upgrade", "Inst "), 3)

	r.run(s, 0)
	require.Empty(t, s.nodesPrinting("apt-get -s dist-upgrade", "Inst "))
	require.Equal(t, []string{"pve1"}, s.nodesPrinting("qm list", "running"))
	require.Empty(t, s.lab.Guests().Outages())
}
