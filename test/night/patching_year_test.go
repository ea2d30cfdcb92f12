package night_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

// This file plays years of monthly patching. patching_year_oracle_test.go judges each run. The idle weeks between the runs are left out.

const patientsInAYear = 20

// yearlyPackages get updates. A bad update is one of the first.
var yearlyPackages = []string{"libc6", "base-files", "openssl"}

// patient is a guest as the test knows it.
type patient struct {
	id     int
	node   string
	system string
	// hasAgent is true for containers too.
	isVM, hasAgent, hasSnapshots, hasService bool

	offered        map[string]string // the newest version of each package
	held, isOff    bool
	troubles       []string // the reasons for "not patched" that this month gives it
	badVersions    []string // of libc6
	mu             sync.Mutex
	writes, unsure []string // unsure are those during the current run
}

func (p *patient) tool() string { return map[bool]string{true: "qm", false: "pct"}[p.isVM] }

// patchYear is a cluster with drawn guests and settings.
type patchYear struct {
	*night
	random           *rand.Rand
	patients         []*patient
	admin            *controller
	reboot, rollback string
	month            int
	// monthly are the faults that end with the month. Those of a bad update last until a guest is repaired.
	monthly, ofBadUpdates []int
	counts                map[string]int
}

// TestScenarioPatchingYear takes -years and -seed. Without them, it plays a few months with more trouble.
func TestScenarioPatchingYear(t *testing.T) {
	t.Parallel()
	counts := map[string]int{}
	for i := range max(*yearsFlag, 1) {
		seed := *seedFlag + uint64(i)
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			simulate(t, sunday, func(t *testing.T, n *night) {
				y := &patchYear{night: n, random: rand.New(rand.NewPCG(seed, 7)), counts: counts}
				y.build()
				// Each kind of month comes once in the first four.
				kinds := []string{"bad update", "window", "kill", "bad update and kill"}
				for *yearsFlag > 0 && len(kinds) < 12 {
					kinds = append(kinds, oneOf(y.random, "plain", "plain", "plain", "bad update", "window", "kill", "bad update and kill"))
				}
				y.random.Shuffle(len(kinds), func(a, b int) { kinds[a], kinds[b] = kinds[b], kinds[a] })
				for _, kind := range kinds {
					y.playMonth(kind)
				}
				y.closeYear()
			})
		})
	}
	t.Logf("counts:\n%s", listCounts(counts))
}

func oneOf[T any](r *rand.Rand, values ...T) T { return values[r.IntN(len(values))] }

func (y *patchYear) chance(percent int) bool { return y.random.IntN(100) < percent }

func (y *patchYear) build() {
	y.reboot, y.rollback = oneOf(y.random, "never", "never", "needed", "outdated"), oneOf(y.random, "0s", "0s", "30m")
	y.prepare = func(hosts []lab.HostSpec, f *lab.Formed) []lab.HostSpec {
		f.Files = map[string]string{"storage.cfg": "dir: local\n\tpath /var/lib/vz\n\tcontent images,rootdir,backup\n" + thinStorage}
		for i := range patientsInAYear {
			p := &patient{
				id: 200 + i, node: oneOf(y.random, "pve1", "pve2"), system: fmt.Sprint("in", 200+i), offered: map[string]string{},
				isVM: y.chance(40), hasSnapshots: y.chance(88), hasService: y.chance(60),
			}
			p.hasAgent = !p.isVM || y.chance(90)
			spec := guest.Spec{ID: p.id, Type: "lxc", MemoryMiB: 256, Running: true, Tags: []string{"patch"}, Disks: []guest.Disk{{Storage: "thin", SizeGiB: 1}}}
			if p.isVM {
				spec.Type = ""
			}
			if !p.hasSnapshots {
				spec.Disks[0].Storage = "local"
			}
			if p.hasAgent {
				spec.System = p.system
			}
			if !p.hasSnapshots && y.chance(50) {
				y.site += fmt.Sprintf("accept \"patching:%s:no_snapshot\" { reason = \"it has backups\" }\n", p.key())
				p.hasSnapshots = true // as far as its result goes
			}
			y.patients, f.Guests[p.node] = append(y.patients, p), append(f.Guests[p.node], spec)
			hosts = append(hosts, lab.HostSpec{Name: p.system, Address: fmt.Sprint(subnet, p.id)})
		}
		return hosts
	}
	y.cluster("pve", 2)
	for _, p := range y.patients {
		if p.hasService {
			y.addService(p.id, "shop")
		}
		y.machineOf(p).BeforeExec(func(_ context.Context, proc *machine.Proc) (int, bool) {
			if proc.Argv[0] == "systemd-run" { // The guest serves while it installs, after its snapshot.
				y.write(p, &p.unsure)
			}
			return 0, false
		})
	}
	y.admin = y.laptop("ann")
}

func (p *patient) key() string {
	return fmt.Sprint(map[bool]string{true: "vm", false: "ct"}[p.isVM], p.id)
}

func (y *patchYear) machineOf(p *patient) *machine.Machine { return y.labs[0].Machine(p.system) }

