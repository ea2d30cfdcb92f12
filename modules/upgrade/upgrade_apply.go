package upgrade

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/expect"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/wayback"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/apt"
	"github.com/pxrun/pxrun/modules/internal/gates"
	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/sourcegraph/conc"
	"github.com/sourcegraph/conc/iter"
)

const (
	logDir      = packages.LogDir
	summaryFile = packages.SummaryFile
	// jobLimit is how long an upgrade is followed when the task has no limit of its own. It is never ended.
	jobLimit = 4 * time.Hour
)

// upgradeCommand is the job of an upgrade. apt is told to ask nothing.
func upgradeCommand(options ...string) transport.Command {
	return transport.Command{Env: apt.Get().Env, Script: loggedScript("upgrade all packages", distUpgrade(options), apt.DropStock)}
}

// recordedUpgradeCommand is upgradeCommand from the stock, for a run whose upgrade can be taken back.
func recordedUpgradeCommand(run string) transport.Command {
	command := wayback.Begin(run) + "\n" + distUpgrade(apt.FromStock)
	script := loggedScript("upgrade all packages", command, apt.DropStock+"; "+wayback.End)
	return transport.Command{Env: apt.Get().Env, Script: script}
}

func distUpgrade(options []string) string {
	return "apt-get -y -q -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold -o " +
		strings.Join(slices.Concat([]string{lock}, options), " ") + " dist-upgrade"
}

// loggedScript has apt do its work with its output kept on the node. Standard input is empty: whoever asks gets no answer.
// The job itself brings a QDevice's vote back: if pxrun is gone by then, no later run would get past the gate of votes.
func loggedScript(title, command, onSuccess string) string {
	return `# ` + title + `
log=` + logDir + `/upgrade-$(date -u +%Y%m%dT%H%M%SZ).log
{ mkdir -p ` + logDir + ` && : >"$log"; } 2>/dev/null || log=/dev/null
mkdir -p /run/pxrun && rc=$(mktemp /run/pxrun/rc.XXXXXX) || exit 1
began=$(date +%s)
{
	` + command + ` </dev/null
	echo $? >"$rc"
} 2>&1 | tee -a "$log"
` + restoreVoteScript + `
read -r code <"$rc"
rm -f "$rc"
if [ "$code" = 0 ]; then ` + onSuccess + `; fi
ls -t ` + logDir + `/upgrade-*.log 2>/dev/null | tail -n +21 | while read -r f; do rm -f "$f"; done
echo "pxrun: took $(($(date +%s) - began)) seconds, output kept in $log"
exit "${code:-1}"
`
}

// upgrade reads everything again, refuses what must not be, and has the packages upgraded by a job that outlives the connection.
func (a upgradeArgs) upgrade(ctx context.Context, t module.Target) error {
	host := t.Host().Name
	s, err := readPackages(ctx, t)
	if err != nil {
		return module.Untouched(err)
	}
	gate := "upgrade " + host
	_, running := s.Running(Job)
	if !running {
		if s, err = a.prepare(ctx, t, gate, s); err != nil {
			return module.Untouched(err)
		}
		if s.Upgrade.Nothing() {
			t.Log(host, "nothing to upgrade")
			return nil
		}
		for _, touch := range s.Upgrade.Touches() {
			t.Log(host, touch.Text)
		}
	}
	recordInstalling(ctx, t, host)
	if err := runUpgradeJob(ctx, t, s, recordedUpgradeCommand(t.Run())); err != nil {
		return err
	}
	if _, upgraded := s.Upgrade.Find(qdevice); upgraded || running { // a running job may be past that package
		return startQDevice(ctx, t)
	}
	return nil
}

// runUpgradeJob starts the job or follows the running one, and proves that it has done what s simulates.
func runUpgradeJob(ctx context.Context, t module.Target, s packages.State, c transport.Command) error {
	writable, err := beforeInstall(ctx, t, s)
	if err != nil {
		return err
	}
	r, err := followJob(ctx, t, c)
	if err != nil {
		return err
	}
	if err := errors.Join(finish(ctx, t, s, r), backAgain(ctx, t, writable)); err != nil {
		return err
	}
	return settleAfter(ctx, t, s)
}

