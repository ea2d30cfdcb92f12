package night_test

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve/patch"
	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

var stepsFlag = flag.Int("steps", 0, "how many drawn calls of other programs are broken in each kind of patching")

// remoteStep is a call of a program during a patch run.
type remoteStep struct {
	host, name string
	// nth counts the calls with this name, from 1.
	nth int
	// phase counts the changes that the run has begun before this call.
	phase int
}

func (s remoteStep) String() string { return fmt.Sprintf("%s %s #%d", s.host, s.name, s.nth) }

// stepName is the program with its verbs, or the step of a script of package patch.
func stepName(argv []string) string {
	words := []string{path.Base(argv[0])}
	if i := slices.IndexFunc(argv, func(word string) bool { return strings.Contains(word, "unit=pxrun-upgrade\n") }); i > 0 && i+2 < len(argv) {
		return words[0] + " step " + argv[i+2]
	}
	hasVerbs := slices.Contains([]string{"apt-get", "apt-cache", "apt-mark", "systemctl", "pct", "qm", "pvesh"}, words[0])
	for _, word := range argv[1:] {
		isVerb := word != "" && strings.Trim(word, "abcdefghijklmnopqrstuvwxyz-") == "" && word[0] != '-'
		if hasVerbs && (isVerb && len(words) < 3 || word == "-s" || word == "--download-only") {
			words = append(words, word)
		}
	}
	return strings.Join(words, " ")
}

var (
	beginsPhase = regexp.MustCompile(`^(sh step (refresh|download|start|begin|finish)|systemd-run)$`)
	// isSentByPxrun leaves out the programs that these commands start in turn, except for systemd's.
	isSentByPxrun = regexp.MustCompile(`^(pve1 (pct|qm) |one sh step |\S+ systemd-run|\S+ systemctl (show #|reboot))`)
)

// firstInEachPhase omits the calls that only repeat another, such as the polls of a wait.
func firstInEachPhase(steps []remoteStep) (first []remoteStep) {
	for _, s := range steps {
		if !slices.ContainsFunc(first, func(o remoteStep) bool { return o.host == s.host && o.name == s.name && o.phase == s.phase }) {
			first = append(first, s)
		}
	}
	return first
}

// stepBreaker records the steps of a run. From the step broken on, each call with its name fails or hangs.
type stepBreaker struct {
	broken remoteStep
	hangs  bool

	mu    sync.Mutex
	calls map[remoteStep]int
	seen  []remoteStep
	phase int
}

func (b *stepBreaker) watch(m *machine.Machine) {
	m.BeforeExec(func(ctx context.Context, p *machine.Proc) (int, bool) {
		if !b.isBroken(remoteStep{host: m.Name(), name: stepName(p.Argv)}) {
			return 0, false
		}
		if b.hangs {
			<-ctx.Done()
		}
		return p.Fail(1, "Input/output error"), true
	})
}

func (b *stepBreaker) isBroken(s remoteStep) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.calls[s]++
	s.nth, s.phase = b.calls[s], b.phase
	b.seen = append(b.seen, s)
	if beginsPhase.MatchString(s.name) {
		b.phase++
	}
	return b.covers(s)
}

func (b *stepBreaker) covers(s remoteStep) bool {
	return s.host == b.broken.host && s.name == b.broken.name && s.nth >= b.broken.nth
}

// patchedKind is a kind of machine that gets an update and a reboot.
type patchedKind struct {
	name, row, system string
	command           []string
}

var patchedKinds = []patchedKind{
	{"container", "ct 200", "in200", []string{"guest_upgrade", "--arg=guests=[200]"}},
	{"vm", "vm 201", "in201", []string{"guest_upgrade", "--arg=guests=[201]"}},
	{"host", "one", "one", []string{"host_upgrade", "--limit=one"}},
}

// statedLimit is how long a run may take with a broken step, by the limits in the guide to patching.
func (b *stepBreaker) statedLimit() time.Duration {
	const shortWaits = 15 * time.Minute
	mayBeAnywhere := !isSentByPxrun.MatchString(b.broken.String())
	has := func(words string) bool { return regexp.MustCompile(words).MatchString(b.broken.String()) }
	switch {
	case mayBeAnywhere && b.hangs:
		return 4*time.Hour + 2*shortWaits // an installation
	case mayBeAnywhere:
		return time.Hour + shortWaits // a guest that is silent during its installation
	case !b.hangs:
		return shortWaits
	case has(`step download|snapshot`):
		return 2*time.Hour + shortWaits
	case has(`(pct|qm) (status|shutdown|start)`):
		return 70*time.Minute + shortWaits
	case has(`step refresh|^one .*(reboot|inspect)`):
		return 30*time.Minute + shortWaits
	}
	return shortWaits
}

