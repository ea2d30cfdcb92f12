// Package guarded makes a change that can lock pxrun out. A guard on each node makes the change, and reverts it unless pxrun
// confirms it in time over a new connection. See docs/adr/guards.md#adr-61.
package guarded

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// DefaultWithin is how long a guard waits for the confirmation. The lease of a run outlasts it and the revert.
const DefaultWithin = 60 * time.Second

// File is a file that a trial replaces. A nil version means that there is no such file.
type File struct {
	Path string
	// Old is what the plan has read. The change is not made if the file differs.
	Old, New []byte
}

// Proof checks nodes over new connections, one for each node of the trial. It is repeated until it holds, its time is over, or
// it returns a module.Fatal error.
type Proof func(ctx context.Context, fresh map[string]transport.Conn) error

// Change is one guarded change.
type Change struct {
	// Name is a word of lower-case letters: "network".
	Name string
	// Nodes get a guard. Files outside /etc/pve belong to one node. Those in /etc/pve are written by the first, and every
	// node that applies them must be named.
	Nodes []string
	// Files are all in /etc/pve, or all outside.
	Files []File
	// Make, in place of Files, is a change of one node that pxrun makes over its own connection while the guard waits. Save runs
	// on the node before it, and keeps in the folder "saved" what Restore needs to undo it.
	Make func(ctx context.Context) error
	Save string
	// Activate runs on each node once the files are new, with sh -e. The change must be in effect when it returns.
	Activate string
	// Rescue lets the cluster form again without the old files. For files of /etc/pve it runs only where votes are missing or
	// /etc/pve cannot be written, and after a reboot. For others it runs before each revert.
	Rescue string
	// Restore puts the files that are there now into effect, and undoes Rescue. It must work whether or not Rescue has run.
	Restore string
	// Snapshot is a script that looks after running state which the files do not decide, if they are outside /etc/pve.
	// The guard calls it with "note" right before the change. With "compare" it writes nothing, and prints a line for each
	// difference from what it has noted. A revert is verified only if there is none. All scripts run in the trial's folder,
	// where Restore finds this one as "snapshot".
	Snapshot string
	// Within is the time from the start to the confirmation; 0 means DefaultWithin.
	Within time.Duration
	// Address is where a node is reached after the change, if that moves.
	Address map[string]string
	// Prove must hold before the confirmation, and Reverted after a revert. Either may be nil.
	Prove, Reverted Proof
}

// Run makes the change, proves it and confirms it. If the change was reverted and the old state is proved, the error is a
// *module.RevertedError. If it was never made, it is a *module.UntouchedError.
func Run(ctx context.Context, t module.Target, trial Change) error {
	trial.Within = cmp.Or(trial.Within, DefaultWithin)
	if err := trial.check(); err != nil {
		return module.Untouched(err)
	}
	r := newRun(t, trial)
	defer r.hangUp()
	if err := r.prepare(ctx); err != nil {
		return module.Untouched(err)
	}
	failure := r.try(ctx)
	if failure != nil {
		r.askToRevert(ctx, failure)
	}
	return r.conclude(ctx, failure)
}

var word = lazy.Compile(`^[a-z]+$`)

func (t Change) check() error {
	switch {
	case !word.MatchString(t.Name) || len(t.Nodes) == 0 || (len(t.Files) == 0) == (t.Make == nil):
		return errors.New("a guarded change needs a name, a node, and either files or a function")
	case t.shared() && t.Snapshot != "":
		return errors.New("a change in /etc/pve cannot have a snapshot")
	case !t.shared() && len(t.Nodes) > 1:
		return fmt.Errorf("%s: nodes that do not share a file must be changed one at a time", t.Name)
	}
	for _, f := range t.Files {
		if !path.IsAbs(f.Path) || inPmxcfs(f.Path) != t.shared() {
			return fmt.Errorf("%s: the paths of a guarded change must be absolute, and either all in /etc/pve or all outside /etc/pve", f.Path)
		}
	}
	return nil
}

func (t Change) shared() bool { return len(t.Files) > 0 && inPmxcfs(t.Files[0].Path) }

func inPmxcfs(file string) bool { return strings.HasPrefix(file, "/etc/pve/") }
