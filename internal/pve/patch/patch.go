// Package patch holds the commands that patch a machine from the inside, and judges their output. It does no I/O.
// The commands run as root, through guest.Exec or over SSH. Each is one round trip, and may be sent again if its answer is lost.
//
//	command   parser            purpose
//	Status    ParseStatus       who is behind; writes nothing at all
//	Inspect   ParseState        the same for a plan
//	Refresh   ParseState        refreshes the package lists, and then inspects
//	Download  ParseDownload     fetches the archives
//	Start     ParseStep         records the baseline, and detaches the installation
//	Repair    ParseStep         the same for only the repair of an interrupted dpkg
//	Poll      ParseInstallation waits up to ten seconds for its end
//	Peek      HasEnded          asks only whether it has ended
//	Observe   ParseObservation  reads the baseline and the present, for a Watch
//	Finish    ParseStep         deletes the baseline and the archives, and writes the date
//
// A caller that installs by other means uses Begin, Observe and Finish. The baseline is a file in the machine, so a later
// process or run can verify an installation that it has not started.
//
// An error of the type *Obstacle means that the machine cannot be patched, and that its packages are unchanged.
// ErrBroken means that the machine has reported a failure. Any other error means that nothing is known.
package patch

import (
	"cmp"
	_ "embed"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/pxrun/pxrun/internal/pve/aptget"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Files in a patched machine, for messages.
const (
	// BaselineFile exists from the start of an installation until it is verified.
	BaselineFile = "/var/lib/pxrun-upgrade"
	// LogFile has the package manager's output.
	LogFile = "/run/pxrun-upgrade.log"
	// DateFile has the time of the last verified patching, in seconds since 1970.
	DateFile = "/var/lib/pxrun-patched"
)

// SnapshotPrefix and the ID of a run name the snapshot that a guest keeps until its upgrade is verified.
const SnapshotPrefix = "pxrun-patch-"

//go:embed machine.sh
var steps string

// script sets the environment itself, because neither pct nor the agent takes one. It lacks comments, to keep commands short.
var script = sync.OnceValue(func() string {
	var b strings.Builder
	env := aptget.Env()
	for _, name := range slices.Sorted(maps.Keys(env)) {
		fmt.Fprintf(&b, "export %s=%s\n", name, env[name])
	}
	return b.String() + withoutComments(repositoriesScript+aptScript+apkScript+dnfScript+steps)
})

func withoutComments(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		if line = strings.TrimLeft(line, " "); line != "\n" && line[0] != '#' {
			b.WriteString(line)
		}
	}
	return b.String()
}

func read(step string, args ...string) transport.Command {
	return transport.Command{Argv: append([]string{"sh", "-c", script(), "sh", step}, args...), Timeout: 2 * time.Minute}
}

func write(limit time.Duration, step string, args ...string) transport.Command {
	c := read(step, args...)
	c.Mutates, c.Timeout = true, limit
	return c
}

// Status reads what is pending by the lists that the machine has. It does not even write apt's cache. The caller may shorten its Timeout.
func Status() transport.Command { return read("status") }

// Inspect is Status without State.Repositories. It is faster, because apt may use and rebuild its cache.
func Inspect() transport.Command { return read("inspect") }

// Refresh refreshes the package lists for a run, and then inspects the machine.
func Refresh(run string) transport.Command { return write(15*time.Minute, "refresh", run) }

// Download waits up to ten minutes for the package manager's lock, and fetches the updates. After a failure it deletes them again.
func Download() transport.Command { return write(time.Hour, "download") }

// Begin records the services and packages as the baseline, unless an unverified installation has left one. Start includes it.
func Begin() transport.Command { return write(2*time.Minute, "begin") }

// Start records the baseline like Begin, and detaches the installation, which first repairs an interrupted one. It starts nothing
// while an installation runs, or if one was started with the same token. So give each try its own token, such as the run and the time.
func Start(token string) transport.Command {
	return write(2*time.Minute, "start", "try-"+token, script())
}

// Repair is Start for a machine with apt, and only finishes what an interrupted dpkg has begun.
func Repair(token string) transport.Command {
	return write(2*time.Minute, "start", "try-"+token, script(), "repair")
}

