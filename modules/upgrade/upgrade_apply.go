package upgrade

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/pkgarchive"
	"github.com/pxrun/pxrun/internal/remote/detach"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/apt"
	"github.com/pxrun/pxrun/modules/internal/members"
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

// dropDownloads removes the archives of the stock from apt's cache, where apt-get would keep them forever.
const dropDownloads = `(set --; for f in ` + packages.StockDir + `/archives/*.deb; do ` +
	`set -- "$@" "/var/cache/apt/archives/${f##*/}"; done; rm -f -- "$@")`

// recordedUpgradeCommand is upgradeCommand from the stock, for a run whose upgrade can be taken back.
func recordedUpgradeCommand(run string) transport.Command {
	command := pkgarchive.Begin(run) + "\n" + distUpgrade(apt.InstallDownloadedOptions)
	script := loggedScript("upgrade all packages", command, dropDownloads+"; "+apt.DropStock+"; "+pkgarchive.End)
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
{ { [ -d ` + logDir + ` ] || mkdir -p ` + logDir + `; } && : >"$log"; } 2>/dev/null || log=/dev/null
{ [ -d /run/pxrun ] || mkdir -p /run/pxrun; } && rc=$(mktemp /run/pxrun/rc.XXXXXX) || exit 1
began=$(date +%s)
{
	` + command + ` </dev/null
	echo $? >"$rc"
} 2>&1 | tee -a "$log"
` + restoreVoteScript + `
read -r code <"$rc"
rm -f "$rc"
if [ "$code" = 0 ]; then ` + onSuccess + `; fi
set -- ` + logDir + `/upgrade-*.log
[ $# -le 20 ] || ls -t "$@" 2>/dev/null | tail -n +21 | while read -r f; do rm -f "$f"; done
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
		for _, effect := range s.Effects() {
			t.Log(host, effect)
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
	if err := errors.Join(verifyAndRecordUpgrade(ctx, t, s, r), backAgain(ctx, t, writable)); err != nil {
		return err
	}
	return reconcilePins(ctx, t, s)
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
		r, err = t.Detach(detach.Unhurried(ctx), host, module.Job{Name: Job, ByName: true, Command: c, Timeout: limit})
		return err
	})
	return r, err
}

const pmxcfsMode = "stat -c %a /etc/pve/local 2>/dev/null; true"

// beforeInstall reports whether /etc/pve takes changes. If this run has restarted the node, it removes the note of that: the restart
// does not count for packages that come after it.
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
			return errors.New("pve-cluster or corosync has not recovered (check: systemctl status pve-cluster corosync)")
		}
		return nil
	}})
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
	reportKeptConfigFiles(t, after, after, r) // only those that dpkg names
	if err := r.Err(c); err != nil || len(after.Unfinished) > 0 || after.Interrupted {
		if err == nil {
			err = errors.New("dpkg --configure -a succeeded")
		}
		return fmt.Errorf("%w, and dpkg has not finished with %s%s\n  check: dpkg --audit\n  next: %s", err,
			describeBrokenPackages(after.Unfinished), apt.Failures(r), packages.RepairAdvice)
	}
	t.Log(host, "dpkg has finished the interrupted installation")
	return nil
}
