package system

import (
	"context"
	"fmt"
	"path"
	"strings"
	"sync/atomic"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/plan/ability"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// A person may have repaired a file between a failure and the resume, and the run's records cannot always show that.
// A resumed run therefore saves a copy before it overwrites a file that an earlier attempt has changed, and before it
// repeats a removal. See ADR 142.

// maxResumeCopy keeps copies of disk images from filling the root file system.
const maxResumeCopy = 64 << 20

// resumeCopyScript copies the file or tree $1, if it exists, into a new private directory, and prints the copy's path.
// The copy is never read as configuration there, and replaces no earlier copy.
var resumeCopyScript = safefile.Script("save a file before a resume overwrites it", `[ -f "$1" ] || [ -d "$1" ] || exit 0
top=/var/backups
[ -O /var ] || top=$HOME/.local/state
mounted "$top/pxrun" && mkdir -p "$top" && umask 077 && mkdir -p "$top/pxrun" || exit
folder=$(mktemp -d "$top/pxrun/resume.XXXXXXXX") || exit
if [ -d "$1" ]; then cp -a -- "$1" "$folder/" && sync -f -- "$folder/"
else replace "$folder/${1##*/}" <"$1"
fi || { rm -rf -- "$folder"; exit 1; }
settle "$top/pxrun" && printf '%s\n' "$folder/${1##*/}"`)

// overwrittenFile is a file whose content a change replaces, edits or removes.
type overwrittenFile struct {
	path string
	size int64
	// shared says that other hosts may see the same file.
	shared bool
	// hasBackup says that the task saves its own copy.
	hasBackup bool
	// isTree says that the path is a directory. size is then the sum of its files.
	isTree bool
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
	f.saveBefore(change)
}

// addRemovalCopy makes a removal save the path first, if the run has done this removal before. Somebody else may have put
// the present content there.
func (f overwrittenFile) addRemovalCopy(t module.Target, change *module.Change) {
	resumed, ok := t.(ability.Resumed)
	isRepeated := ok && resumed.RepeatsWork(t.Host().Name+"/"+f.path)
	if isRepeated && timesSeenAbsent(t, f.path).Load() == 0 {
		f.saveBefore(change)
	}
}

// noteAbsence records that this process has seen nothing at a path. Whatever appears there later is the run's own work,
// perhaps a temporary secret, so its removal must leave no copy.
func noteAbsence(t module.Target, file string, have state) {
	if have.kind == "absent" && have.unmounted == "" {
		timesSeenAbsent(t, file).Add(1)
	}
}

func timesSeenAbsent(t module.Target, file string) *atomic.Int64 {
	if keeper, counts := t.(ability.CounterKeeper); counts {
		return keeper.Counter("absences of " + t.Host().Name + "/" + path.Clean(file))
	}
	return new(atomic.Int64)
}

// saveBefore makes a change begin with the copy. If the copy fails, the change is not made.
func (f overwrittenFile) saveBefore(change *module.Change) {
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
		fix := "Move the file away, or set backup = true"
		if f.isTree {
			fix = "Move the directory away, or remove it yourself"
		}
		return fmt.Errorf("%s is unchanged, because it may have manual changes and is too large for an automatic copy. %s", f.path, fix)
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
