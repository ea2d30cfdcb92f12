package system

import (
	"context"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/plan/ability"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// A person may have repaired a file between a failure and the resume, and the run's records cannot always show that.
// A resumed run therefore saves a copy before it overwrites a file that an earlier attempt has changed. See ADR 142.

// maxResumeCopy keeps copies of disk images from filling the root file system.
const maxResumeCopy = 64 << 20

// resumeCopyScript copies the file $1, if it exists, into a new private directory, and prints the path of the copy.
// The copy is never read as configuration there, and replaces no earlier copy.
var resumeCopyScript = safefile.Script("save a file before a resume overwrites it", `[ -f "$1" ] || exit 0
top=/var/backups
[ -O /var ] || top=$HOME/.local/state
mounted "$top/pxrun" && mkdir -p "$top" && umask 077 && mkdir -p "$top/pxrun" || exit
folder=$(mktemp -d "$top/pxrun/resume.XXXXXXXX") || exit
replace "$folder/${1##*/}" <"$1" || { rmdir "$folder"; exit 1; }
settle "$top/pxrun" && printf '%s\n' "$folder/${1##*/}"`)

// overwrittenFile is a file whose content a change replaces or edits.
type overwrittenFile struct {
	path string
	size int64
	// shared says that other hosts may see the same file.
	shared bool
	// hasBackup says that the task saves its own copy.
	hasBackup bool
}

// needsResumeCopy reports whether an earlier attempt of the run has begun a change of the file. The ID of such a change
// is the host, a slash and the absolute path, followed by "[ITEM]" in a loop.
func (f overwrittenFile) needsResumeCopy(t module.Target) bool {
	resumed, ok := t.(ability.Resumed)
	return ok && resumed.HasEarlierChange(func(id string) bool {
		host, item, hasPath := strings.Cut(id, "/"+f.path)
		isSamePath := hasPath && (item == "" || item[0] == '[')
		return isSamePath && (f.shared || host == t.Host().Name)
	})
}

// addResumeCopy makes a change save the file first, if a person may have repaired the file.
func (f overwrittenFile) addResumeCopy(t module.Target, change *module.Change) {
	if !f.needsResumeCopy(t) {
		return
	}
	if f.size > maxResumeCopy && f.hasBackup {
		return
	}
	overwrite := change.Apply
	change.Apply = func(ctx context.Context, t module.Target) error {
		if err := f.saveResumeCopy(ctx, t); err != nil {
			return module.Untouched(err)
		}
		return overwrite(ctx, t)
	}
}

// saveResumeCopy saves the file once in each resume. Later changes find only what the resume itself has written.
func (f overwrittenFile) saveResumeCopy(ctx context.Context, t module.Target) error {
	host := t.Host().Name
	counter := "resume copies of " + host + "/" + f.path
	keeper, counts := t.(ability.CounterKeeper)
	if counts && keeper.Counter(counter).Load() > 0 {
		return nil
	}
	if f.size > maxResumeCopy {
		return fmt.Errorf("%s is unchanged, because it may have manual changes and is too large for an automatic copy. "+
			"Move the file away, or set backup = true", f.path)
	}
	r, err := run(ctx, t, transport.Command{Script: resumeCopyScript, Argv: []string{f.path}, Mutates: true})
	if err != nil {
		return fmt.Errorf("%s is unchanged, because it may have manual changes and a copy could not be saved: %w", f.path, err)
	}
	if counts {
		keeper.Counter(counter).Add(1)
	}
	if saved := r.Out(); saved != "" {
		t.Warn(host, "the resume changes "+f.path+" again. In case you have edited it, a copy is saved as "+saved)
	}
	return nil
}
