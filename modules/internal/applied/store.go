package applied

import (
	"context"
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// readFiles prints the lines of the records that match the pattern $1, each after its file's name and a colon. A run may
// remove a file during the read, so a failure is tried once more.
const readFiles = `# read the arguments that objects were created with
[ -d ` + Folder + ` ] || exit 0
cd ` + Folder + ` || exit
pattern=$1
for try in 1 2; do
	set -- $pattern
	[ -e "$1" ] || exit 0
	grep -H -e . -- "$@" || [ $? = 1 ] && exit 0
done
exit 2`

// Probe is the read that all tasks of a plan share.
func Probe() transport.Command { return transport.Command{Script: readFiles, Argv: []string{"*"}} }

// Read returns an object's record, which is empty if there is none. A plan reads all records at once.
func Read(ctx context.Context, t module.Target, node, object string) (Record, error) {
	r, read := For(object), Probe()
	if t.Performing() {
		read.Argv = []string{r.file}
	}
	texts, err := module.Remember(t, "applied "+node+" "+read.Argv[0], module.UntilWrite, func() (map[string]string, error) {
		result, err := members.Exec(ctx, t, node, read)
		texts := map[string]string{}
		for line := range strings.Lines(string(result.Stdout)) {
			file, entry, _ := strings.Cut(line, ":")
			texts[file] += entry
		}
		return texts, err
	})
	if err != nil {
		return r, fmt.Errorf("%s: cannot read %s: %w", node, Folder, err)
	}
	return r.parse(texts[r.file]), nil
}

func (r Record) writing() transport.Command {
	text := []byte(r.format())
	// Without -p, nothing is written to the mount point of a pmxcfs that is down.
	script := "[ -d " + Folder + " ] || mkdir " + Folder + " || [ -d " + Folder + " ] || exit 1\nrecord_tmp=$1.new.$$\n" + safefile.WriteRecord(text)
	return transport.Command{Script: script, Argv: []string{r.Path()}, Stdin: text, Mutates: true}
}

// Write stores the record. It is for the Apply of a change.
func (r Record) Write(ctx context.Context, t module.Target, node string) error {
	_, err := members.Run(ctx, t, node, "write "+r.Path(), r.writing())
	return err
}

// Remove deletes the record. It is for the Apply of a change.
func (r Record) Remove(ctx context.Context, t module.Target, node string) error {
	_, err := members.Run(ctx, t, node, "remove "+r.Path(), transport.Command{Argv: []string{"rm", "-f", r.Path()}})
	return err
}

// WriteAfterRun has an apply store the record, even one without changes. It is for a plan. Nothing is written if the file
// has changed since it was read.
func (r Record) WriteAfterRun(t module.Target, node string) {
	if r.format() == r.text || r.Empty() {
		return
	}
	c := r.writing()
	c.Script = `[ "$(grep -e . -- "$1" 2>/dev/null | sha256sum)" = "$2  -" ] || { cat >/dev/null; exit 0; }` + "\n" + c.Script
	c.Argv = append(c.Argv, fmt.Sprintf("%x", sha256.Sum256([]byte(r.text))))
	t.Memory().KeepBaseline(r.Path(), node, c)
}
