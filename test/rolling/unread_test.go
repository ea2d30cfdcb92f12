package rolling_test

import (
	"context"
	"flag"
	"io"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/ceph"
	"github.com/pxrun/pxrun/internal/pve/forms"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/pkgarchive"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

var everyProgram = flag.Bool("every-program", false, "TestScenarioUnreadPrograms changes the output of all programs")

const (
	unknownLine = "~ a new format ~\n"
	warningLine = "WARNING: this option is deprecated\n"
)

// formless are the reads that have no form, by the reason.
var formless = map[string]string{
	"pxrun wrote the file, and its parser handles damage": "h_stop h_service rejected rejected_shared baseline sent policy_owners",
	"the text is only compared or searched, and any line is valid": `keys hostkeys h_watchdog h_osds u_keys rejected_pins stock
		fingerprint sshd_limits secure_boot f_scripts configured`,
	"only the exit status or a match counts": "keyring firewall f_wait",
}

// embedded has unknown output for the reads whose scripts wrap the output of programs.
var embedded = map[string]string{
	"h_bonds": "@ bond0\n", "h_sshd": "@ user=root\n", "ha_lrm": "#/etc/pve/nodes/pve1/\n", "ceph": "#status 0\n",
	"boot_choice": "file @loader the EFI system partition A\n|", "boot_cards": "unread udevadm ", "boot_network": "unread ifquery ",
	"boot_loader": "firmware ", "esps": "/dev/sda2: many clusters ", "boot_staged": "unit ", "uris": "a.deb ",
}

// recordedResult is a connection that answers its first command with a result, and later commands with no reads.
type recordedResult struct {
	transport.Conn
	next transport.Result
}

func (r *recordedResult) Run(context.Context, transport.Command) (transport.Result, error) {
	result := r.next
	r.next = frame.Join(nil)
	return result, nil
}

// endOfCommand is the line with which a shared shell reports a command's exit status.
var endOfCommand = regexp.MustCompile("\x01pxrun-[0-9a-f]{32} ([0-9]+)\n")

// resultLog has the results of the commands of all shared shells on a host.
type resultLog struct {
	mu      sync.Mutex
	results []transport.Result
}

// shellOutput splits the output of one shared shell into results.
type shellOutput struct {
	log     *resultLog
	pending []byte
}

func (s *shellOutput) Write(text []byte) (int, error) {
	end := endOfCommand.FindSubmatch(text)
	if end == nil {
		s.pending = append(s.pending, text...)
		return len(text), nil
	}
	exit, err := strconv.Atoi(string(end[1]))
	s.log.mu.Lock()
	defer s.log.mu.Unlock()
	s.log.results = append(s.log.results, transport.Result{Stdout: s.pending, Exit: exit})
	s.pending = nil
	return len(text), err
}

// recordScripts returns a function that lists the answers of all read scripts on a host.
func (w *world) recordScripts(host string) func() []frame.Answers {
	var log resultLog
	w.lab.Machine(host).BeforeExec(func(ctx context.Context, p *machine.Proc) (int, bool) {
		if !slices.Equal(p.Argv, []string{"/bin/sh"}) {
			return 0, false
		}
		shell := *p
		shell.Argv = []string{"sh"}
		shell.Stdout = io.MultiWriter(&shellOutput{log: &log}, p.Stdout)
		return p.Machine.Exec(ctx, shell), true
	})
	return func() (scripts []frame.Answers) {
		log.mu.Lock()
		defer log.mu.Unlock()
		for _, result := range log.results {
			unpacking := frame.Packing(host, &recordedResult{next: result})
			answers, err := frame.Ask(w.t.Context(), unpacking, frame.Command(0))
			if err == nil { // other commands are not scripts of reads
				scripts = append(scripts, answers)
			}
		}
		return scripts
	}
}

func withEveryStorage(s *shape) { s.ceph, s.zfs, s.twins = true, true, true }

func TestScenarioEveryReadHasAForm(t *testing.T) {
	exempt := strings.Fields(strings.Join(slices.Collect(maps.Values(formless)), " "))
	onSmallSite(t, three(withEveryStorage), func(w *world, c *controller) {
		w.must("pve1", useBootTool+" && apt-get update")
		recorded := w.recordScripts("pve1")
		code, out := c.run("status", "-i", w.path("site.hcl"))
		require.Zero(w.t, code, out)
		code, out = c.upgrade()
		require.Zero(w.t, code, out)
		missing, checked := map[string]bool{}, map[string]bool{}
		probes := probesWithFamilies()
		for _, answers := range recorded() {
			for name, answer := range answers.All() {
				probe := closestProbe(probes, name, answers)
				unread := func(a frame.Answer) forms.List {
					judged, err := frame.Split(frame.Join(map[string]frame.Answer{name: a}), probe)
					require.NoError(w.t, err)
					return judged.NotUnderstood()
				}
				require.Empty(w.t, unread(answer), name)
				if found := unread(frame.Answer{Text: []byte(embedded[name] + unknownLine)}); len(found) > 0 {
					checked[name] = true
					require.Contains(w.t, found[0].Line, strings.TrimSpace(unknownLine), name)
					require.Empty(w.t, unread(frame.Answer{}), name)
					if answer.RC == 0 {
						require.Empty(w.t, unread(frame.Answer{Text: []byte(warningLine + string(answer.Text) + "\n" + warningLine)}), name)
					}
				} else if !slices.Contains(exempt, name) {
					missing[name] = true
				}
			}
		}
		require.Empty(w.t, missing, "describe these reads in internal/pve/forms")
		require.Greater(w.t, len(checked), 140)
	})
}

// probesWithFamilies declare the reads whose names are not unique. The gates' own probe cannot be imported here.
func probesWithFamilies() []transport.Command {
	return []transport.Command{
		pve.ProbeNode(pve.Options{}), packages.Probe(), pkgarchive.FullProbe(), guest.Probe(), guest.NodeProbe(), ceph.ProbeCluster(),
		frame.Command(0, frame.InFamily(forms.Gates, frame.Read{Name: "version"}, frame.Read{Name: "ceph_conf"})...),
	}
}

// closestProbe finds the declaration of a recorded read, since a host's output has only names. Of the probes that have the
// read, it returns the one that shares the most reads with the script.
func closestProbe(probes []transport.Command, name string, script frame.Answers) (closest transport.Command) {
	most := 0
	for _, probe := range probes {
		shared := lists.Filter(slices.Collect(maps.Keys(frame.Commands(probe))), script.Has)
		if len(shared) > most && slices.Contains(shared, name) {
			closest, most = probe, len(shared)
		}
	}
	return closest
}

// onProgram lets change run before each of the named programs on pve1. If change returns true, the program succeeds without running.
func (w *world) onProgram(names []string, change func(*machine.Proc) bool) {
	w.lab.Machine("pve1").BeforeExec(func(_ context.Context, p *machine.Proc) (int, bool) {
		return 0, slices.Contains(names, p.Name()) && change(p)
	})
}

func printUnknown(p *machine.Proc) bool {
	p.Printf(unknownLine)
	return true
}

var (
	acceptablePrograms = strings.Fields("zpool corosync-cfgtool chronyc journalctl grub-fstest udevadm ifquery efibootmgr fsck.fat")
	essentialPrograms  = strings.Fields("corosync-quorumtool apt-get apt-cache apt-mark dpkg-query df ceph ip systemctl")
	problemName        = regexp.MustCompile(`"problem":"([^"]+)"`)
)

// problems are the names in the output of status and of a plan.
func (c *controller) problems() (planCode int, names []string) {
	_, status := c.run("status", "-i", c.w.path("site.hcl"), "--json", "--no-readiness")
	planCode, plan := c.runbook("plan", "--json")
	for _, m := range problemName.FindAllStringSubmatch(status+plan, -1) {
		names = append(names, m[1])
	}
	return planCode, slices.Compact(slices.Sorted(slices.Values(names)))
}

func TestScenarioUnreadPrograms(t *testing.T) {
	programs := essentialPrograms[:2]
	if *everyProgram {
		programs = essentialPrograms
	}
	for _, program := range programs {
		t.Run(program, func(t *testing.T) {
			onSmallSite(t, three(withEveryStorage), func(w *world, c *controller) {
				w.must("pve1", "apt-get update")
				_, usual := c.problems()
				w.onProgram([]string{program}, printUnknown)
				name := "read:pve1:" + program
				_, names := w.controller().problems()
				assert.Contains(w.t, names, name+"+essential")
				// The simulation of the drain says that it lacks facts, and quotes the same line.
				assert.Subset(w.t, append(usual, "drain:pve1:unknown", name, name+"+essential"), names)
				code, out := w.controller().upgrade("--accept", name)
				require.Equal(w.t, refused, code, out)
			})
		})
	}
}

func TestScenarioUnreadOutputIsAcceptedByName(t *testing.T) {
	onSmallSite(t, three(withEveryStorage), func(w *world, c *controller) {
		w.must("pve1", useBootTool+" && apt-get update")
		_, want := c.problems()
		w.onProgram(slices.Concat(acceptablePrograms, essentialPrograms), func(p *machine.Proc) bool {
			_, err := io.WriteString(p.Stderr, warningLine)
			return err != nil
		})
		code, names := w.controller().problems()
		assert.Zero(w.t, code)
		assert.Equal(w.t, want, names, "a warning is harmless")

		w.onProgram(acceptablePrograms, printUnknown)
		var flags []string
		for _, program := range acceptablePrograms {
			want = append(want, "read:pve1:"+program)
			flags = append(flags, "--accept", "read:pve1:"+program)
		}
		code, names = w.controller().problems()
		assert.Equal(w.t, refused, code)
		assert.ElementsMatch(w.t, want, names)
		w.onProgram([]string{"pvesm"}, printUnknown) // only a run starts it
		code, out := w.controller().upgrade(append(flags, "--accept", "read:pve1:pvesm")...)
		require.Zero(w.t, code, out)
	})
}

func TestScenarioRemarksOnStandardErrorStopNoUpgrade(t *testing.T) {
	onSmallSite(t, three(), func(w *world, c *controller) {
		w.must("pve1", "apt-get update")
		others := strings.Fields("uname hostname date dpkg ps perl corosync-cmapctl")
		w.onProgram(slices.Concat(acceptablePrograms, essentialPrograms, others), func(p *machine.Proc) bool {
			remark := "using the legacy configuration\n"
			if p.Name() == "journalctl" { // a search without a match fails, so only the words tell a warning from an error
				remark = warningLine
			}
			_, err := io.WriteString(p.Stderr, remark)
			return err != nil
		})
		code, out := c.upgrade()
		require.Zero(w.t, code, out)
	})
}
