// Package exposure refuses to write a secret into a file that every user of a host can read.
//
// A file is public if its mode lets others read it, and all directories above it let others pass. Access for a group or
// by an ACL is somebody's choice, and does not count. So no file in /etc/pve is public.
package exposure

import (
	"context"
	"fmt"
	"io/fs"
	"path"
	"strings"
	"time"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/plan/accept"
	"github.com/pxrun/pxrun/internal/plan/checks"
	"github.com/pxrun/pxrun/internal/plan/permit"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/members"
)

// The permissions of other users.
const (
	OthersRead  fs.FileMode = 0o004
	othersEnter fs.FileMode = 0o001
	othersAll   fs.FileMode = 0o007
)

// File is a file that is about to be replaced, and will keep its mode.
type File struct {
	// Path has the links to its directory resolved.
	Path string
	// Mode is 0 if there is no file.
	Mode fs.FileMode
	// Directories are the modes of those above the file, by path. A missing directory has 0, and is expected to be open.
	Directories map[string]fs.FileMode
}

// modesScript prints the modes of the file $1 and of each directory above it, from the inside, and then the real directory.
// A link at $1 is replaced by a file with the mode of its target.
const modesScript = `# read who can open a file
dir=$(readlink -m -- "${1%/*}/") || exit
if [ -f "$1" ]; then stat -L -c %a -- "$1" || exit; else echo -; fi
d=${dir%/}
while [ -n "$d" ]; do if [ -d "$d" ]; then stat -c %a -- "$d" || exit; else echo -; fi; d=${d%/*}; done
printf '%s\n' "$dir"`

// Read inspects a path of a host.
func Read(ctx context.Context, t module.Target, host, name string) (File, error) {
	r, err := members.Exec(ctx, t, host, transport.Command{Script: modesScript, Argv: []string{name}, Timeout: 20 * time.Second})
	if err != nil {
		return File{}, fmt.Errorf("cannot find out who can read %s: %w", name, err)
	}
	return parse(name, string(r.Stdout))
}

func parse(name, out string) (File, error) {
	list, dir, found := strings.Cut(strings.TrimSuffix(out, "\n"), "\n/")
	dir = "/" + dir
	paths := []string{path.Join(dir, path.Base(name))}
	for ; dir != "/"; dir = path.Dir(dir) {
		paths = append(paths, dir)
	}
	unexpected := fmt.Errorf("cannot find out who can read %s: unexpected output: %q", name, out)
	lines := strings.Split(list, "\n")
	if !found || len(lines) != len(paths) {
		return File{}, unexpected
	}
	modes := map[string]fs.FileMode{}
	for i, line := range lines {
		mode, isMode := safefile.ParseMode(line)
		if !isMode && line != "-" {
			return File{}, unexpected
		}
		modes[paths[i]] = mode
	}
	f := File{Path: paths[0], Mode: modes[paths[0]], Directories: modes}
	delete(modes, f.Path)
	return f, nil
}

// IsPublic reports whether every user can read the file.
func (f File) IsPublic() bool {
	if strings.HasPrefix(f.Path, "/etc/pve/") { // also a file that is yet to be created, whose mode is only assumed
		return false
	}
	for _, mode := range f.Directories {
		if mode != 0 && mode&othersEnter == 0 {
			return false
		}
	}
	return f.Mode&OthersRead != 0
}

// Refuse returns the refusal to write a secret into the file, if the file is public and the problem is not accepted.
func (f File) Refuse(t module.Target, host string) error {
	if !f.IsPublic() {
		return nil
	}
	open, closed := safefile.FormatMode(f.Mode), safefile.FormatMode(f.Mode&^othersAll)
	r := &module.Refusal{
		Host: host, Gate: "write a secret to " + f.Path, Look: "ls -l " + transport.Words([]string{f.Path}),
		Saw:  fmt.Sprintf("the file has the mode %s, so every user of the host could read the secret", open),
		Want: "a file that other users cannot read, or an explicit mode",
	}
	r = module.WithFix(r, permit.Set("mode", closed).After("set ").Then(". Only the file's owner and group can then read the file"))
	if isAccepted(t, f.Path, r) {
		return nil
	}
	return module.WithOverride(r, permit.Set("mode", open))
}

// RefuseCopy returns the refusal to create the public file name from a private local file, unless the problem is accepted.
func RefuseCopy(t module.Target, host, source, name string) error {
	r := &module.Refusal{
		Host: host, Gate: "create " + name,
		Saw:  fmt.Sprintf("other users cannot read %s on this machine, but every user of the host could read its copy", source),
		Want: "an explicit mode, or a source that all users can read",
	}
	// A symbolic mode also suits a tree, whose programs must stay executable.
	r = module.WithFix(r, permit.Set("mode", "o-rwx").After("set ").Then(". Only the owner and the group can then read the files of this task"))
	if isAccepted(t, name, r) {
		return nil
	}
	return r
}

// isAccepted also gives the refusal its problem name.
func isAccepted(t module.Target, name string, r *module.Refusal) bool {
	return accept.RefuseProblem(t, accept.PolicyOf(t), checks.Problem{Check: "public_secret", Node: r.Host, Subject: name}, r) == nil
}
