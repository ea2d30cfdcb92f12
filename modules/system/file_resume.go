package system

import (
	"context"
	_ "embed"
	"fmt"
	"path"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// A person may have repaired a file between a failure and the resume, and the run's records cannot always show that.
// A resumed run therefore saves a copy before it overwrites a file that an earlier attempt has changed, and before it
// repeats a removal. See ADR 142.

// maxResumeCopy keeps copies of disk images from filling the root file system.
const maxResumeCopy = 64 << 20

// resumeCopyScript copies the file or tree $1, if it exists, into a new private directory, and prints the copy's path.
// The copy is never read as configuration there, and replaces no earlier copy.
var resumeCopyScript = safefile.Script("save a file before a resume overwrites it", shellfile.Fill(resumeCopyFile))

//go:embed file_resume.sh
var resumeCopyFile string

// overwrittenFile is a file whose content a change replaces, edits or removes.
type overwrittenFile struct {
	path string
	// sum is the digest of the present content, or "".
	sum string
	// size is the sum of all files if the path is a directory.
	size int64
	// shared says that other hosts may see the same file.
	shared bool
	// hasBackup says that the task saves its own copy.
	hasBackup bool
	// isRemoved says that the change removes the path.
	isRemoved bool
}

// needsResumeCopy reports whether an earlier attempt of the run has begun a change of the file. The ID of such a change
// is the host, a slash and the absolute path, followed by "[ITEM]" in a loop.
func (f overwrittenFile) needsResumeCopy(t module.Target) bool {
	return t.Memory().HasEarlierChange(func(id string) bool {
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
	isRepeated := t.Memory().RepeatsWork(t.Host().Name + "/" + f.path)
	if !isRepeated {
		return
	}
	f.isRemoved = true
	f.saveBefore(change)
}

// wasCreatedDuringResume reports whether the resume has seen the path absent, and the path is newer than the resume.
// The absence alone is no proof, because a mount or a link can reveal old data.
func (f overwrittenFile) wasCreatedDuringResume(ctx context.Context, t module.Target) bool {
	since := absentSince(t, f.path).Load()
	return since > 0 && readUnixTime(ctx, t, "stat", "-c", "%Z", "--", f.path) >= since
}

// noteAbsence records that a resume has seen nothing at a path. To save round trips, it reads each host's clock only once.
func noteAbsence(ctx context.Context, t module.Target, file string, have state) {
	isAbsent := have.kind == "absent" && have.unmounted == ""
	if !isAbsent || !followsEarlierWork(t, file) {
		return
	}
	firstAbsence := t.Memory().Counter("first absence on " + t.Host().Name)
	if firstAbsence.Load() == 0 {
		firstAbsence.CompareAndSwap(0, readUnixTime(ctx, t, "date", "+%s"))
	}
	absentSince(t, file).Store(firstAbsence.Load())
}

// followsEarlierWork reports whether an earlier attempt of the run has done this task, or has changed anything.
func followsEarlierWork(t module.Target, file string) bool {
	anyChange := func(string) bool { return true }
	return t.Memory().HasEarlierChange(anyChange) || t.Memory().RepeatsWork(t.Host().Name+"/"+file)
}

// absentSince holds the time that noteAbsence has recorded for a path, or 0.
func absentSince(t module.Target, file string) *atomic.Int64 {
	return t.Memory().Counter("absence of " + t.Host().Name + "/" + path.Clean(file))
}

// readUnixTime runs a command that prints a time in seconds. After a failure it returns 0, which causes a copy.
func readUnixTime(ctx context.Context, t module.Target, argv ...string) int64 {
	r, err := run(ctx, t, transport.Command{Argv: argv})
	if err != nil {
		return 0
	}
	seconds, _ := strconv.ParseInt(r.Out(), 10, 64) // other output also yields 0
	return seconds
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
	if f.isRemoved && f.wasCreatedDuringResume(ctx, t) { // it may be a temporary secret, which must leave no copy
		return nil
	}
	host := t.Host().Name
	handled := t.Memory().Counter("resume copies of " + host + "/" + f.path)
	if t.Memory().HasWritten(f.path, f.sum) { // it has no repair, and may be a temporary secret
		handled.Add(1)
	}
	if handled.Load() > 0 {
		return nil
	}
	if f.size > maxResumeCopy {
		return fmt.Errorf("%s is unchanged, because it may have manual changes and is too large for an automatic copy. "+
			"Move it away or make the change yourself, then resume again", f.path)
	}
	r, err := run(ctx, t, transport.Command{Script: resumeCopyScript, Argv: []string{f.path}, Mutates: true})
	if err != nil {
		return fmt.Errorf("%s is unchanged, because it may have manual changes and a copy could not be saved: %w", f.path, err)
	}
	handled.Add(1)
	if saved := r.Out(); saved != "" {
		t.Warn(host, "the resume changes "+f.path+" again. In case you have edited it, a copy is saved as "+saved)
	}
	return nil
}
