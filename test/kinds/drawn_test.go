package kinds_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/hcl/v2/hclwrite"
	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/testkit"
	"github.com/pxrun/pxrun/internal/testkit/labkit"
	"github.com/pxrun/pxrun/test/internal/judged"
	"github.com/stretchr/testify/require"
)

var (
	firstSeed   = flag.Uint64("seed", 1, "the seed of the first drawn site")
	drawCount   = flag.Int("draws", 5, "how many sites are drawn")
	drawFor     = flag.Duration("for", 0, "draw sites for this long, instead of counting them")
	shrinkTries = flag.Int("shrink", 80, "how many smaller sites are tried after a failure")
)

// round is a site as somebody applies it, after a foreign edit or an edit of the files.
type round struct {
	tasks   []drawnTask
	foreign string
	deletes bool    // the foreign edit leaves something to do if it succeeds
	cut     float64 // which part of the run's work is done when it is cut
}

func (r round) site() (text string) {
	for _, t := range r.tasks {
		text += t.String()
	}
	return text
}

func (r round) String() string {
	if r.foreign != "" {
		return fmt.Sprintf("-- on pve1; cut at %.2f --\n%s\n", r.cut, r.foreign)
	}
	return fmt.Sprintf("-- site; cut at %.2f --\n%s", r.cut, hclwrite.Format([]byte(r.site())))
}

// round draws what happens to a site next.
func (d *drawer) round(site []drawnTask) round {
	r := round{tasks: site, cut: d.Float64()}
	if len(site) > 0 && d.oneIn(3) {
		t := site[d.IntN(len(site))]
		h := d.hints[t.module]
		command := d.pick(slices.Concat(h["delete:"], h["foreign:"]))
		r.foreign, r.deletes = t.filled(command, "1"), slices.Contains(h["delete:"], command) && !t.gone
	}
	if r.foreign == "" {
		r.tasks = d.edited(site, max(1, 4-len(site)/2))
	}
	return r
}

// broken is a property that does not hold.
type broken struct{ property, seen string }

func (b *broken) Error() string { return b.property + "\n" + b.seen }

var errRefused = errors.New("the plan does not pass")

// procedure matches the plan of tasks that set a value and later set another. That is allowed, and has no state of rest.
var procedure = regexp.MustCompile(` overrides .* of task `)

// hoped matches a plan that lacks something which only a command could bring or free, or an account that a service could
// bring. The drawn commands and services do none of that.
var hoped = regexp.MustCompile(`an earlier task (that cannot be planned yet may create|may create .*: run |may create the (user|group) \S+: |may free the \w+ ID)`)

// drawnSite is a lab whose every command comes from a machine that knows nothing of the others.
type drawnSite struct {
	*site
	backend      backend
	nodes        []string
	initial      map[string]string // see outcome
	mu           sync.Mutex
	conns        []net.Conn
	packets, end int // the machine dies when it has sent end packets
	interrupts   chan<- os.Signal
}

func newDrawnSite(t *testing.T, b backend) *drawnSite {
	wanted := []string{"shared storage", "ZFS", "spare NIC", "containers"}
	if b.need != "" && !slices.Contains(wanted, b.need) {
		wanted = append(wanted, b.need)
	}
	s := &drawnSite{site: newSiteFor(t, wanted), backend: b}
	s.nodes = strings.Fields(s.shell("ls /etc/pve/nodes"))
	if b.setup != "" {
		s.shell(b.setup)
	}
	s.inventory += "secret \"one\" { env = \"ONE\" }\nsecret \"two\" { env = \"TWO\" }\n"
	s.env = []string{"ONE=first-s3cret", "TWO=second-s3cret"}
	s.write("app.tmpl", "word = ${word}\n")
	s.shell("pvesm add dir files --path /srv/files --content snippets --nodes pve1")
	s.initial = s.outcome()
	return s
}

// mortal is a connection of a machine that may die.
type mortal struct {
	net.Conn
	of *drawnSite
}

func (c mortal) Write(p []byte) (int, error) {
	s := c.of
	s.mu.Lock()
	if s.packets++; s.packets == s.end {
		for _, conn := range s.conns {
			_ = conn.Close() // it may be closed already
		}
		for range cap(s.interrupts) - len(s.interrupts) {
			s.interrupts <- os.Interrupt
		}
	}
	s.mu.Unlock()
	return c.Conn.Write(p)
}

