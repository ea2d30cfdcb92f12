package system

import (
	"bytes"
	"cmp"
	"context"
	_ "embed"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"strings"
	"unicode/utf8"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/base/textdiff"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

const (
	// compareLimit is up to which size texts are compared, and foldedLimit how much of them a plan carries.
	compareLimit = 8 << 20
	foldedLimit  = 1 << 20
	noDiff       = " (binary or too large for a diff; fetch the file to compare it)"
)

// markOfFile names the empty folder which says that $1 has held a secret. A later site may not know that secret any more.
// The mark of a file in /etc/pve or on a storage is shared, as the file is. $own is the place that only this host sees.
//
//go:embed file_mark.sh
var markOfFile string

// setMark marks the real path, so that it holds under every name of the file.
// It prints "own" if the shared place cannot be written, as without quorum.
var setMark = "# mark a file\n" + markOfFile + `mark_of "$(readlink -f -- "$1" || printf %s "$1")"
umask 077
mkdir -p "$mark" || { [ "$mark" != "$own" ] && mkdir -p "$own" && echo own; }`

// mark precedes the writing of a secret. A file that all may read is not written without it, if its content is known to
// be secret. A closed file gets the mark too, since it may be opened later.
func (c content) mark(ctx context.Context, t module.Target, file string, mode fs.FileMode) error {
	sensitive := t.Output().Sensitive() && c.given
	if hidden := c.secret || sensitive; !hidden || privateToPVE.MatchString(file) {
		return nil
	}
	r, err := run(ctx, t, transport.Command{Script: setMark, Argv: []string{path.Clean(file)}, Mutates: true})
	if err == nil {
		if r.Out() == "own" {
			t.Warn(t.Host().Name, "/etc/pve cannot be written, so only this node has a record that "+file+" contains a secret. "+
				"A later diff on another node may show the file's old content")
		}
		return nil
	}
	if open := mode == 0 || mode&0o004 != 0; open && c.secret {
		return module.Untouched(fmt.Errorf("cannot record that %s contains a secret: %w", file, err))
	}
	t.Warn(t.Host().Name, fmt.Sprintf("pxrun could not record that %s contains a secret. "+
		"If all users may read the file, a later diff shows its old lines: %v", file, err))
	return nil
}

// readOldFile prints a file's real path, then in one line its mode and those of the directories above it, or "secret",
// and with $2 its content.
var readOldFile = "# read a file for the diff\n" + markOfFile + readOldScriptFile

//go:embed file_read_old.sh
var readOldScriptFile string

var (
	privateToPVE = lazy.Compile(`^/etc/pve/(?:nodes/[^/]+/)?priv/`)
	// forAll matches the modes of a file that others may read, in directories that they may enter.
	forAll = lazy.Compile(`^\d*[4-7](?: \d*[1357])*$`)
)

// oldFile is what a change overwrites.
type oldFile struct {
	text []byte // nil if it is not text, or was not read
	// private says why its text is not shown; "" if it is.
	private string
}

func oldProbe(path string, withText bool) transport.Command {
	return transport.Command{Script: readOldFile, Argv: []string{path, yes(withText)}, Timeout: probeLimit}
}

// readOld inspects a file, and reads its text if that is wanted. One that does not exist has nothing private.
func readOld(ctx context.Context, t module.Target, path string, withText bool) (oldFile, error) {
	c := oldProbe(path, withText)
	r, err := lookAtPath(ctx, t, c)
	if err := cmp.Or(err, r.Err(c)); err != nil {
		return oldFile{}, fmt.Errorf("cannot read %s for the diff: %w", path, err)
	}
	return parseOld(r), nil
}

func parseOld(r transport.Result) oldFile {
	if len(r.Stdout) == 0 {
		return oldFile{}
	}
	resolved, rest, _ := strings.Cut(string(r.Stdout), "\n")
	modes, text, found := strings.Cut(rest, "\n")
	var old oldFile
	if privateToPVE.MatchString(resolved) || !onPmxcfs(resolved) && !forAll.MatchString(modes) { // all of /etc/pve is closed to others
		old.private = "not all users can read this file"
	}
	if modes == "secret" {
		old.private = "pxrun has written a secret to this file"
	}
	if found && isText([]byte(text)) {
		old.text = append([]byte{}, text...)
	}
	return old
}

func isText(text []byte) bool { return utf8.Valid(text) && !bytes.ContainsRune(text, 0) }

// without is an old text of the file without the private lines that the site does not declare.
func (o oldFile) without(text, declared string) string {
	return secret.Withhold(text, declared, func(string) string { return o.private })
}

// whole is the content if it is text that can be compared, and else nil.
func (c content) whole() []byte {
	if c.secret || c.remote != "" || c.size > compareLimit {
		return nil
	}
	from, err := c.open()
	if err != nil {
		return nil
	}
	defer from.Close()
	if text, err := io.ReadAll(from); err == nil && isText(text) {
		return text
	}
	return nil
}

// visible has people see the difference of two texts where a change has only their digests, and no private line.
// What saved plans compare stays as it is.
func (o oldFile) visible(before, after any, exists bool, text []byte) (shownBefore, shownAfter any) {
	was, is := o.without(string(o.text), string(text)), string(text)
	if !showable(o.text) || !showable(text) {
		was, is = textdiff.Fold(was, is, 2)
	}
	if text == nil || exists && o.text == nil || len(was)+len(is) > foldedLimit {
		return before, withContent(after, func(digest string) string { return digest + noDiff })
	}
	if exists {
		before = withContent(before, func(string) string { return was })
	}
	return before, withContent(after, func(string) string { return is })
}

// shownContent is the content that the Before or After of a file shows.
func shownContent(value any) string {
	shown := secret.Shown(value)
	if fields, several := shown.(map[string]any); several {
		shown = fields["content"]
	}
	content, _ := shown.(string)
	return content
}

// withContent shows the Before or After of a file with another content.
func withContent(value any, change func(content string) string) any {
	fields, several := value.(map[string]any)
	content, _ := value.(string)
	if several {
		content, _ = fields["content"].(string)
	}
	switch shown := change(content); {
	case shown == content:
		return value
	case several:
		fields = maps.Clone(fields)
		fields["content"] = shown
		return secret.ShowAs(value, fields)
	default:
		return secret.ShowAs(value, shown)
	}
}

// withholdLines takes the lines of a private file out of the change of an edit, unless the site declares them.
func withholdLines(ctx context.Context, t module.Target, c *module.Change, path, declared string) error {
	gone, ok := secret.Shown(c.Before).(string)
	if !ok {
		return nil
	}
	old, err := readOld(ctx, t, path, false)
	come, _ := secret.Shown(c.After).(string)
	if shown := old.without(gone, come+declared); shown != gone {
		c.Before = secret.ShowAs(c.Before, shown)
	}
	return err
}

func yes(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}