// write lets a guest store an order, and notes that in a list.
func (y *patchYear) write(p *patient, list *[]string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	name := fmt.Sprintf("/root/order-%d-%d", time.Now().UnixNano(), len(*list))
	if y.machineOf(p).FS.WriteFile(name, []byte("paid"), 0o600) == nil {
		*list = append(*list, name)
	}
}

func (y *patchYear) must(host, script string) {
	y.t.Helper()
	require.Zero(y.t, y.shell(y.t.Context(), host, script), "%s: %s", host, script)
}

func (y *patchYear) inject(ids *[]int, f lab.Fault) {
	id, err := y.labs[0].AddFault(f)
	require.NoError(y.t, err)
	*ids = append(*ids, id)
	y.counts["fault "+f.Kind]++
}

func (y *patchYear) clear(ids *[]int) {
	for _, id := range *ids {
		require.NoError(y.t, y.labs[0].ClearFault(id))
	}
	*ids = nil
}

func (y *patchYear) offer(p *patient, name, version string) {
	require.NoError(y.t, y.labs[0].AddUpdates([]string{p.system}, name+"="+version))
	p.offered[name] = version
}

func (y *patchYear) playMonth(kind string) {
	y.month++
	y.counts["month: "+kind]++
	_, _ = fmt.Fprintf(y.admin, "MONTH %d: %s, reboot %s, rollback within %s\n", y.month, kind, y.reboot, y.rollback)
	version := fmt.Sprintf("13.%d", 100+y.month) // base-files stays within Debian 13
	badUpdate := ""
	if strings.HasPrefix(kind, "bad update") {
		badUpdate = oneOf(y.random, "apt-broken", "service-loop", "service-broken")
	}
	for _, p := range y.patients {
		y.prepareGuest(p, version, badUpdate)
	}
	if y.chance(40) {
		y.inject(&y.monthly, lab.Fault{Kind: "cut-ssh", Target: oneOf(y.random, "pve1", "pve2"), After: time.Duration(5+y.random.IntN(120)) * time.Second})
	}
	var end runEnd
	switch {
	case kind == "window":
		end = y.runInWindow()
	case strings.HasSuffix(kind, "kill"):
		end = y.runAndKill()
	default:
		end = y.run(y.command()...)
	}
	y.react(end, version)
	y.awaitBackups()
	y.clear(&y.monthly)
}

// prepareGuest gives a guest its updates and its troubles for a month.
func (y *patchYear) prepareGuest(p *patient, version, badUpdate string) {
	if p.isOff {
		y.must(p.node, fmt.Sprint(p.tool(), " start ", p.id))
		p.isOff = false
		y.until(y.machineOf(p).Up)
	}
	p.troubles = nil
	y.write(p, &p.writes)
	for _, name := range yearlyPackages {
		if y.chance(45) || name == "libc6" && badUpdate != "" {
			y.offer(p, name, version)
		}
	}
	tied := lab.Fault{Target: p.system, Value: "shop", Package: "libc6=" + version}
	switch {
	case badUpdate == "apt-broken" && y.chance(30), badUpdate != "" && p.hasService && y.chance(30):
		if tied.Kind = badUpdate; badUpdate == "apt-broken" {
			tied.Value = "libc6"
		}
		p.badVersions = append(p.badVersions, version)
		y.inject(&y.ofBadUpdates, tied)
	case p.hasService && y.chance(20):
		tied.Kind = oneOf(y.random, "service-restart", "daemon-crash")
		y.inject(&y.monthly, tied)
	}
	if y.chance(map[bool]int{true: 50, false: 6}[p.held]) {
		p.held = !p.held
		y.must(p.system, map[bool]string{true: "apt-mark hold base-files", false: "apt-mark unhold base-files"}[p.held])
	}
	if y.chance(8) {
		y.must(p.system, "touch /run/reboot-required")
	}
	switch trouble := y.random.IntN(100); {
	case trouble < 6:
		p.troubles = []string{"dead_repository"}
		y.inject(&y.monthly, lab.Fault{Kind: "apt-away", Target: p.system})
	case trouble < 10:
		p.troubles = []string{"kept_back"}
		y.inject(&y.monthly, lab.Fault{Kind: "apt-removes", Target: p.system, Value: "cron"})
	case trouble < 20 && p.isVM && p.hasAgent:
		p.troubles = []string{"no_agent"}
		y.inject(&y.monthly, lab.Fault{Kind: "guest-agent-silent", Target: p.node, Value: fmt.Sprint(p.id)})
	case trouble >= 20 && trouble < 24 && p.hasAgent:
		y.must(p.node, fmt.Sprint(p.tool(), " stop ", p.id))
		p.isOff = true
	case trouble >= 24 && trouble < 30:
		y.inject(&y.monthly, lab.Fault{Kind: "slow", Target: p.node, Phase: "backup:run", Value: fmt.Sprint(1+y.random.IntN(6), "m")})
		y.must(p.node, fmt.Sprintf("systemd-run sh -c 'sleep %d; vzdump %d --storage local'", y.random.IntN(100), p.id))
	}
}

