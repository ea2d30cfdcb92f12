package guest

import (
	_ "embed"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/plan/gueststart"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

//go:embed start.sh
var startFile string

// StartFunc defines the shell function start_guest and its helpers. It also sets lock_timeout, the number of seconds for
// which a detached job waits for a lock, and locked_status, the exit status when a wait ends in vain.
var StartFunc = shellfile.Fill(startFile) +
	"\nlocked_status=" + strconv.Itoa(gueststart.LockedExit) +
	"\nlock_timeout=" + strconv.Itoa(int(gueststart.LockTimeout.Seconds())) + "\n"

// HAStartCommand asks the HA manager to start a guest, unless a running task has locked the guest. The manager would use
// up its attempts on that lock, and leave the guest in the state error.
func (g Guest) HAStartCommand(timeout time.Duration) transport.Command {
	return transport.Command{
		Script: StartFunc + `await_unlock "$1" "$2" && ha-manager set "$3" --state started`,
		Argv:   []string{g.Kind.Tool(), strconv.Itoa(g.ID), g.SID()}, Mutates: true, Timeout: timeout,
	}
}

// StartCommand starts a guest on its node with start_guest.
func (g Guest) StartCommand(timeout time.Duration) transport.Command {
	return transport.Command{
		Script: StartFunc + `start_guest "$1" "$2"`, Argv: []string{g.Kind.Tool(), strconv.Itoa(g.ID)}, Mutates: true, Timeout: timeout,
	}
}

// StartJobCommand is StartCommand or HAStartCommand for a detached job, which itself waits for a lock.
func (g Guest) StartJobCommand(timeout time.Duration) transport.Command {
	c := g.StartCommand(timeout)
	c.Script += ` "$lock_timeout"`
	if g.ByHA() {
		c = g.HAStartCommand(timeout)
		c.Script = StartFunc + `await_unlock "$1" "$2" "$lock_timeout" && ha-manager set "$3" --state started`
	}
	return c
}

// FailedOnLock reports whether Proxmox VE has refused an operation because of a guest's lock. It has no code for that.
func FailedOnLock(err error) bool {
	return err != nil && (strings.Contains(err.Error(), "is locked (") || strings.Contains(err.Error(), "can't lock file"))
}