// pxrun runs a command line. With an end, the nodes see kill -9 at that packet.
func (s *drawnSite) pxrun(end int, args ...string) (int, string) {
	require.NoError(s.t, os.RemoveAll(s.state()))
	s.conns, s.packets, s.end = nil, 0, end
	var out testkit.Transcript
	streams := s.streams(&out)
	streams.Signals = func(to chan<- os.Signal) func() { s.interrupts = to; return func() {} }
	streams.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if end > 0 && s.packets >= end {
			return nil, syscall.ENETUNREACH
		}
		conn, err := s.dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		s.conns = append(s.conns, conn)
		return mortal{conn, s}, nil
	}
	defer labkit.Limit(s.t)()
	code := judged.Main(s.t, args, streams, s.lab)
	s.noSecretIn("the output of "+args[0], out.String())
	return code, out.String()
}

// holds runs a command line that must end with a code.
func (s *drawnSite) holds(property string, want int, args ...string) error {
	if code, out := s.pxrun(0, args...); code != want {
		return &broken{property, fmt.Sprintf("pxrun %s: exit %d\n%s", args[0], code, out)}
	}
	return nil
}

func (s *drawnSite) applying() []string {
	return []string{"apply", "site", "--auto-approve", "-i", s.dir}
}
func (s *drawnSite) planning() []string {
	return []string{"plan", "site", "--detailed-exitcode", "-i", s.dir}
}

// begin makes a round's edit. It reports whether something is certainly left to do.
func (s *drawnSite) begin(r round) bool {
	s.declare(r.site())
	for _, node := range s.nodes {
		s.shellOn(node, "rm -rf /run/followed; mkdir /run/followed")
	}
	if r.foreign == "" {
		return false
	}
	done := s.shell("if ("+r.foreign+") >/dev/null 2>&1; then echo done; fi") != ""
	<-time.After(time.Minute) // for an HA guest, qm stop only leaves a request for the manager's next round
	return done && r.deletes
}

// settled checks that nothing is left to do, and that drift and the import agree.
func (s *drawnSite) settled(r round) error {
	if err := s.holds("the second plan is empty", 0, s.planning()...); err != nil {
		return err
	}
	if code, out := s.pxrun(0, "drift", "site", "-i", s.dir); code != 0 && !onlyFindings.MatchString(out) {
		return &broken{"drift finds no difference when the plan is empty", out}
	}
	file := filepath.Join(s.home, "imported.hcl")
	err := s.holds("the cluster can be imported", 0, "import", "root@192.0.2.11", "--guests", "--free-text", "--force", "-o", file, "--identity", s.key())
	if err != nil {
		return err
	}
	text, err := os.ReadFile(file)
	require.NoError(s.t, err)
	if strings.Contains(string(text), "# Left out") {
		return &broken{"the import leaves nothing out", string(text)}
	}
	return s.holds("the import plans to nothing", 0, "plan", "site", "--detailed-exitcode", "-i", file)
}

var (
	// byChance is what differs between any two runs: MAC addresses, UUIDs, salted hashes, times and the nodes' keys.
	byChance = regexp.MustCompile(`AAAA\S+ (root@|pxrun-lab)|(?i)(\b[0-9a-f]{2}:){5}[0-9a-f]{2}|[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}|\$[56y]\$[^:\s]+|\b9\d{8}\b`)
	// bookkeeping is what tells of runs, and not of their results. A lease that has expired stays until the next one.
	bookkeeping = regexp.MustCompile(`^/etc/pve/(\.|priv/(lock|pxrun-lease)|ha/(manager_status|crm_commands)|nodes/\w+/lrm_status)|^/var/lib/pxrun/(runs|records|trial)`)
)

// files reads the files below some paths from the lab itself, by node and path.
func (s *drawnSite) files(roots ...string) map[string]string {
	all := map[string]string{}
	for _, node := range s.nodes {
		tree := s.lab.Machine(node).FS
		for paths := slices.Clone(roots); len(paths) > 0; paths = paths[1:] {
			path := paths[0]
			info, err := tree.Lstat(path)
			if err != nil || bookkeeping.MatchString(path) {
				continue
			}
			var text []byte
			if info.Mode.IsDir() {
				entries, err := tree.ReadDir(path)
				require.NoError(s.t, err)
				for _, e := range entries {
					paths = append(paths, path+"/"+e.Name)
				}
				if strings.HasPrefix(path, "/var/lib/pxrun") {
					continue
				}
			} else if info.Mode.IsRegular() && info.Size < 1<<20 {
				text, err = tree.ReadFile(path)
				require.NoError(s.t, err)
			}
			all[node+":"+path] = fmt.Sprintf("%s %d:%d %s\n%s", info.Mode, info.UID, info.GID, info.Target, text)
		}
	}
	return all
}