func (y *patchYear) awaitBackups() {
	y.until(func() bool {
		isRunning := func(node string) bool { return y.shell(y.t.Context(), node, "pgrep -f 'vzdump [0-9]'") == 0 }
		if isRunning("pve1") || isRunning("pve2") {
			y.pass(20 * time.Second)
			return false
		}
		return true
	})
}

func (y *patchYear) command(flags ...string) []string {
	return patchCommand(append(flags, "--arg=reboot="+y.reboot, "--arg=rollback_within="+y.rollback)...)
}

// run runs a command to its end, and judges it.
func (y *patchYear) run(command ...string) runEnd {
	before := y.examine()
	code, out := y.admin.run(command...)
	end := readRunEnd(y.t, out)
	require.Equal(y.t, end.Status == "ok" || end.Status == "changed", code == 0, "exit %d", code)
	y.judge(before, end)
	return end
}

// runInWindow lets a schedule patch within a few minutes.
func (y *patchYear) runInWindow() runEnd {
	before, site, name := y.examine(), y.site, fmt.Sprint("month", y.month)
	due := time.Now().Add(2 * time.Minute)
	y.schedule(name, "guest_upgrade", fmt.Sprintf("%d * * * *", due.Minute()), fmt.Sprintf(`window = "%dm"`, 1+y.random.IntN(4)),
		fmt.Sprintf(`arguments = { tags = ["patch"], reboot = %q, rollback_within = %q }`, y.reboot, y.rollback))
	server := y.server("ann")
	y.until(func() bool { return len(y.entry(name).History) > 0 })
	y.pass(time.Minute)
	server.timer, y.site = false, site
	journal, err := os.ReadFile(filepath.Join(server.state, "runs", y.entry(name).History[0].Run, "journal.jsonl"))
	require.NoError(y.t, err)
	end := readRunEnd(y.t, string(journal))
	end.hasWindow = true
	y.judge(before, end)
	return end
}

// runAndKill kills a run at a drawn time. The admin resumes it, or does not notice.
func (y *patchYear) runAndKill() runEnd {
	before := y.examine()
	var out strings.Builder
	done := make(chan struct{})
	y.admin.Processes.Go(func() {
		defer close(done)
		_, text := y.admin.run(y.command()...)
		out.WriteString(text)
	})
	select {
	case <-done:
		end := readRunEnd(y.t, out.String())
		y.judge(before, end)
		return end
	case <-time.After(time.Duration(15_000+y.random.IntN(200_000)) * time.Millisecond):
	}
	y.admin = y.admin.kill()
	y.counts["kills"]++
	y.pass(4 * time.Minute)
	y.judgeWrites(before)
	if y.chance(40) {
		return runEnd{}
	}
	return y.run("resume", "--auto-approve", "--json")
}

// react does what an admin may do about a failed guest: nothing, a resume with a corrected package, an acceptance, or a repair.
func (y *patchYear) react(end runEnd, version string) {
	row, hasFailed := lists.Find(end.rows, func(r module.PatchedGuest) bool { return r.Result == module.PatchFailed })
	if !hasFailed {
		return
	}
	reaction := oneOf(y.random, "nothing", "resume", "accept", "repair")
	if row.Problem != "" { // It has failed before.
		reaction = "repair"
	}
	y.counts["reaction: "+reaction]++
	switch reaction {
	case "resume":
		for _, p := range y.patients {
			if slices.Contains(p.badVersions, p.offered["libc6"]) {
				y.offer(p, "libc6", version+"+fixed")
			}
		}
		if !end.hasWindow {
			y.run("resume", end.run, "--auto-approve", "--json")
		}
	case "accept":
		y.run(y.command("--accept", "patching:"+y.patientOf(row).key()+":unfinished")...)
	case "repair":
		y.repair()
		y.run(y.command()...)
	}
}

// repair ends all troubles of the guests by hand, and leaves pxrun's files and snapshots alone.
func (y *patchYear) repair() {
	y.awaitBackups()
	y.clear(&y.monthly)
	y.clear(&y.ofBadUpdates)
	for _, p := range y.patients {
		if p.troubles, p.badVersions = nil, nil; p.isOff {
			y.must(p.node, fmt.Sprint(p.tool(), " start ", p.id))
			p.isOff = false
			y.until(y.machineOf(p).Up)
		}
		y.must(p.system, "dpkg --configure -a")
	}
}

// closeYear checks that one run leaves nothing behind, once the guests have no troubles.
func (y *patchYear) closeYear() {
	y.repair()
	for _, row := range y.run(y.command()...).rows {
		p := y.patientOf(row)
		require.True(y.t, isCurrent(row) || !p.hasAgent || !p.hasSnapshots, "%s", row)
		require.False(y.t, y.isUnverified(p), "%s", row)
		require.NotZero(y.t, y.shell(y.t.Context(), p.system, "ls /var/cache/apt/archives/*.deb"), "%s keeps archives", row.Guest)
	}
}
