package night_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/pxrun/pxrun/lab/machine"
	"github.com/stretchr/testify/require"
)

var (
	seedFlag = flag.Uint64("seed", 1, "the seed of the order of the cuts, and of what happens meanwhile; or that of the first year")
	cutsFlag = flag.Int("cuts", 0, "how many cuts of each runbook are tried; 0 is all")
	forFlag  = flag.Duration("for", 0, "begin no further cut or year after this time")
)

const (
	cutSoak = 6 * time.Minute
	// answerAfter is how long the person takes to read a question: a controller that died just then is replaced meanwhile,
	// and one that died later gets the answer.
	answerAfter = 80 * time.Second
)

// cutRunbooks are the runbooks that are cut, with their clusters and arguments.
var cutRunbooks = []struct{ name, release, updates, arguments string }{
	{"rolling_upgrade", "9.1.8", "release", `{ pause = "after_first", soak = "6m" }`},
	{"major_upgrade", "8.4.21", "", `{ soak = "6m", decided = { console = "yes", backups = "yes" } }`},
	{"maintenance", "9.1.8", "release", `{ node = "pve2" }`},
}

// cut is how the first controller of a night ends, and what happens before the second goes on.
type cut struct {
	// after counts the events of the run; 0 is never.
	after                  int
	orderly, edit, publish bool
}

func (c cut) String() string {
	name := fmt.Sprint(c.after, map[bool]string{false: "-kill", true: "-shutdown"}[c.orderly])
	return name + map[bool]string{true: "-edit"}[c.edit] + map[bool]string{true: "-publish"}[c.publish]
}

// result is what a night has done, as the nodes and the people saw it.
type result struct {
	// Course has the turns of the nodes, the answers, and the soaks between turns.
	Course   []string
	Versions map[string]string
	Messages []string
}

// TestScenarioCutAnywhereSameResult stops the controller of a scheduled run after an event, and lets another one go on. One cut again:
//
//	go test ./test/night -run 'TestScenarioCutAnywhereSameResult/major_upgrade/^120-kill' -seed N
func TestScenarioCutAnywhereSameResult(t *testing.T) {
	t.Parallel()
	began := time.Now()
	for i, rb := range cutRunbooks {
		t.Run(rb.name, func(t *testing.T) {
			t.Parallel()
			var want result
			var events []string
			simulate(t, sunday, func(_ *testing.T, n *night) { want, events = n.playCut(i, cut{}) })
			require.Contains(t, want.Course, "yes")
			for _, c := range drawCuts(events) {
				t.Run(c.String(), func(t *testing.T) {
					if *forFlag > 0 && time.Since(began) > *forFlag {
						t.SkipNow()
					}
					simulate(t, sunday, func(t *testing.T, n *night) {
						got, _ := n.playCut(i, c)
						require.Equal(t, want, got, "cut after %s, seed %d", events[c.after-1], *seedFlag)
					})
				})
			}
		})
	}
}

// drawCuts gives both kinds of cut after each event, in a random order. The site and the repository change only once the run has
// terms: before that, its successor is a new run.
func drawCuts(events []string) (cuts []cut) {
	r := rand.New(rand.NewPCG(*seedFlag, uint64(len(events))))
	pinned := max(slices.Index(events, "package_set"), 0)
	pinned += slices.Index(events[pinned:], "change_done")
	for after := 1; after <= len(events); after++ {
		for _, orderly := range []bool{false, true} {
			cuts = append(cuts, cut{after, orderly, after > pinned && r.IntN(2) == 0, after > pinned && r.IntN(2) == 0})
		}
	}
	r.Shuffle(len(cuts), func(i, j int) { cuts[i], cuts[j] = cuts[j], cuts[i] })
	switch {
	case *cutsFlag > 0:
		return cuts[:min(*cutsFlag, len(cuts))]
	case testing.Short(): // one at the question, and one anywhere
		return []cut{{after: slices.Index(events, "paused") + 1, edit: true, publish: true}, cuts[0]}
	}
	return cuts
}