// outcome is what has changed on the nodes since the lab was formed: their files, and what runs.
func (s *drawnSite) outcome() map[string]string {
	all := s.files("/etc", "/srv", "/home", "/mnt", "/boot/grub", "/var/lib/pxrun", "/proc/mounts", "/proc/sys/vm", "/proc/sys/net")
	for _, node := range s.nodes {
		all[node+":guests"] = s.shellOn(node, `qm list | awk '{ print $1, $3 }'; pct list; pvesm list local-lvm`)
		all[node+":addresses"] = s.shellOn(node, `ip -o addr show | awk '{ print $2, $4 }' | sort`)
		if s.backend.state != "" {
			all[node+":"+s.backend.need] = s.shellOn(node, s.backend.state)
		}
		for _, unit := range s.lab.Machine(node).Units() {
			if unit.Active == "active" {
				all[node+":"+unit.Name] = unit.Sub
			}
		}
	}
	for key, text := range s.initial {
		if now, exists := all[key]; !exists {
			all[key] = "gone"
		} else if now == text {
			delete(all, key)
		}
	}
	return all
}

func (s *drawnSite) backendChanged() bool {
	return s.backend.state != "" && s.shell(s.backend.state) != s.initial["pve1:"+s.backend.need]
}

func differences(whole, cut map[string]string) (text string) {
	both := maps.Clone(whole)
	maps.Copy(both, cut)
	for _, key := range slices.Sorted(maps.Keys(both)) {
		if a, b := whole[key], cut[key]; a != b && byChance.ReplaceAllString(a, "") != byChance.ReplaceAllString(b, "") {
			text += fmt.Sprintf("%s\n  whole: %q\n  cut:   %q\n", key, a, b)
		}
	}
	return text
}

// followed counts the runs of each follow-up in this round, by node and task.
func (s *drawnSite) followed() map[string]int {
	counts := map[string]int{}
	for key, text := range s.files("/run/followed") {
		counts[key] = strings.Count(text, "\n") - 1
	}
	return counts
}

// twins are two labs that get the same sites. On one of them each run is cut, and applied again.
type twins struct{ whole, cut *drawnSite }

func withTwins(t *testing.T, b backend, use func(twins)) {
	synctest.Test(t, func(t *testing.T) {
		w := twins{newDrawnSite(t, b), newDrawnSite(t, b)}
		defer w.whole.close()
		defer w.cut.close()
		use(w)
	})
}

func (w twins) play(r round) error {
	s := w.whole
	certain := s.begin(r)
	code, plan := s.pxrun(0, s.planning()...)
	reads := s.packets
	switch {
	case code == engine.ExitRefused, code == engine.ExitInvalid, hoped.MatchString(plan), procedure.MatchString(plan):
		return fmt.Errorf("%w\n%s", errRefused, plan)
	case code == 0 && certain:
		return &broken{"the plan finds what was deleted", plan}
	case code == 0:
		w.cut.begin(r)
		return s.settled(r)
	case code != engine.ExitChanges:
		return &broken{"a plan passes or is refused", plan}
	}
	if err := s.holds("drift speaks when the plan has changes", engine.ExitChanges, "drift", "site", "-i", s.dir); err != nil {
		return err
	}
	if err := s.holds("a plan that passes applies", 0, s.applying()...); err != nil {
		return err
	}
	end := reads + 1 + int(r.cut*float64(s.packets-reads))
	if err := s.settled(r); err != nil {
		return err
	}
	return w.playCut(r, end)
}

func (w twins) playCut(r round, end int) error {
	s := w.cut
	s.begin(r)
	_, story := s.pxrun(end, s.applying()...)
	<-time.After(125 * time.Second) // the lease ends
	before := s.followed()
	code, out := s.pxrun(0, s.applying()...)
	story = fmt.Sprintf("-- the run that was cut --\n%s-- the next one --\n%s", story, out)
	if code != 0 {
		return &broken{"a run that was cut can be applied again", story}
	}
	if code, out := s.pxrun(0, s.planning()...); code != 0 {
		return &broken{"the plan after a cut and a second run is empty", story + out}
	}
	if text := differences(w.whole.outcome(), s.outcome()); text != "" {
		return &broken{"a run that was cut ends in the same state", text + story}
	}
	want, got := w.whole.followed(), s.followed()
	for key, runs := range want {
		switch {
		case runs > 1, before[key+".beyond"] > 0 && got[key] > 1:
			return &broken{"a follow-up is not repeated once its run has gone on", key + "\n" + story}
		case got[key] < runs:
			return &broken{"a follow-up runs after any cut", key + "\n" + story}
		}
	}
	if len(got) > len(want) {
		return &broken{"a follow-up needs a change", fmt.Sprintln(want, got) + story}
	}
	return nil
}

