package system

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// edit changes a part of a text file. It is kept as a function of the text, so that it can be made on whatever earlier
// tasks and other nodes leave. It is the Intent of its change; the zero value is that of a change that touches no file.
// The change of a file also carries a pointer to it, by which later edits tell it from others.
type edit struct {
	path    string
	summary string
	change  func(text string) (string, error)
	// own says that the file is pxrun's: its directory is created, and the file is removed when nothing is left in it.
	own      bool
	secret   bool
	mode     fs.FileMode
	user     string // who writes, if not root: a user's links must not lead root's write elsewhere
	validate string // a shell command that judges the new text in the file $1
	// before and after run around the write. restore takes before back if that or the write fails.
	before, after, restore transport.Command
	// confidential says that the edit itself adds a secret.
	confidential bool
	// refuseLateFile, if set, judges a file that the plan has not found, and that a parallel task has created since.
	refuseLateFile func(context.Context, module.Target, textFile) error
	// statedMode is the mode as the task has it.
	statedMode fileMode
}

// plan returns the change, if the file needs one.
func (e edit) plan(t module.Target, have textFile) ([]module.Change, error) {
	coming, err := needMount(t, e.summary, e.path, have.unmounted)
	if err != nil {
		return nil, err
	}
	have, earlier := have.afterPlanned(t)
	text, err := e.settled(have.text)
	if err != nil || text == have.text {
		return nil, err
	}
	if err := needWritable(t, e.summary, have.path); err != nil {
		return nil, err
	}
	host := t.Host().Name
	e.secret = e.secret || slices.ContainsFunc(earlier, func(other *edit) bool { return other.secret })
	if undoesOne(earlier, text) {
		t.Warn(host, fmt.Sprintf("this task and an earlier one undo each other's edits in %s, so every run changes the file", e.path))
	}
	intent := e
	intent.path = have.path
	c := module.Change{
		ID: host + "/" + e.path, Host: host, Summary: e.summary, Action: module.Update, Inputs: e.validate,
		Slots: slotOf(host, have.path, have.shared), Intent: intent, Apply: e.apply, Predicted: coming, Impact: impactOfFile(e.path),
	}
	if e.statedMode != "" {
		c.Summary += ", with the mode " + string(e.statedMode)
	}
	forecast.Add(&c, &intent)
	forecast.Add(&c, forecast.Path{File: e.path, Real: have.path, Exact: true})
	if e.own && text == "" {
		forecast.Add(&c, outcome{state: state{kind: "absent"}})
	}
	if c.Before, c.After = changedLines(have.text, text); e.secret {
		c.Before, c.After = nil, secret.Masked
	}
	return []module.Change{c}, nil
}

// settled makes the edit, and proves that making it again changes nothing.
func (e edit) settled(text string) (string, error) {
	once, err := e.change(text)
	if err != nil {
		return "", err
	}
	if len(once) > compareLimit {
		return "", fmt.Errorf("%s would grow beyond 8 MiB: replace the whole file with a file task", e.path)
	}
	if twice, err := e.change(once); err != nil || twice != once {
		return "", fmt.Errorf("%s would be changed again by every run: the task would repeat its edit on the already edited file", e.path)
	}
	return once, nil
}

// validateText runs the command $1 on a private copy of standard input.
const validateText = `# validate the new content
t=$(mktemp) || exit
trap 'rm -f "$t"' EXIT
cat >"$t" && sh -c "$1" sh "$t" 2>&1
`

// writeOwnFile replaces $1 by the $2 bytes of standard input. The user cannot keep the permissions of another's file, and
// sshd ignores a file that others may write.
var writeOwnFile = safefile.Script("write a user's file", `umask 077
mounted "${1%/*}" && mkdir -p "${1%/*}" || exit
if [ -O "$1" ] && [ -G "$1" ]; then replace "$1" "$2" go-w; else replace "$1" "$2" 600 '' /dev/null; fi`)