// Poll waits up to ten seconds for the end of the installation. Send Start until it is answered, or Poll may find an older result.
func Poll() transport.Command { return read("poll") }

// Peek is for a machine that does not answer Poll. It asks neither the package manager nor the service manager.
func Peek() transport.Command { return read("peek") }

// HasEnded reports whether the answer to Peek shows that the installation has left its result.
func HasEnded(r transport.Result) bool {
	a, _ := parseAnswer(r, false) // An incomplete answer has no facts.
	return a.facts["ended"] != ""
}

// Observe reads the baseline, the services, the packages and what needs a restart.
func Observe() transport.Command { return read("observe") }

// Finish deletes the baseline and the downloaded archives. After a boot it notes again that the run, unless "", has refreshed the lists.
// With isPatched it writes the date: pass true if the machine is verified and nothing is kept back, even if it had no updates.
func Finish(run string, isPatched bool) transport.Command {
	if isPatched {
		return write(5*time.Minute, "finish", run, "patched")
	}
	return write(5*time.Minute, "finish", run, "unpatched")
}

// StepError is a failure that the machine has reported for Begin, Start, Repair or Finish.
type StepError struct {
	Complaint string
	// NoBaseline says that the baseline could not be recorded, so that nothing was started.
	NoBaseline bool
}

func (e *StepError) Error() string { return e.Complaint }

// ParseStep reads the answer to Begin, Start, Repair or Finish. A full disk is an *Obstacle, and most other failures a *StepError.
func ParseStep(r transport.Result) error {
	a, err := parseAnswer(r, true)
	if err != nil || a.succeeded("step") {
		return err
	}
	return cmp.Or[error](a.knownObstacle("step").orNil(), &StepError{a.complaint("step"), a.has("no-baseline")})
}

// ParseDownload reads the answer to Download. A failed download is an *Obstacle.
func ParseDownload(r transport.Result) error {
	a, err := parseAnswer(r, true)
	if err != nil || a.succeeded("step") {
		return err
	}
	return a.obstacle("step", DownloadFailed)
}

// answer is the output of a step.
type answer struct {
	sections, facts map[string]string
	manager         manager
}

const marker = "\n@@pxrun "

// parseAnswer fails for an incomplete answer, and for a machine that pxrun does not know.
func parseAnswer(r transport.Result, needsServices bool) (answer, error) {
	a := answer{sections: map[string]string{}}
	for _, part := range strings.Split("\n"+string(r.Stdout), marker)[1:] {
		name, text, _ := strings.Cut(part, "\n")
		if !a.has(name) { // The log comes last, and may contain anything.
			a.sections[name] = text
		}
	}
	if !a.has("facts") || !a.has("end") {
		cause := cmp.Or(r.Err(transport.Command{Script: "sh"}), errors.New("its output is incomplete"))
		return a, Explain(r, fmt.Errorf("a command in the machine has not finished: %w", cause))
	}
	a.facts = config.ParsePairs(a.sections["facts"], "=")
	var known bool
	a.manager, known = managers[Manager(a.facts["manager"])]
	switch lacksInit := needsServices && a.facts["init"] == ""; {
	case (!known || lacksInit) && a.isConfined():
		return a, errConfined
	case !known:
		return a, &Obstacle{NoManager, "it has none of apt, apk and dnf"}
	case lacksInit:
		return a, &Obstacle{NoServiceManager, "it runs neither systemd nor OpenRC, so its services cannot be verified"}
	}
	return a, nil
}

func (a answer) has(section string) bool {
	_, found := a.sections[section]
	return found
}

func (a answer) succeeded(section string) bool {
	return strings.TrimSpace(a.sections[section+"-exit"]) == "0"
}

// complaint is the cause of a failure in a section. Its first line stands alone.
func (a answer) complaint(section string) string {
	text := a.sections[section]
	if said := a.manager.complaints(text); said != "" {
		return said
	}
	lines := strings.Split(strings.TrimSpace(text), "\n")
	return cmp.Or(strings.TrimSpace(lines[len(lines)-1]), "a command has failed without a message")
}

// seconds reads a time in seconds since 1970. Anything else gives the zero time.
func seconds(text string) time.Time {
	n, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	if err != nil {
		return time.Time{}
	}
	return time.Unix(n, 0).UTC()
}
