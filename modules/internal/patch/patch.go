// Package patch holds the commands with which guest_upgrade works inside a guest, and judges their output. It does no I/O.
package patch

import (
	_ "embed"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/apt"
)

//go:embed guest.sh
var script string

// Read returns a step of guest.sh that changes nothing. It passes the environment in which apt asks no questions, because
// neither pct nor the agent takes one.
func Read(step string) transport.Command {
	words, env := []string{"env"}, apt.Get().Env
	for _, name := range slices.Sorted(maps.Keys(env)) {
		words = append(words, name+"="+env[name])
	}
	return transport.Command{Argv: append(words, "sh", "-c", script, "sh", step), Timeout: 2 * time.Minute}
}

// Write returns a step of guest.sh that changes the guest.
func Write(step string, args ...string) transport.Command {
	return transport.Command{Argv: append(Read(step).Argv, args...), Mutates: true, Timeout: time.Hour}
}

// Unavailable is the reason why a guest cannot be upgraded now, although nothing has failed.
type Unavailable string

// The reasons.
const (
	Stopped Unavailable = "it is not running"
	NoAgent Unavailable = "its guest agent does not answer, or cannot run a shell"
	NoApt   Unavailable = "it has no apt, or no systemd"
)

func (u Unavailable) Error() string { return string(u) }

// State is the output of the step "state".
type State struct {
	// Updates are the names of the packages that an upgrade would install.
	Updates []string
	ListAge time.Duration
	// AwaitsRefresh says that this run has not yet tried to refresh the package lists. Current says that Updates is complete.
	AwaitsRefresh, Current bool
	// Unfinished names the packages that dpkg has left half installed.
	Unfinished string
	// Begun says that an installation has begun, and is not verified.
	Begun       bool
	NeedsReboot bool
}

// ParseState reads the output of the step "state" for a run.
func ParseState(output, run string) (State, error) {
	values := config.ParsePairs(output, "=")
	if values["apt"] == "missing" {
		return State{}, NoApt
	}
	seconds, err := strconv.Atoi(values["age"])
	refreshedBy, failure, _ := strings.Cut(values["refreshed"], " ")
	refreshed := run != "" && refreshedBy == run
	return State{
		Updates: slices.Sorted(maps.Keys(apt.ParseSimulation(output).Installs)), ListAge: time.Duration(seconds) * time.Second,
		AwaitsRefresh: !refreshed, Current: refreshed && failure == "" && values["simulated"] != "",
		Unfinished: values["unfinished"], Begun: values["begun"] != "", NeedsReboot: values["reboot"] != "",
	}, err
}

// NeedsInstallation reports whether dpkg has work to do, or its earlier work is not verified.
func (s State) NeedsInstallation() bool {
	return len(s.Updates) > 0 || s.Unfinished != "" || s.Begun
}

// Installation is the output of the step "poll".
type Installation struct {
	// Ended says that apt has ended by itself, and Lost that its unit is gone without a result.
	Ended, Lost bool
	// Changed says that dpkg has begun to unpack, configure or remove a package.
	Changed bool
	// Failure is apt's error.
	Failure error
}

var dpkgWork = lazy.Compile(`(?m)^(Unpacking|Setting up|Removing) `)

// ParseInstallation reads the output of the step "poll".
func ParseInstallation(output string) Installation {
	values := config.ParsePairs(output, "=")
	exit, err := strconv.Atoi(values["pxrun-exit"])
	if err != nil {
		return Installation{Lost: values["unit"] == "inactive" || values["unit"] == "failed"}
	}
	log := transport.Result{Exit: exit, Stdout: []byte(output)}
	return Installation{Ended: true, Changed: dpkgWork.MatchString(output), Failure: apt.Error(log, apt.Get())}
}