// followJob starts the job that installs packages, or follows the running one.
func followJob(ctx context.Context, t module.Target, c transport.Command) (transport.Result, error) {
	host := t.Host().Name
	limit := jobLimit
	if _, bounded := ctx.Deadline(); bounded {
		limit = 24 * time.Hour // as long as the task
	}
	var others []string
	if t.Cluster() != nil {
		others = t.Cluster().Nodes
	}
	var r transport.Result
	err := members.WhileSeen(ctx, t, others, host, func(ctx context.Context) (err error) {
		r, err = t.Detach(ctx, host, module.Job{Name: Job, ByName: true, Command: c, Timeout: limit})
		return err
	})
	return r, err
}

const pmxcfsMode = "stat -c %a /etc/pve/local 2>/dev/null; true"

// beforeInstall reports whether /etc/pve takes changes. If this run has restarted the node, it removes the note of that: the restart
// does not count for packages that come after it. It writes only then, because the first write carries the reads of the proof along.
func beforeInstall(ctx context.Context, t module.Target, s packages.State) (bool, error) {
	host := t.Host().Name
	r, err := members.Try(ctx, t, host, transport.Command{Script: pmxcfsMode + "; " + sentRead.Command, Timeout: askTimeout})
	if err != nil {
		return false, err
	}
	if sent, _ := parseNotes(r.Out()); sent != nil && sent.Run == t.Run() && sent.BootID != s.Boot.BootID {
		err = members.Do(ctx, t, host, transport.Command{Argv: []string{"rm", "-f", sentFile}, Mutates: true, Timeout: askTimeout})
	}
	return isWritable(r), err
}

// isWritable reads output that begins with that of pmxcfsMode.
func isWritable(r transport.Result) bool { return bytes.HasPrefix(r.Stdout, []byte("755\n")) }

// pmxcfsWritable reports whether /etc/pve is mounted and takes changes (reference §2.1).
func pmxcfsWritable(ctx context.Context, t module.Target) (bool, error) {
	r, err := members.Try(ctx, t, t.Host().Name, transport.Command{Script: pmxcfsMode, Timeout: askTimeout})
	return isWritable(r), err
}

// pmxcfsPatience is how long /etc/pve may be away after pve-cluster or corosync were restarted.
const pmxcfsPatience = 3 * time.Minute

// backAgain waits until /etc/pve takes changes again, if it did before.
func backAgain(ctx context.Context, t module.Target, was bool) error {
	if !was {
		return nil
	}
	host := t.Host().Name
	return t.WaitFor(ctx, module.Condition{Name: "/etc/pve is writable again on " + host, Timeout: pmxcfsPatience, Check: func(ctx context.Context) error {
		switch now, err := pmxcfsWritable(ctx, t); {
		case err != nil:
			return err
		case !now:
			return errors.New("pve-cluster or corosync has not come back after the upgrade; look with systemctl status pve-cluster corosync")
		}
		return nil
	}})
}

// prepare puts the set of the host in stock, and reads the gates right before the upgrade.
func (a upgradeArgs) prepare(ctx context.Context, t module.Target, gate string, s packages.State) (packages.State, error) {
	host := t.Host().Name
	if rs := together(t, host); len(rs) > 0 {
		return s, rs
	}
	downloaded := s.Stocked()
	s, err := a.stock(ctx, t, host, s)
	if err != nil || s.Upgrade.Nothing() {
		return s, err
	}
	if !downloaded {
		if err := a.stockLater(ctx, t); err != nil {
			return s, err
		}
	}
	if expect.KeptInPlace(t, host) {
		if rs := refuseUndrained(host, gate, s.Demand(s.Upgrade)); len(rs) > 0 {
			return s, rs
		}
	}
	if rs := a.clusterGates(ctx, t, gate, s); len(rs) > 0 {
		return s, whileDrained(rs)
	}
	return s, nil
}

// stock fetches lists that are old, unless the host has its set already, and has apt work out what the set needs.
func (a upgradeArgs) stock(ctx context.Context, t module.Target, host string, s packages.State) (packages.State, error) {
	gate := "upgrade " + host
	judge := func(s packages.State) packages.Objections { return s.Objections(a.limits()) }
	if s.ListAge > a.MaxAge {
		if rs := refused(host, gate, judge(s).Only("sources")); len(rs) > 0 {
			return s, rs
		}
		if err := refreshLists(ctx, t, host, gate); err != nil {
			return s, err
		}
		var err error
		if s, err = readRefreshed(ctx, t, host); err != nil {
			return s, err
		}
	}
	if !s.Terms.Pinned && s.Terms.Tested == nil {
		s = minorUpgrade.Follow(t, host, s)
	}
	if s.Upgrade.Nothing() && s.Unknown == "" {
		minorUpgrade.Pin(t, packages.Node{Name: host, State: s})
		return s, nil
	}
	if rs := refused(host, gate, judge(s)); len(rs) > 0 {
		return s, rs
	}
	return minorStock(t, host, gate, a.Hold, a.Other, a.limits(), judge).Fill(ctx, t, host, s)
}

