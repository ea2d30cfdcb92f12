package patch

import (
	"errors"
	"fmt"

	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Observation compares a machine with its baseline.
type Observation struct {
	// Begun says that the machine has a baseline. Without one, Before and Packages are empty.
	Begun bool
	// Before and Now are the services. A caller that writes no baseline may set Before to an earlier Now, and Rebooted.
	Before, Now Services
	// Rebooted says that the machine has booted since the baseline.
	Rebooted bool
	// Packages are the differences of the package database from the baseline. They have no mark for security.
	Packages []Package
	// Changed says that there is a difference. It is also true for the baseline of an older release, which lists no packages.
	Changed bool
	// Unfinished names the packages that are half installed.
	Unfinished []string
	Restarts
}

// ParseObservation reads the answer to Observe.
func ParseObservation(r transport.Result) (Observation, error) {
	a, err := parseAnswer(r, true)
	if err != nil {
		return Observation{}, err
	}
	return a.observation()
}

// observation also returns the packages if only the services cannot be read.
func (a answer) observation() (Observation, error) {
	unread := func(section string) error {
		if a.succeeded(section) {
			return nil
		}
		return fmt.Errorf("the %s cannot be read: %s", section, a.complaint(section))
	}
	if err := unread("packages"); err != nil {
		return Observation{}, err
	}
	installed := a.manager.installed(a.sections["packages"])
	o := Observation{
		Begun: a.has("before-services"), Rebooted: a.has("rebooted"), Unfinished: unfinished(installed), Restarts: a.restarts(),
		Before: parseServices(a.facts["init"], a.sections["before-services"], seconds(a.sections["before-time"])),
		Now:    parseServices(a.facts["init"], a.sections["services"], seconds(a.facts["now"])),
	}
	if o.Changed = o.Begun; a.has("before-packages") {
		o.Packages = difference(a.manager.installed(a.sections["before-packages"]), installed)
		o.Changed = len(o.Packages) > 0
	}
	return o, unread("services")
}

// Installation is the progress of the detached installation.
type Installation struct {
	// Ended says that the installation no longer runs. Only then are the other fields set.
	Ended bool
	// Lost says that it has left no result: it was killed or never started, or the machine has booted.
	Lost bool
	// Failure is nil after a success. It is an *Obstacle if the package database is unchanged, as when dpkg has restored the old
	// package on a full disk. A package's script may still have stopped a service then, so use a Watch before Finish.
	// Otherwise it is ErrBroken if the package manager has reported a failure, and a plain error if the installation is lost.
	Failure error
	// Observation is the first one for a Watch.
	Observation
}

// ParseInstallation reads the answer to Poll. After an error, poll again. Ended is then true if only the machine's health is unknown,
// and Failure and Packages are set if the packages could be read.
func ParseInstallation(r transport.Result) (Installation, error) {
	a, err := parseAnswer(r, true)
	if ReasonOf(err) != "" { // A program may be missing while its package is replaced.
		return Installation{}, fmt.Errorf("the installation cannot be read: %s", err.Error())
	}
	if err != nil || a.has("running") {
		return Installation{}, err
	}
	o, err := a.observation()
	if !a.succeeded("packages") {
		return Installation{Ended: true}, err
	}
	exit := config.ParsePairs(a.sections["result"], "=")["pxrun-exit"]
	job := Installation{Ended: true, Lost: exit == "", Observation: o}
	const lost = "the installation has ended without a result"
	switch {
	case exit == "0" && !containsAny(a.sections["log"], a.manager.hiddenFailures...):
	case job.Lost && o.Changed:
		job.Failure = errors.New(lost)
	case job.Lost:
		job.Failure = &Obstacle{InstallRefused, obstacleTitles[InstallRefused] + ": " + lost}
	case o.Changed:
		job.Failure = fmt.Errorf("%w: %s has failed: %s", ErrBroken, a.facts["manager"], a.complaint("log"))
	default:
		job.Failure = a.obstacle("log", InstallRefused)
	}
	return job, err
}