// apply reads the file again while the change holds its slot: another task or node may have written it since the plan.
func (e edit) apply(ctx context.Context, t module.Target) error {
	fresh := uncached(e.as(textProbe(e.path)))
	have, err := readText(ctx, t, e.path, fresh)
	if err != nil {
		return module.Untouched(err)
	}
	text, err := e.change(have.text)
	if err != nil || text == have.text {
		return module.Untouched(err)
	}
	if e.refuseLateFile != nil && have.exists {
		if err := e.refuseLateFile(ctx, t, have); err != nil {
			return module.Untouched(err)
		}
	}
	if err := e.check(ctx, t, text); err != nil {
		return module.Untouched(err)
	}
	if err = alter(ctx, t, e.before); err == nil {
		if err = e.write(ctx, t, have, text); err != nil {
			err = fmt.Errorf("cannot write %s: %w", e.path, err)
		}
	}
	if err == nil {
		return alter(ctx, t, e.after)
	}
	if failed := alter(context.WithoutCancel(ctx), t, e.restore); failed != nil {
		return errors.Join(err, failed)
	}
	return untouchedIf(ctx, err, func() bool {
		now, err := readText(ctx, t, e.path, fresh)
		onlyWrites := len(e.before.Argv) == 0 && e.before.Script == ""
		return err == nil && now == have && onlyWrites
	})
}

func (e edit) check(ctx context.Context, t module.Target, text string) error {
	if e.validate == "" || e.own && text == "" {
		return nil
	}
	r, err := look(ctx, t, transport.Command{Script: validateText, Argv: []string{e.validate}, Stdin: []byte(text), Mutates: true})
	if err != nil || r.Exit == 0 {
		return err
	}
	return fmt.Errorf("%s is unchanged, because its new content failed validation with exit %d: %s",
		e.path, r.Exit, strings.TrimSpace(string(r.Stdout)+string(r.Stderr)))
}

func (e edit) write(ctx context.Context, t module.Target, have textFile, text string) error {
	file := fileArgs{Path: have.path, Mode: octalMode(e.mode)}
	switch {
	case e.own && text == "":
		return fileArgs{Path: e.path}.change(ctx, t, "remove a path", removePath)
	case e.user != "":
		argv := []string{have.path, fmt.Sprint(len(text))}
		_, err := run(ctx, t, e.as(transport.Command{Script: writeOwnFile, Argv: argv, Stdin: []byte(text), Mutates: true}))
		return err
	case e.own && !have.exists:
		if err := file.change(ctx, t, "make the parent directories", makeParents); err != nil {
			return err
		}
	}
	written := textContent([]byte(text), e.secret)
	written.undeclaredSecret = e.confidential
	if have.exists && guestFile.MatchString(have.path) {
		return editGuestConfig(ctx, t, have, written)
	}
	return fileWork{replace: !have.exists}.put(ctx, t, file, written)
}

// as makes a script run as the edit's user.
func (e edit) as(c transport.Command) transport.Command {
	if e.user != "" {
		c.Argv, c.Script = slices.Concat([]string{"runuser", "-u", e.user, "--", "sh", "-c", c.Script, "sh"}, c.Argv), ""
	}
	return c
}

// mutate runs a program that changes the host.
func mutate(ctx context.Context, t module.Target, argv ...string) error {
	return alter(ctx, t, transport.Command{Argv: argv})
}

// alter runs a command that changes the host, if one is given.
func alter(ctx context.Context, t module.Target, c transport.Command) error {
	if len(c.Argv) == 0 && c.Script == "" {
		return nil
	}
	c.Mutates = true
	_, err := run(ctx, t, c)
	return err
}

// predict marks changes as predicted, if there is a reason.
func predict(changes []module.Change, why string) []module.Change {
	for i := range changes {
		if why != "" {
			changes[i].Predicted = why
		}
	}
	return changes
}

// plainPath reports whether a path is absolute, clean and not / itself.
func plainPath(p string) bool {
	return path.IsAbs(p) && p != "/" && path.Clean(p) == p && !strings.ContainsAny(p, "\r\n\x00")
}

// problems collects what is wrong with arguments.
type problems []error

func (p *problems) add(wrong bool, at, text string) {
	if wrong {
		*p = append(*p, schema.At(at, errors.New(text)))
	}
}