// stockLater lets the first host of a rolling block do for the others what packages_download has not done: all get their sets
// before any is changed. A host that cannot be read now is left to its own turn.
func (a upgradeArgs) stockLater(ctx context.Context, t module.Target) error {
	b := t.Block()
	if b == nil || len(b.Done)+len(b.Away) > 0 {
		return nil
	}
	hosts := module.TaskHosts(t)
	_, err := iter.Mapper[string, struct{}]{MaxGoroutines: 64}.MapErr(b.Later, func(host *string) (none struct{}, _ error) {
		if !slices.Contains(hosts, *host) {
			return none, nil
		}
		s, err := readPackagesOf(ctx, t, *host)
		if _, running := s.Running(Job); err != nil || running || s.Interrupted || len(s.Unfinished) > 0 {
			return none, nil //nolint:nilerr // its own turn reports that
		}
		if keepsHouse := len(a.Rejected) > 0 || (a.OldKernels && len(s.OldKernels()) > 0); keepsHouse || s.Misinformed() {
			return none, nil // what it can install is known after its housekeeping
		}
		_, err = a.stock(ctx, t, *host, s)
		return none, err
	})
	return err
}

// clusterGates are those of the cluster: nobody else is away, the quorum bears that corosync restarts here, and a node that a
// rolling run has drained is empty still.
func (a upgradeArgs) clusterGates(ctx context.Context, t module.Target, gate string, s packages.State) module.Refusals {
	host := t.Host().Name
	if !s.IsNode() {
		return nil
	}
	want := []string{gates.Others}
	for _, touch := range s.Upgrade.Touches() {
		if touch.Code == "corosync" || touch.Code == "libc" {
			want = append(want, gates.Quorum)
			break
		}
	}
	o := gateOptions{Gate: gate, Tolerate: a.Tolerate, Ignore: a.Ignore, NoCeph: true}
	if t.Block() != nil {
		var others conc.WaitGroup
		others.Go(func() { o = inBlock(ctx, t, host, o) })
		drained, err := readLedger(ctx, t, host)
		others.Wait()
		if err != nil {
			return module.Refusals{{Host: host, Gate: gate, Saw: "the drain's record cannot be read: " + err.Error(), Want: "to know which guests may run on the node", Look: "cat " + ledgerFile}}
		}
		o.StaysUp = drained != nil && drained.InPlace && drained.Run == t.Run()
		if drained != nil && drained.Run == t.Run() && !drained.InPlace {
			o.Empty, o.Stay, o.QuorumLoss = true, drained.staying(), drained.QuorumLoss
			want = append(want, gates.Guests)
		}
	}
	j := gates.Look(ctx, t, host, o)
	var mine []gates.Verdict
	for _, v := range j.Verdicts {
		if !slices.Contains(want, v.Gate) {
			continue
		}
		if v.Gate == gates.Quorum && !v.OK && slices.Contains(a.Ignore, v.Gate) {
			v.Reading.Override = `ignore = ["quorum"]`
		}
		// For a drained node that is no way on: drain and reboot have the same gate, without an override.
		if v.Gate == gates.Quorum && !v.OK && v.Reading.Override == "" && !o.Empty {
			v.Override = permit.List("ignore", "quorum").Then(": corosync stops on this node for only a few seconds")
		}
		t.Record(host, v.Reading)
		mine = append(mine, v)
	}
	if j.Votes != nil {
		t.Record(host, *j.Votes)
	}
	j.Verdicts = mine
	return j.Refusals(gate)
}

// staying are the guests that drain was told to leave on the node.
func (l *ledger) staying() []string {
	var out []string
	for _, g := range l.Guests {
		if g.mayRun() {
			out = append(out, g.SID)
		}
	}
	return out
}

// summary is what an upgrade has done, kept on the node.
type summary struct {
	Run      string            `json:"run"`
	Packages []packages.Change `json:"packages"`
	Kept     []string          `json:"kept,omitempty"`
}

