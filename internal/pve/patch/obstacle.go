package patch

import (
	"errors"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// Reason is the last part of a problem such as patching:vm105:dead_repository. Callers may add their own.
type Reason string

// The reasons that this package finds.
const (
	NoAgent          Reason = "no_agent"
	Forbidden        Reason = "commands_forbidden"
	NoManager        Reason = "no_package_manager"
	NoServiceManager Reason = "no_service_manager"
	DeadRepository   Reason = "dead_repository"
	DownloadFailed   Reason = "download_failed"
	KeptBack         Reason = "kept_back"
	DiskFull         Reason = "disk_full"
	OtherRelease     Reason = "other_release"
	// Confined means that SELinux keeps the guest agent from the package manager.
	Confined Reason = "selinux"
	// Locked means that another program uses the package manager. Try again for some minutes before reporting it.
	Locked Reason = "locked"
	// Unresolved means that the package manager cannot say what it would install, as with unmet dependencies or without lists.
	Unresolved Reason = "unresolved"
	// InstallRefused means that the installation has failed before it changed a package.
	InstallRefused Reason = "install_refused"
)

// Obstacle is why a machine is "not patched".
type Obstacle struct {
	Reason Reason
	// Detail is a clause about the machine. Only its first line belongs in a row.
	Detail string
}

func (o *Obstacle) Error() string { return o.Detail }

func (o *Obstacle) orNil() error {
	if o == nil {
		return nil
	}
	return o
}

// ReasonOf returns the reason of the *Obstacle in an error, or "".
func ReasonOf(err error) Reason {
	if o, found := errors.AsType[*Obstacle](err); found {
		return o.Reason
	}
	return ""
}

var errNoShell = &Obstacle{NoManager, "it has no shell, and so none of apt, apk and dnf"}

var errConfined = &Obstacle{
	Confined, "SELinux does not let its guest agent run the package manager; to allow that, run in the VM: semanage permissive -a virt_qemu_ga_t",
}

// isConfined reports whether the command runs in the guest agent's SELinux domain, in a machine with a package manager.
// A pattern that has matched no file is left as it is.
func (a answer) isConfined() bool {
	return slices.ContainsFunc(strings.Fields(a.facts["confined"]), func(file string) bool { return !strings.Contains(file, "[") })
}

// Explain takes the results of guest.Exec. It returns an *Obstacle if the guest cannot run a shell, and otherwise err.
// NoAgent may pass, as during a boot or an update of the agent.
func Explain(r transport.Result, err error) error {
	if err == nil && r.Exit == 0 {
		return nil
	}
	said := strings.ToLower(string(r.Stderr))
	switch {
	case strings.Contains(said, "lxc-attach") && strings.Contains(said, `failed to exec "sh"`):
		return errNoShell
	case err == nil: // The command has run, so these are its own words.
	case containsAny(said, "has been disabled", "command is not allowed", "command guest-exec has not been found"):
		return &Obstacle{Forbidden, "its guest agent forbids commands (guest-exec)"}
	case strings.Contains(said, "failed to execute child process") && strings.Contains(said, "permission denied"):
		return &Obstacle{Forbidden, "its guest agent may not start a shell, as under SELinux"}
	case containsAny(said, "failed to execute child process", "failed to execute helper program"):
		return errNoShell
	case containsAny(said, "guest agent", "qga command", "qmp command 'guest-"):
		return &Obstacle{NoAgent, "its guest agent does not answer: " + strings.TrimSpace(string(r.Stderr))}
	}
	return Abridge(err)
}

// Abridge omits the script from an error that quotes a command of this package, so that the cause stays on its first line.
func Abridge(err error) error {
	if err == nil || !strings.Contains(err.Error(), script()) {
		return err
	}
	return abridgedError{err}
}

type abridgedError struct{ error }

func (e abridgedError) Error() string { return strings.ReplaceAll(e.error.Error(), script(), "…") }
func (e abridgedError) Unwrap() error { return e.error }

func containsAny(text string, parts ...string) bool {
	for _, part := range parts {
		if strings.Contains(text, part) {
			return true
		}
	}
	return false
}

var obstacleTitles = map[Reason]string{
	DeadRepository: "its package lists cannot be refreshed", DownloadFailed: "the download has failed", DiskFull: "its disk is full",
	Locked: "another program uses its package manager", Unresolved: "its updates cannot be determined", InstallRefused: "nothing was installed",
}

// obstacle explains the failure in a section, with the given reason unless the output shows a more exact one.
func (a answer) obstacle(section string, reason Reason) *Obstacle {
	if o := a.knownObstacle(section); o != nil {
		return o
	}
	return a.obstacleFor(section, reason)
}

func (a answer) knownObstacle(section string) *Obstacle {
	switch {
	case a.isConfined() && strings.Contains(a.sections[section], "Permission denied"):
		return errConfined
	case containsAny(a.sections[section], "No space left on device", "Disk quota exceeded", "enough free space", "more space needed", "more space on the"):
		return a.obstacleFor(section, DiskFull)
	case containsAny(a.complaint(section), "Could not get lock", "Unable to lock database", "Failed to obtain rpm transaction lock"):
		return a.obstacleFor(section, Locked)
	}
	return nil
}

func (a answer) obstacleFor(section string, reason Reason) *Obstacle {
	return &Obstacle{reason, obstacleTitles[reason] + ": " + a.complaint(section)}
}
