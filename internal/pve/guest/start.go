package guest

import (
	_ "embed"
	"strconv"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// StartFunc defines the shell function start_guest, which waits for the locks of other tasks.
//
//go:embed start.sh
var StartFunc string

// StartCommand starts a guest on its node with start_guest.
func (g Guest) StartCommand(timeout time.Duration) transport.Command {
	return transport.Command{
		Script: StartFunc + `start_guest "$1" "$2"`, Argv: []string{g.Kind.Tool(), strconv.Itoa(g.ID)}, Mutates: true, Timeout: timeout,
	}
}

// FailedOnLock reports whether Proxmox VE has refused an operation because of a guest's lock. It has no code for that.
func FailedOnLock(err error) bool {
	return err != nil && (strings.Contains(err.Error(), "is locked (") || strings.Contains(err.Error(), "can't lock file"))
}
