package system

import (
	"context"
	_ "embed"
	"fmt"
	"io"
	"path"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// placeCopy defines `place_copy FILE`, for use after `unmounted`. $beside is the copy's name beside the file. $copy is
// another name if a copy beside it would be in effect, and else empty.
//
//go:embed file_backup.sh
var placeCopy string

// findPlace prints where the copy of $1 belongs, if not beside it in the directory $2.
var findPlace = "# find the place of a backup\n" + placeCopy + `real=$2; place_copy "$1"; printf '%s\n' "$copy"`

// backupScript keeps $2 as the copy of $1, and prints where if that is not beside it. $3 may change the copy's mode.
var backupScript = safefile.Script("keep a copy of a file", placeCopy+`mounted "${1%/*}" || exit
[ -f "$2" ] || exit 0
place_copy "$1"
if [ -n "$copy" ]; then
	mounted "${copy%/*}" && mkdir -p "${away%/pxrun/files}" && (umask 077 && mkdir -p "${copy%/*}") || exit
	echo "$copy"
fi
replace "${copy:-$beside}" '' "${3-}" '' "$2" <"$2" || exit
touch -r "$2" -- "${copy:-$beside}" 2>/dev/null
[ -z "$copy" ] || { rm -f -- "$beside" && settle "${beside%/*}"; }`)

// The scripts end when their work is on the disk. $1 is the path.
const (
	// makeParents makes each missing directory above the path.
	makeParents = `parents() {
	[ -d "$1/" ] || { parents "${1%/*}" && mkdir -p -- "$1" && settle "${1%/*}"; }
}
mounted "${1%/*}" && parents "${1%/*}"`
	// The next scripts succeed also if another host has just done the same on a shared file system.
	makeDirectory = `mounted "${1%/*}" || exit
complaint=$(mkdir -- "$1" 2>&1) || [ -d "$1" ] || { printf '%s\n' "$complaint" >&2; exit 1; }
settle "$real"`
	// makeSharedDirectory takes an owner and a mode. No other host sees the directory before it has them.
	makeSharedDirectory = beside + `mkdir -- "$new" || exit
trap '[ ! -d "$new" ] || rmdir -- "$new"' EXIT
if [ -n "$2" ]; then chown -- "$2" "$new" || exit; fi
if [ -n "$3" ]; then chmod "0$3" "$new" || exit; fi
complaint=$(mv -nT -- "$new" "$1" 2>&1)
[ -d "$1" ] || { printf '%s\n' "${complaint:-it is not a directory}" >&2; exit 1; }
settle "$real"`
	// makeLink takes a target and an owner. It makes the link beside its path and renames it, so that the path is never missing.
	makeLink = beside + `ln -s -- "$2" "$new" || exit
{ [ -z "$3" ] || chown -h -- "$3" "$new"; } && mv -fT -- "$new" "$1" || { rm -f -- "$new"; exit 1; }
settle "$real"`
	removePath = `complaint=$(if [ -d "$1" ] && [ ! -L "$1" ]; then rmdir -- "$1"; else rm -f -- "$1"; fi 2>&1) ||
{ [ ! -e "$1" ] && [ ! -L "$1" ] && { [ -x "${1%/*}/" ] || [ ! -e "${1%/*}" ]; }; } || { printf '%s\n' "$complaint" >&2; exit 1; }
settle "${1%/*}"`
	// beside sets $new to an unused name in the directory of the path.
	beside = `mounted "${1%/*}" && new=$(mktemp -u "$real/.pxrun.XXXXXXXX") || exit
`
	// setPermissions takes an owner and a mode. Only five digits clear the set-group-ID bit of a directory.
	setPermissions = `set -e
if [ -n "$2" ]; then chown -h -- "$2" "$1"; fi
if [ -n "$3" ]; then chmod "0$3" "$1"; fi
if [ -L "$1" ] || [ ! -r "$1" ]; then settle "${1%/*}"; else sync -- "$1" || sync -f -- "$1"; fi`
)

// apply brings a path from the state have into its own.
func (w fileWork) apply(ctx context.Context, t module.Target, a fileArgs, have state, want content) error {
	if have.shared && w.happensOnce(a) { // another host may have written the file since the plan
		now, err := readState(ctx, t, uncached(a.probe()))
		if err != nil {
			return module.Untouched(err)
		}
		if rest, err := compareFile(now, a, want); err != nil || rest.nothing() {
			return module.Untouched(err)
		}
	}
	return untouchedIf(ctx, w.perform(ctx, t, a, have, want), func() bool {
		now, err := readState(ctx, t, uncached(a.probe()))
		now.hasCopy, now.noFolder = have.hasCopy, have.noFolder
		return err == nil && now == have
	})
}

// perform does the work in as few commands as it can.
func (w fileWork) perform(ctx context.Context, t module.Target, a fileArgs, have state, want content) error {
	if w.content && a.Validator != "" {
		if err := a.check(ctx, t, want); err != nil {
			return module.Untouched(err)
		}
	}
	if a.Parents && w.action == module.Create {
		if err := a.change(ctx, t, "make the parent directories", makeParents); err != nil {
			return err
		}
	}
	if w.keepsCopy(a) {
		if err := a.keepCopy(ctx, t, a.Path, want.isConfidential() || a.mustStayPrivate(want)); err != nil {
			return module.Untouched(err)
		}
	}
	owner, bits := w.permissions(a)
	switch {
	case w.action == module.Delete:
		return a.change(ctx, t, "remove a path", removePath)
	case a.State == "link" && w.replace:
		return a.change(ctx, t, "make a link", makeLink, a.Target, owner)
	case a.State == "directory" && w.replace && have.shared && owner+bits != "":
		return a.change(ctx, t, "make a directory", makeSharedDirectory, owner, bits)
	case a.State == "directory" && w.replace:
		if err := a.change(ctx, t, "make a directory", makeDirectory); err != nil {
			return err
		}
	case w.content && want.remote != "":
		return w.copyOnHost(ctx, t, a, want)
	case w.content && have.kind == "file" && guestFile.MatchString(have.path):
		return replaceGuestConfig(ctx, t, have, want)
	case w.content || w.replace:
		return w.put(ctx, t, a, want)
	case w.mode: // older versions did not mark a closed file
		if err := want.mark(ctx, t, a.Path, a.Mode.bits()); err != nil {
			return err
		}
	}
	if owner+bits == "" {
		return nil
	}
	return a.change(ctx, t, "set the permissions", setPermissions, owner, bits)
}

// moveCopy plans to move a copy that an older version left where it is in effect, if there is one.
func (a fileArgs) moveCopy(ctx context.Context, t module.Target, have state) ([]module.Change, error) {
	if !have.hasCopy {
		return nil, nil
	}
	r, err := run(ctx, t, transport.Command{Script: findPlace, Argv: []string{path.Clean(a.Path), path.Dir(have.path)}})
	if err != nil || r.Out() == "" {
		return nil, err
	}
	host, old := t.Host().Name, a.Path+".pxrun~"
	return []module.Change{{
		ID: host + "/" + old, Host: host, Action: module.Update,
		Intent:  forecast.Several{edit{}, forecast.Path{File: old, Real: have.path + ".pxrun~"}, outcome{state: state{kind: "absent"}}},
		Summary: fmt.Sprintf("move the backup %s to %s, where it has no effect", old, path.Dir(r.Out())),
		Apply:   func(ctx context.Context, t module.Target) error { return a.keepCopy(ctx, t, old, false) },
	}}, nil
}

// keepCopy keeps a file as the copy of the path, and says where if that is not beside it. The old version of a
// confidential content may hold the same secret, so other users cannot read its copy.
func (a fileArgs) keepCopy(ctx context.Context, t module.Target, from string, confidential bool) error {
	argv := []string{a.Path, from}
	if confidential {
		argv = append(argv, "o-rwx")
	}
	r, err := run(ctx, t, transport.Command{Script: backupScript, Argv: argv, Mutates: true})
	if err != nil {
		return fmt.Errorf("%s: %w", a.Path, err)
	}
	if r.Out() != "" {
		t.Log(t.Host().Name, "the old file is kept as "+r.Out()+", because a copy in the same directory would be read as configuration")
	}
	return nil
}

// validateLimit bounds the content that is held in memory for validate.
const validateLimit = 1 << 20

// check has the host judge the new content.
func (a fileArgs) check(ctx context.Context, t module.Target, want content) error {
	from, err := want.open()
	if err != nil {
		return err
	}
	defer from.Close()
	text, err := io.ReadAll(from)
	if err != nil {
		return err
	}
	if a.mustStayPrivate(want) { // A validator quotes the line that it rejects.
		t.Output().Secrets().AddPrivateFile(want.privateSource, string(text))
	}
	return edit{path: a.Path, validate: placeholder.Replace(a.Validator)}.check(ctx, t, string(text))
}

// put sends the content, with mode and owner in the same step: a secret is never readable by others for a moment.
func (w fileWork) put(ctx context.Context, t module.Target, a fileArgs, want content) error {
	conn, err := t.Conn(ctx, t.Host().Name)
	if err != nil {
		return err
	}
	from, err := want.open()
	if err != nil {
		return err
	}
	defer from.Close() //nolint:errcheck // only read
	f := transport.File{Path: a.Path, Mode: a.newMode(w, want), Owner: a.Owner, Group: a.Group, Content: from, Size: want.size}
	if err := want.mark(ctx, t, a.Path, f.Mode); err != nil {
		return err
	}
	if err := conn.Put(ctx, f); err != nil {
		if r, failed := look(ctx, t, exists(path.Dir(a.Path))); failed == nil && r.Exit == 1 {
			return module.Untouched(fmt.Errorf("the directory %s does not exist: correct the path, or create it "+
				"with a file task that has parents = true", path.Dir(a.Path)))
		}
		return fmt.Errorf("cannot write %s: %w", a.Path, err)
	}
	t.Memory().NoteWritten(a.Path, want.sum)
	return nil
}

// permissions are the owner and the mode to set, for chown and chmod. Either may be "".
func (w fileWork) permissions(a fileArgs) (owner, bits string) {
	if (w.owner || w.replace) && (a.Owner != "" || a.Group != "") {
		owner = a.Owner
		if a.Group != "" {
			owner += ":" + a.Group
		}
	}
	if (w.mode || w.replace || owner != "") && a.Mode != "" {
		bits = string(a.Mode)
	}
	return owner, bits
}

// change runs a script on the path.
func (a fileArgs) change(ctx context.Context, t module.Target, title, script string, args ...string) error {
	c := transport.Command{Script: safefile.Script(title, script), Argv: append([]string{path.Clean(a.Path)}, args...), Mutates: true}
	if _, err := run(ctx, t, c); err != nil {
		return fmt.Errorf("%s: %w", a.Path, err)
	}
	return nil
}
