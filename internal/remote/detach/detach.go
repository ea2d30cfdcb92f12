// Package detach runs commands that may outlast the connection: joining a cluster, upgrading packages, installing Ceph.
// The command becomes a transient systemd unit on the node that writes its output and exit status to files below
// /run/pxrun; the package follows those files, over as many connections as it takes, and finds the job again when a
// later process asks for the same one. It never stops a job.
package detach

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	_ "embed"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/shares"
	"github.com/pxrun/pxrun/internal/base/wait"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Runner runs jobs. The zero value is ready.
type Runner struct {
	// Folder holds a folder for each job on the node. Default /run/pxrun, which a restart of the node empties.
	Folder string
	// Sleep waits; nil means real time.
	Sleep func(ctx context.Context, d time.Duration) error
}

// The pauses between looks at a job. They are short for the five seconds that a small VM takes to migrate, since a drain pays the last
// pause of each migration. Then they grow to a quarter of a second while the job talks, and to a second while it does not. After
// minutes of silence they are a sixtieth of that.
const (
	firstPause  = 100 * time.Millisecond
	talkShare   = 50
	pauseShare  = 32
	talkPause   = 250 * time.Millisecond
	longPause   = time.Second
	silentShare = 60
	silentPause = 10 * time.Second
	// defaultTimeout bounds following a job that names no limit.
	defaultTimeout = time.Hour
	// startPause is waited before asking again when the connection was lost while starting.
	startPause = 2 * time.Second
)

// Run starts a job on a host, or finds the one that an earlier process started, and follows it to its end. Output of
// the command gets its lines as they come. The error is nil when the command ran to its end, whatever its exit status.
//
// What is found on the node decides:
//   - the job is running, whoever started it: it is followed;
//   - another command runs under the job's name: that is an error, unless the job is ByName;
//   - it ended well and nobody of the same run has seen it: that is the result, unless the job is Repeatable;
//   - it ended badly before, or belongs to another run: that result is of the past, and the job is started anew.
func (r *Runner) Run(ctx context.Context, c transport.Conn, host, run string, j module.Job) (transport.Result, error) {
	job, err := r.describe(host, run, j)
	if err != nil {
		return transport.Result{}, err
	}
	limited, cancel := context.WithTimeout(ctx, job.Timeout)
	defer cancel()
	began, err := job.start(ctx, limited, c)
	if err != nil {
		return transport.Result{}, fmt.Errorf("%s: cannot start job %q: %w", host, j.Name, err)
	}
	job.nonce = began.nonce
	if began.found && j.Command.Output != nil {
		j.Command.Output(transport.Stderr, fmt.Sprintf("pxrun: job %q of run %s already exists, attaching to it", j.Name, began.run))
	}
	result, err := job.follow(ctx, limited, c)
	if err != nil {
		return result, fmt.Errorf("%s: job %q: %w", host, j.Name, err)
	}
	if err := job.clear(ctx, c); err != nil {
		return result, fmt.Errorf("%s: job %q exited with status %d, but its files could not be removed: %w", host, j.Name, result.Exit, err)
	}
	if err := result.Whole(j.Command); err != nil {
		return transport.Result{}, fmt.Errorf("%s: job %q: %w", host, j.Name, err)
	}
	return result, nil
}

// Unit is the name of the systemd unit of a job.
func Unit(host, name string) string {
	sum := sha256.Sum256([]byte(host + "\x00" + name))
	return "pxrun-" + hex.EncodeToString(sum[:6])
}

// job is one job on one host.
type job struct {
	*Runner
	unit, dir string
	hash      string // of the command
	run       string
	nonce     string
	body      string
	module.Job
}

// variable is a name that a shell takes for that of a variable.
var variable = lazy.Compile(`^[A-Za-z_][A-Za-z0-9_]*$`)

func (r *Runner) describe(host, run string, j module.Job) (*job, error) {
	for name := range j.Command.Env {
		if !variable.MatchString(name) {
			return nil, fmt.Errorf("%s: job %q: the environment variable %q cannot be set in a shell", host, j.Name, name)
		}
	}
	nonce := make([]byte, 8)
	rand.Read(nonce)
	folder := folderOf(r.Folder)
	run = cmp.Or(run, "-")
	if j.Timeout <= 0 {
		j.Timeout = defaultTimeout
	}
	unit := Unit(host, j.Name)
	dir := path.Join(folder, unit)
	body := startFile(dir, j.Command, transport.SetLocale, pastDeadShares)
	return &job{
		Runner: r, unit: unit, dir: dir, hash: commandHash(dir, j.Command), run: run, nonce: hex.EncodeToString(nonce), body: body, Job: j,
	}, nil
}

// commandHash identifies a job's command on the node. It is computed with a fixed locale and must never change: a resumed
// run has to recognize the jobs that another version of pxrun started.
func commandHash(dir string, c transport.Command) string {
	sum := sha256.Sum256([]byte(startFile(dir, c, "export LC_ALL=C", func(line string) string { return line })))
	return hex.EncodeToString(sum[:16])
}

// pastDeadShares wraps the line of a job: packages and Proxmox's tools make systemd reload, often many times.
func pastDeadShares(line string) string {
	return shares.PastDead + "job() {\n" + line + "}\npast_dead_shares job\n"
}