// finish proves what the job has done, records it, and turns what apt complained of into the error.
func finish(ctx context.Context, t module.Target, before packages.State, r transport.Result) error {
	host := t.Host().Name
	after, earlier, err := readOutcome(ctx, t)
	if err != nil {
		return err
	}
	done := summary{Run: t.Run()}
	var missing []string
	for _, c := range slices.Concat(before.Upgrade.Installs, before.Upgrade.Removes) {
		switch version := after.Configured[c.Name]; {
		case version == c.To:
			t.Record(host, module.Version{Package: c.Name, Before: c.From, After: c.To})
			if c.To != "" {
				done.Packages = append(done.Packages, c)
			}
		default:
			missing = append(missing, fmt.Sprintf("%s is %s and should be %s", c.Name, orAbsent(version), orAbsent(c.To)))
		}
	}
	done.Kept = reportKept(t, before, after, r)
	if took, ok := duration(string(r.Stdout)); ok {
		t.Record(host, module.Phase{Name: "upgrade", Took: took})
	}
	if err := keepSummary(ctx, t, earlier, done); err != nil {
		return err
	}
	err = proved(r, after, missing)
	if r.Exit != 0 && len(done.Packages) == 0 && len(after.Versions) == len(before.Versions) && len(after.Unfinished) == 0 && !after.Interrupted {
		return module.Untouched(err) // it did not get dpkg's lock, say
	}
	return err
}

// proved is nil when all of an upgrade can be seen to be there.
func proved(r transport.Result, after packages.State, missing []string) error {
	if r.Exit != 0 {
		err := apt.Error(r, transport.Command{Argv: []string{"apt-get", "dist-upgrade"}})
		return fmt.Errorf("%w%s", err, nextStep(after, string(r.Stdout)))
	}
	var failed []error
	if len(after.Unfinished) > 0 {
		failed = append(failed, fmt.Errorf("apt-get succeeded, but dpkg has not finished with %s%s", names(after.Unfinished), nextStep(after, "")))
	}
	if len(missing) > 0 {
		failed = append(failed, fmt.Errorf("apt-get succeeded, but not every package has its new version: %s", strings.Join(missing, "; ")))
	}
	if doubt := after.Boot.Doubt(); doubt != "" && after.IsNode() {
		failed = append(failed, fmt.Errorf("the node would not boot again: %s; look with ls /boot; proxmox-boot-tool kernel list", doubt))
	}
	return errors.Join(failed...)
}

func names(list []packages.Broken) string {
	const most = 20 // an interrupted major upgrade leaves hundreds
	var out []string
	for _, b := range list[:min(len(list), most)] {
		out = append(out, b.Name+" ("+b.State+")")
	}
	if len(list) > most {
		out = append(out, fmt.Sprintf("and %d more", len(list)-most))
	}
	return strings.Join(out, ", ")
}

// nextStep says what an upgrade that failed has left, and what to do.
func nextStep(after packages.State, out string) string {
	var b strings.Builder
	for line := range strings.Lines(out) {
		if strings.Contains(line, "No space left on device") {
			fmt.Fprintf(&b, "\n  saw: %s\n  look: df -h / /boot; free up space, then run again", strings.TrimSpace(line))
			break
		}
	}
	switch {
	case len(after.Unfinished) > 0 || after.Interrupted:
		fmt.Fprintf(&b, "\n  left behind: packages that dpkg has not finished with: %s\n  look: dpkg --audit; the output is in %s\n  next: fix the cause and run this again: it begins with dpkg --configure -a", names(after.Unfinished), logDir)
	default:
		b.WriteString("\n  no package is left half installed; the output is in " + logDir)
	}
	return b.String()
}

func orAbsent(version string) string { return cmp.Or(version, "not installed") }

// kept are the configuration files that were kept although their package brought others: those that dpkg told of, and those whose
// new version lies beside them since.
func kept(before, after packages.State, out string) []string {
	var list []string
	for line := range strings.Lines(out) {
		if path, ok := strings.CutPrefix(strings.TrimSpace(line), "Configuration file '"); ok {
			path, _, _ = strings.Cut(path, "'")
			list = append(list, path)
		}
	}
	for _, path := range after.Offered {
		if !slices.Contains(before.Offered, path) {
			list = append(list, path[:strings.LastIndexByte(path, '.')])
		}
	}
	slices.Sort(list)
	return slices.DeleteFunc(slices.Compact(list), func(path string) bool { return offered(after, path) == "" })
}