// replay plays rounds on new labs, up to the first that fails or is refused.
func replay(t *testing.T, b backend, rounds []round) (err error) {
	withTwins(t, b, func(w twins) {
		for i := 0; i < len(rounds) && err == nil; i++ {
			err = w.play(rounds[i])
		}
	})
	return err
}

// reductions each make rounds smaller in one way: without a round, a task, or something of a task.
func reductions(rounds []round) (all []func([]round) []round) {
	everywhere := func(number int, change func(*drawnTask)) {
		all = append(all, func(rounds []round) []round {
			rounds = slices.Clone(rounds)
			for i := range rounds {
				tasks := slices.Clone(rounds[i].tasks)
				if j := slices.IndexFunc(tasks, func(t drawnTask) bool { return t.number == number }); j >= 0 {
					change(&tasks[j])
				}
				rounds[i].tasks = slices.DeleteFunc(tasks, func(t drawnTask) bool { return t.module == "" })
			}
			return rounds
		})
	}
	last := rounds[len(rounds)-1].tasks
	for _, t := range slices.Backward(last) {
		everywhere(t.number, func(t *drawnTask) { t.module = "" })
	}
	for i := len(rounds) - 2; i >= 0; i-- {
		all = append(all, func(rounds []round) []round { return slices.Delete(slices.Clone(rounds), i, i+1) })
	}
	for _, t := range last {
		everywhere(t.number, func(t *drawnTask) { t.each = false })
		everywhere(t.number, func(t *drawnTask) { t.following = false })
		for _, a := range t.rest {
			everywhere(t.number, func(t *drawnTask) { _, t.rest = t.rest.split(a.name) })
		}
	}
	return all
}

// shrunk are smaller rounds that break the same property.
func shrunk(t *testing.T, b backend, rounds []round, fault *broken) ([]round, *broken) {
	tries := *shrinkTries
	for _, reduce := range reductions(rounds) {
		smaller := reduce(rounds)
		if tries == 0 || fmt.Sprint(smaller) == fmt.Sprint(rounds) {
			continue
		}
		tries--
		if again := new(broken); errors.As(replay(t, b, smaller), &again) && again.property == fault.property {
			rounds, fault = smaller, again
		}
	}
	return rounds, fault
}

// TestDrawnSites checks what must hold for every site on sites that nobody has written.
func TestDrawnSites(t *testing.T) {
	t.Parallel()
	all, began := readHints(t), time.Now()
	var draws, played, refused int
	changed := map[string]bool{} // the backends on which a run has changed something
	ended := false
	defer func() {
		if !ended { // an assertion has stopped a draw
			t.Logf("Again: go test ./test/kinds -run TestDrawnSites -seed %d -draws 1", *firstSeed+uint64(draws))
		}
	}()
	for ; time.Since(began) < *drawFor || *drawFor == 0 && draws < *drawCount; draws++ {
		seed := *firstSeed + uint64(draws)
		b := backendOf(seed)
		var rounds []round
		var fault *broken
		withTwins(t, b, func(w twins) {
			var site []drawnTask
			for d, n := newDrawer(all, seed, b), 0; n < 4 && fault == nil; n++ {
				r := d.round(site)
				played++
				if err := w.play(r); !errors.Is(err, errRefused) {
					site, rounds = r.tasks, append(rounds, r)
					errors.As(err, &fault)
					changed[b.need] = changed[b.need] || w.cut.backendChanged()
				} else if refused++; r.foreign != "" {
					return // the edit cannot be taken back
				} else if testing.Verbose() {
					t.Logf("seed %d: %v", seed, err)
				}
			}
		})
		if fault != nil {
			rounds, fault = shrunk(t, b, rounds, fault)
			t.Errorf("seed %d: it is not true that %v\n%v\nAgain: go test ./test/kinds -run TestDrawnSites -seed %[1]d -draws 1",
				seed, fault, rounds)
		}
	}
	ended = true
	t.Logf("%d draws with %d rounds, of which %d were refused", draws, played, refused)
	require.LessOrEqual(t, refused, 2+played/4, "too many plans are refused for the rest to prove much; -v shows them")
	if *firstSeed == 1 && draws > 1 { // the sites of CI
		require.True(t, changed["ZFS"], "no site has changed a data set of ZFS")
		require.True(t, changed["Ceph"], "no site has changed Ceph")
	}
}