// startFile is the script that the unit runs. Standard input comes from a file that is removed as soon as it is open,
// since it may hold a secret. The exit status appears at once and whole.
func startFile(dir string, c transport.Command, exportLocale string, wrap func(line string) string) string {
	words := slices.Clone(c.Argv)
	if c.Script != "" {
		words = append([]string{"/bin/sh", "-c", c.Script, "sh"}, words...)
	}
	var b strings.Builder
	fmt.Fprintf(&b, "d=%s\n", shellescape.Quote(dir))
	b.WriteString("echo $$ >\"$d/pid\"\ncd /\n")
	b.WriteString(exportLocale + " HOME=\"${HOME:-/root}\" PATH=\"${PATH:-/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin}\"\n")
	for _, k := range slices.Sorted(maps.Keys(c.Env)) {
		fmt.Fprintf(&b, "export %s=%s\n", k, shellescape.Quote(c.Env[k]))
	}
	b.WriteString("exec <\"$d/stdin\"\nrm -f \"$d/stdin\"\n")
	b.WriteString(wrap("( umask 022; exec " + shellescape.QuoteCommand(words) + " ) >\"$d/out\" 2>\"$d/err\"\n"))
	b.WriteString("echo $? >\"$d/rc.new\"\nmv \"$d/rc.new\" \"$d/rc\"\n")
	return b.String()
}

// unitGroups is the folder with the control groups of systemd's services.
const unitGroups = "/sys/fs/cgroup/system.slice"

// isRunning is shell: it succeeds while the job of unit $2 in folder $1 is at work. A unit has a control group as long as
// one of its processes lives; looking for that takes the node no process, and systemctl knows where there is none.
const isRunning = `running() {
	if [ -e "$1/plain" ]; then kill -0 "$(cat "$1/pid" 2>/dev/null)" 2>/dev/null; return; fi
	[ -d "` + unitGroups + `/$2.service" ] && return 0
	case $(systemctl is-active "$2" 2>/dev/null) in active|activating|deactivating|reloading) return 0 ;; esac
	return 1
}
`

// startScript starts the job unless it is there. It may be run again at any time, also while an earlier call of it still
// hangs on a connection that is dead: the folder appears whole, by a rename that only one call can make, and a unit
// cannot be started twice. What was cut off on its way is not started. $1 folder, $2 unit, $3 hash, $4 run, $5 nonce,
// $6 the unit's script, $7 the size of standard input, $8 the job's name for people, $9 whether it is Repeatable.
var startScript = "# start the job, or find it\n" + isRunning + launchFile

//go:embed start.sh
var launchFile string

// begun is how a job came to be there.
type begun struct {
	found      bool
	run, nonce string
}

// start starts the job or finds it. A connection that is lost meanwhile leaves open which; then it asks again, until
// limited ends. The limit never cuts off a start that was sent.
func (j *job) start(ctx, limited context.Context, c transport.Conn) (begun, error) {
	cmd := transport.Command{
		Script: startScript, Argv: []string{
			j.dir, j.unit, j.hash, j.run, j.nonce, j.body, strconv.Itoa(len(j.Command.Stdin)),
			strings.ReplaceAll(j.Name, "\n", " "), strconv.FormatBool(j.Repeatable),
		},
		Stdin: j.Command.Stdin, Mutates: true, Timeout: time.Minute,
	}
	res, err := c.Run(ctx, cmd)
	for try := 0; err != nil && try < 5 && isLost(err) && limited.Err() == nil; try++ {
		if slept := j.sleep(ctx, startPause); slept != nil {
			return begun{}, slept
		}
		res, err = c.Run(ctx, cmd)
	}
	if err != nil {
		return begun{}, err
	}
	if err := res.Err(cmd); err != nil {
		return begun{}, err
	}
	words := strings.Fields(res.Out())
	if len(words) != 3 {
		return begun{}, fmt.Errorf("unexpected response from the node: %q", res.Out())
	}
	b := begun{run: words[1], nonce: words[2]}
	switch words[0] {
	case "started":
	case "found":
		b.found = b.nonce != j.nonce
	case "other":
		if !j.ByName {
			return begun{}, fmt.Errorf("another command of run %s is still running under this name: check with `systemctl status %s`", b.run, j.unit)
		}
		b.found = true
	default:
		return begun{}, fmt.Errorf("unexpected response from the node: %q", res.Out())
	}
	return b, nil
}

func isLost(err error) bool {
	_, lost := errors.AsType[*transport.LostError](err)
	_, away := errors.AsType[*transport.UnreachableError](err)
	return lost || away
}

func (j *job) sleep(ctx context.Context, d time.Duration) error {
	if j.Sleep != nil {
		return j.Sleep(ctx, d)
	}
	return wait.Sleep(ctx, d)
}

// clear removes the files of a job whose result has arrived.
func (j *job) clear(ctx context.Context, c transport.Conn) error {
	cmd := transport.Command{
		Script: `# clear away the job's files
read -r hash run nonce <"$1/job" && [ "$nonce" = "$2" ] || exit 0; exec rm -rf "$1"`,
		Argv: []string{j.dir, j.nonce}, Mutates: true,
	}
	res, err := c.Run(context.WithoutCancel(ctx), cmd)
	if err != nil && isLost(err) {
		res, err = c.Run(context.WithoutCancel(ctx), cmd) // removing is safe to repeat
	}
	if err != nil {
		return err
	}
	return res.Err(cmd)
}