// playBrokenStep patches a machine, and compares its row with what has happened in the machine.
func (n *night) playBrokenStep(kind patchedKind, b *stepBreaker) {
	t, hosts := n.t, []string{kind.system}
	if kind.name == "host" {
		n.otherHostsToPatch()
	} else {
		n.guestsToPatch()
		hosts = append(hosts, "pve1")
	}
	n.asksForReboot(kind.system)
	boot := n.bootOf(kind.system)
	b.calls = map[remoteStep]int{}
	for _, host := range hosts {
		b.watch(n.labs[0].Machine(host))
	}
	ann := n.laptop("ann")
	ann.isPatient = true
	limit := time.AfterFunc(b.statedLimit(), func() { t.Errorf("the run has not ended after %s", b.statedLimit()); ann.stop() })
	code, out := ann.run(slices.Concat([]string{"apply"}, kind.command, []string{"--arg=reboot=needed", "--arg=check=test -d /root", "--auto-approve", "--json"})...)
	limit.Stop()
	var row module.PatchedGuest
	for _, r := range patchRows(out) {
		if strings.HasPrefix(r.Guest, kind.row) {
			row = r
		}
	}
	isChanged, hasBaseline := n.hasNewLibc(kind.system), n.file(kind.system, patch.BaselineFile) != ""
	require.NotContains(t, row.Detail, "export APT_", "the row must name the cause, and not the script")
	require.Equal(t, code == 0, row.Result == module.PatchUpdated, out)
	switch row.Result {
	case module.PatchUpdated:
		require.True(t, isChanged && (row.NeedsReboot || n.bootOf(kind.system) != boot), out)
		require.NotEmpty(t, row.Packages, out)
	case module.PatchNotPatched:
		require.NotEmpty(t, row.Problem, out)
		require.Equal(t, isChanged, len(row.Packages) > 0, out)
	case module.PatchFailed:
		isStart := func(s remoteStep) bool { return strings.HasSuffix(s.name, "step start") }
		startIsUnanswered := isStart(b.broken) || b.hangs && slices.ContainsFunc(b.seen, isStart)
		require.True(t, isChanged || hasBaseline || startIsUnanswered && n.hasSnapshot(), "a machine in which nothing has begun must not stop the others\n%s", out)
	case "", module.PatchNotAttempted: // The run has ended before it came to the machine.
		require.False(t, isChanged || hasBaseline, out)
	default:
		t.Errorf("the machine is running and has updates, but its row is %q\n%s", row.Result, out)
	}
}

func TestAGuestThatCannotBeVerifiedIsNotRebooted(t *testing.T) {
	at(t, sunday, func(t *testing.T, n *night) {
		n.playBrokenStep(patchedKinds[0], &stepBreaker{broken: remoteStep{host: "in200", name: "dpkg-query"}})
		require.Equal(t, 1, n.bootsOf(200))
	})
}

// TestScenarioEveryWaitOfPatchingEnds breaks each step of a healthy run in turn, for good. -steps adds drawn calls of other programs.
func TestScenarioEveryWaitOfPatchingEnds(t *testing.T) {
	t.Parallel()
	for _, kind := range patchedKinds {
		var healthy stepBreaker
		simulate(t, sunday, func(_ *testing.T, n *night) { n.playBrokenStep(kind, &healthy) })
		steps := firstInEachPhase(healthy.seen)
		isSent := func(s remoteStep) bool { return isSentByPxrun.MatchString(s.String()) }
		sent, others := lists.Filter(steps, isSent), slices.DeleteFunc(slices.Clone(steps), isSent)
		require.Greater(t, len(sent), 10)
		rand.New(rand.NewPCG(*seedFlag, 0)).Shuffle(len(others), func(i, j int) { others[i], others[j] = others[j], others[i] })
		for _, step := range append(sent, others[:min(len(others), *stepsFlag)]...) {
			for how, hangs := range map[string]bool{"fails": false, "hangs": true} {
				t.Run(fmt.Sprintf("%s/%s %s", kind.name, step, how), func(t *testing.T) {
					b := &stepBreaker{broken: step, hangs: hangs}
					at(t, sunday, func(_ *testing.T, n *night) { n.playBrokenStep(kind, b) })
					require.True(t, slices.ContainsFunc(b.seen, b.covers) || !isSent(step), "the run has not reached the step")
				})
			}
		}
	}
}