// reportKept records and returns the files that a run of dpkg has kept.
func reportKept(t module.Target, before, after packages.State, r transport.Result) []string {
	host, paths := t.Host().Name, kept(before, after, string(r.Stdout)+"\n"+string(r.Stderr))
	for _, path := range paths {
		t.Record(host, module.KeptFile{Path: path, New: offered(after, path)})
		t.Warn(host, fmt.Sprintf("%s was changed on this node and is kept; the version of the package is %s: compare them", path, offered(after, path)))
	}
	return paths
}

// offered is where the new version of a kept file lies. A .dpkg-new says nothing: every configuration file of an unpacked package has one.
func offered(after packages.State, path string) string {
	for _, suffix := range []string{".dpkg-dist", ".ucf-dist"} {
		if slices.Contains(after.Offered, path+suffix) {
			return path + suffix
		}
	}
	return ""
}

// duration is how long the job says that it took.
func duration(out string) (time.Duration, bool) {
	_, rest, ok := strings.Cut(out, "pxrun: took ")
	word, _, found := strings.Cut(rest, " ")
	n, err := strconv.Atoi(word)
	return time.Duration(n) * time.Second, ok && found && err == nil && n >= 0
}

// keepSummary leaves on the node what this run has done, also before it was resumed, for the outputs of the task.
func keepSummary(ctx context.Context, t module.Target, earlier, done summary) error {
	for _, c := range earlier.Packages {
		if !slices.ContainsFunc(done.Packages, func(d packages.Change) bool { return d.Name == c.Name }) {
			done.Packages = append(done.Packages, c)
		}
	}
	for _, path := range earlier.Kept {
		if !slices.Contains(done.Kept, path) {
			done.Kept = append(done.Kept, path)
		}
	}
	text, err := json.Marshal(done)
	if err != nil {
		return err
	}
	conn, err := t.Conn(ctx, t.Host().Name)
	if err != nil {
		return err
	}
	if err := conn.Put(ctx, transport.File{Path: summaryFile, Content: bytes.NewReader(text), Mode: 0o644}); err != nil {
		t.Warn(t.Host().Name, "what was upgraded could not be written to "+summaryFile+": "+err.Error())
	}
	return nil
}

// readOutcome reads the host's packages, and what this run has done to them: nothing when another run was the last.
func readOutcome(ctx context.Context, t module.Target) (packages.State, summary, error) {
	s, err := readPackages(ctx, t)
	return s, summaryOfRun(t, s), err
}

func summaryOfRun(t module.Target, s packages.State) (done summary) {
	if json.Unmarshal(s.Summary, &done) != nil || done.Run != t.Run() || done.Run == "" {
		done = summary{} // none, or cut off by a full disk
	}
	return done
}

// The waits for a dpkg that is busy: dpkg itself does not wait for its lock.
const (
	configureAttempts = 10
	configurePause    = 30 * time.Second
)

// configure finishes what dpkg has begun, and proves it.
func configure(ctx context.Context, t module.Target) error {
	host := t.Host().Name
	c := transport.Command{Argv: []string{"dpkg", "--force-confdef", "--force-confold", "--configure", "-a"}, Env: apt.Get().Env}
	var r transport.Result
	for attempt := range configureAttempts {
		if attempt > 0 {
			t.Log(host, "another package manager is running, waiting")
			if err := t.Sleep(ctx, configurePause); err != nil {
				return err
			}
		}
		var err error
		if r, err = t.Detach(ctx, host, module.Job{Name: configureJob, Command: c, Timeout: jobLimit}); err != nil {
			return err
		}
		if !strings.Contains(string(r.Stderr), "lock was locked by") {
			break
		}
	}
	after, err := readPackages(ctx, t)
	if err != nil {
		return err
	}
	reportKept(t, after, after, r) // only those that dpkg names
	if err := r.Err(c); err != nil || len(after.Unfinished) > 0 || after.Interrupted {
		if err == nil {
			err = errors.New("dpkg --configure -a succeeded")
		}
		return fmt.Errorf("%w, and dpkg has not finished with %s%s\n  look: dpkg --audit\n  next: %s", err, names(after.Unfinished), apt.Failures(r), packages.RepairAdvice)
	}
	t.Log(host, "dpkg has finished the interrupted installation")
	return nil
}