// playCut plays a night. It also returns the types of the first controller's events.
func (n *night) playCut(runbook int, c cut) (result, []string) {
	rb := cutRunbooks[runbook]
	n.release = rb.release
	n.threeNodes(strings.Fields(rb.updates)...)
	n.site += "notify \"log\" {\n url = secret.pager\n on = [\"started\", \"done\", \"attention\"]\n}\n"
	n.nightly(rb.name, `window = "4h"`, "arguments = "+rb.arguments)
	ann, bob, dee := n.server("ann"), n.server("bob"), n.laptop("dee")
	bob.timer = false

	var seen cutter
	ann.flags, ann.onLine = []string{"--json"}, seen.after(c, ann)
	w := &witness{n: n, person: dee, out: map[string]bool{}}
	for end := time.Now().Add(2 * time.Hour); len(n.entry("nightly").History) == 0; w.look() {
		require.True(n.t, time.Now().Before(end), "the run does not end: %v", w.course)
		n.step()
		cutAt := seen.at()
		if !cutAt.IsZero() && !bob.timer {
			ann.timer, bob.timer = false, true
			n.meanwhile(c, bob, rb.arguments)
		}
		if !cutAt.IsZero() && time.Since(cutAt) == 30*time.Second { // the machine is off
			ann.stop()
		}
	}
	n.pass(2 * time.Minute) // for the messages that a dead controller owed
	require.True(n.t, n.entry("nightly").History[0].Succeeded(), n.entry("nightly").History[0])
	return result{w.course, n.versions(), n.subjects("pager")}, seen.events
}

// cutter counts the events of a controller's runs.
type cutter struct {
	mu     sync.Mutex
	events []string
	cutAt  time.Time
}

// after gives an onLine that ends the controller at the event of a cut.
func (k *cutter) after(c cut, victim *controller) func(string) {
	return func(line string) {
		var e struct {
			Seq  int
			Type string
		}
		var wrapped struct{ Object json.RawMessage } // of a command on several clusters
		if json.Unmarshal([]byte(line), &wrapped) == nil && wrapped.Object != nil {
			line = string(wrapped.Object)
		}
		if json.Unmarshal([]byte(line), &e) != nil || e.Seq == 0 || e.Type == "command_ran" || e.Type == "output" {
			return
		}
		k.mu.Lock()
		defer k.mu.Unlock()
		if k.events = append(k.events, e.Type); len(k.events) != c.after {
			return
		}
		if k.cutAt = time.Now(); c.orderly {
			victim.Signal(syscall.SIGTERM)
		} else {
			victim.stop()
		}
	}
}

// at is the time of the cut; zero before it.
func (k *cutter) at() time.Time {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.cutAt
}

// meanwhile changes what must not matter to a run that is under way.
func (n *night) meanwhile(c cut, next *controller, arguments string) {
	if c.edit {
		edited := strings.NewReplacer(`"after_first"`, `"never"`, `"6m"`, `"0s"`, `"pve2"`, `"pve3"`).Replace(arguments)
		site := "# edited\n" + strings.NewReplacer(arguments, edited, "sleep 50", "sleep 5").Replace(n.site)
		require.NoError(n.t, os.WriteFile(next.site, []byte(site), 0o600))
	}
	if c.publish {
		require.NoError(n.t, n.labs[0].AddUpdates(nil, "libc", "corosync"))
		for _, host := range n.hosts {
			if m := n.labs[0].Machine(host); m.Up() {
				next.Processes.Go(func() { m.Shell(n.t.Context(), "apt-get update", machine.Proc{}) })
			}
		}
	}
}

// witness watches the nodes, and answers the questions that reach the pager.
type witness struct {
	n      *night
	person *controller
	course []string
	out    map[string]bool
	// back is when the last node returned, and asked when the open question arrived.
	back, asked time.Time
	answered    int
}

func (w *witness) look() {
	for _, host := range w.n.hosts {
		switch out := w.n.drained(host); {
		case out == w.out[host]:
		case out:
			if w.out[host] = true; !w.back.IsZero() {
				w.course = append(w.course, fmt.Sprint(int(time.Since(w.back)/cutSoak), " soak"))
			}
			w.course = append(w.course, "out")
		default:
			w.out[host], w.back, w.course = false, time.Now(), append(w.course, "back")
		}
	}
	questions := slices.DeleteFunc(w.n.subjects("pager"), func(subject string) bool { return !strings.Contains(subject, " is waiting: ") })
	switch waited := time.Since(w.asked); {
	case len(questions) == w.answered:
	case w.asked.IsZero():
		w.asked = time.Now()
	case waited >= answerAfter && time.Now().Second()%10 == 0:
		if code, _ := w.person.run("approve"); code == 0 {
			if !w.back.IsZero() {
				w.back = w.back.Add(waited)
			}
			w.course, w.answered, w.asked = append(w.course, "yes"), w.answered+1, time.Time{}
		}
	}
}

// versions are the installed packages, by host and name.
func (n *night) versions() map[string]string {
	all := map[string]string{}
	for _, host := range n.hosts {
		for _, p := range n.labOf(host).Machine(host).InstalledPackages() {
			all[host+" "+p.Name] = p.Version
		}
	}
	return all
}

// subjects are those of the messages that a notify block has got, sorted.
func (n *night) subjects(block string) (all []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, message := range n.inbox[block] {
		subject, _, _ := strings.Cut(message, "\n")
		all = append(all, subject)
	}
	return slices.Sorted(slices.Values(all))
}
