package system

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/safefile"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/modules/internal/forecast"
	"github.com/pxrun/pxrun/modules/internal/inuse"
	"github.com/pxrun/pxrun/modules/internal/login"
)

//go:embed file.md
var fileDoc string

type fileArgs struct {
	Path      string      `hcl:"path" doc:"The absolute path on the host."`
	State     string      `hcl:"state,optional" doc:"The desired state of the path." default:"file" oneof:"file directory link absent"`
	Content   secret.Text `hcl:"content,optional" doc:"The whole content, which may be secret."`
	Source    schema.Path `hcl:"source,optional" doc:"Local file or directory to copy."`
	Target    string      `hcl:"target,optional" doc:"The target of the symbolic link."`
	Mode      fileMode    `hcl:"mode,optional" doc:"Octal or symbolic permissions (default: unchanged; 0600 for new secrets)." example:"0644"`
	Owner     string      `hcl:"owner,optional" doc:"The user that owns the path (default: unchanged)."`
	Group     string      `hcl:"group,optional" doc:"The group that owns the path (default: unchanged)."`
	Parents   bool        `hcl:"parents,optional" doc:"Create missing parent directories." default:"false"`
	Backup    bool        `hcl:"backup,optional" doc:"Keep the old file as NAME.pxrun~." default:"false"`
	Force     bool        `hcl:"force,optional" doc:"Replace a link with a file, or the reverse." default:"false"`
	Validator string      `hcl:"validate,optional" doc:"A shell command that must accept the new content before it is written; %s is a temporary copy." example:"sshd -t -f %s"`

	// A resume compares the JSON of the arguments with that of older versions, hence omitzero.
	DirectoryMode fileMode `hcl:"directory_mode,optional" json:",omitzero" doc:"Permissions for a tree's directories, instead of \"mode\"." example:"0755"`
	Recursive     bool     `hcl:"recursive,optional" json:",omitzero" doc:"Remove a whole tree, or set its permissions." default:"false"`
	RemoteSource  string   `hcl:"remote_source,optional" json:",omitzero" doc:"Absolute path of a host's file to copy."`
	Overwrite     *bool    `hcl:"overwrite,optional" json:",omitzero" doc:"If false, write only a missing file. An existing file also keeps its mode and owner (default: true)."`

	AllowLost  []string `hcl:"allow_lost_logins,optional" oneof:"pxrun nodes migration unproved" doc:"SSH logins that may break: pxrun's, the nodes', only live migration's, or any under nftables."`
	AllowInUse []string `hcl:"allow_in_use,optional" doc:"Change the path although these items use it. Copy their names from the error message." example:"[\"account www-data\"]"`

	RunbookFile string `hcl:"-" json:"-"`
	Template    string `hcl:"-" json:"-"` // the local file from which Content was rendered
}

// Traits implements traits.Declarer.
func (fileArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:   traits.Files,
		Rank:    1,
		Effects: forecast.Files,
		Makes:   traits.Ref{Thing: traits.Path, In: "path"},
		Part:    traits.BeforeRestore,
	}
}

// Validate checks what the tags can't say.
func (a fileArgs) Validate() error {
	var errs []error
	wrong := func(at, format string, args ...any) {
		errs = append(errs, schema.At(at, fmt.Errorf(format, args...)))
	}
	switch {
	case !path.IsAbs(a.Path):
		wrong("path", "must be an absolute path")
	case a.Path == "/" || path.Clean(a.Path) != strings.TrimSuffix(a.Path, "/"):
		wrong("path", "must not be /, and must not contain double slashes or the path components \".\" and \"..\"")
	}
	hasText := a.hasContent()
	switch {
	case a.Content.Given() && a.Source != "":
		wrong("source", "set either content or source")
	case a.Source != "" && a.State == "directory": // the plan checks that the source is one
	case hasText && a.State != "file":
		wrong("state", "only a file can have content, but state is %s", a.State)
	}
	if a.Validator != "" && (!hasText || !strings.Contains(a.Validator, "%s")) {
		wrong("validate", "requires \"content\" or \"source\", and must contain %%s as a placeholder for the file to check")
	}
	errs = append(errs, a.validateCopyAndTree()...)
	if (a.State == "link") != (a.Target != "") {
		wrong("target", "this argument is required with state = \"link\", and not allowed otherwise")
	}
	if a.State == "link" && a.Mode != "" {
		wrong("mode", "a link has no mode of its own")
	}
	for at, name := range map[string]string{"owner": a.Owner, "group": a.Group} {
		if name != "" && !userName.MatchString(name) {
			wrong(at, "%q is not a valid user or group name", name)
		}
	}
	if onPmxcfs(a.Path) {
		if a.setsPermissions() {
			wrong("path", "/etc/pve sets modes and owners itself: omit the arguments \"mode\", \"owner\" and \"group\"")
		}
		if a.State == "link" {
			wrong("state", "/etc/pve does not support creating links")
		}
	}
	return errors.Join(errs...)
}

func (a fileArgs) validateCopyAndTree() (errs problems) {
	setsTree := a.Recursive && a.State == "directory" && a.Source == ""
	errs.add(a.Recursive && a.State != "absent" && !setsTree, "recursive",
		`requires state = "absent", or state = "directory" without a source; a source that is a directory is always copied recursively`)
	errs.add(setsTree && !a.setsPermissions(), "recursive", "requires an owner, a group or a mode; to create parent directories, set parents = true")
	errs.add(a.Recursive && a.Backup, "backup", `a whole directory cannot be backed up: remove either "backup" or "recursive"`)
	errs.add(a.DirectoryMode != "" && a.Source == "" && !setsTree, "directory_mode",
		`requires a source that is a directory, or "recursive"; use the argument "mode" for a single directory`)
	errs.add(a.keepsExisting() && !a.hasContent(), "overwrite", `requires "content", "source" or "remote_source"`)
	errs.add(a.keepsExisting() && a.Force, "force", "cannot be combined with overwrite = false, which replaces nothing")
	if a.RemoteSource != "" {
		errs.add(!plainPath(a.RemoteSource), "remote_source", `must be the absolute path of a file, without "." or ".." components`)
		errs.add(a.Content.Given() || a.Source != "", "remote_source", "set only one of content, source and remote_source")
	}
	return errs
}

func (a fileArgs) hasContent() bool {
	return a.Content.Given() || a.Source != "" || a.RemoteSource != ""
}

func (a fileArgs) setsPermissions() bool {
	return a.Mode+a.DirectoryMode != "" || a.Owner+a.Group != ""
}

func (a fileArgs) keepsExisting() bool { return a.Overwrite != nil && !*a.Overwrite }

// keeps reports whether overwrite = false leaves a path as it is.
func (a fileArgs) keeps(have state) bool {
	return a.keepsExisting() && a.State != "directory" && (have.kind == "file" || have.kind == "link")
}

var userName = lazy.Compile(`^[A-Za-z0-9_][A-Za-z0-9_.-]*\$?$`)

// onPmxcfs reports whether a path is in the file system that the cluster shares.
func onPmxcfs(p string) bool { return p == "/etc/pve" || strings.HasPrefix(p, "/etc/pve/") }

func newFile() module.Module {
	return module.Define(module.Spec{
		Name: "file", Summary: "Declare a file, directory or link, with its content, owner and mode", Doc: fileDoc,
	}, module.Funcs[fileArgs, fileResult]{
		Probes: func(t module.Target, a fileArgs) []module.Probe { return probesOf(t, login.Probe(), a.probe()) },
		Plan:   planFile,
		Read:   readFile,
	})
}

func planFile(ctx context.Context, t module.Target, a fileArgs) ([]module.Change, error) {
	if r := refuseFile(t.Host().Name, a); r != nil {
		return nil, r
	}
	want, err := a.content()
	if err != nil {
		return nil, err
	}
	if a.Content.Given() && !want.secret {
		want.privateSource = a.privateOrigin(t)
	}
	logins, err := login.New(ctx, t, a.AllowLost)
	if err != nil {
		return nil, err
	}
	have, err := readState(ctx, t, a.probe())
	if err != nil {
		return nil, err
	}
	if r := refuseFile(t.Host().Name, fileArgs{Path: have.path, State: a.State}); r != nil {
		return nil, r
	}
	noteAbsence(ctx, t, a.Path, have)
	if a.copiesTree() {
		return a.planCopy(ctx, t, logins, have)
	}
	if a.Recursive && a.State == "directory" {
		a.Path = path.Clean(a.Path)
		return a.planPermissions(ctx, t, logins, have)
	}
	if a, have, err = a.throughLink(ctx, t, have); err != nil {
		return nil, err
	}
	a.claim(t, have.path, want)
	if a.RemoteSource != "" && !a.keeps(have.afterPlanned(t, a.Path)) {
		if want, err = a.remoteContent(ctx, t); err != nil {
			return nil, err
		}
	}
	if a.Recursive {
		a.Path = path.Clean(a.Path)
		return a.planRemoval(ctx, t, logins, have)
	}
	return a.planPath(ctx, t, logins, have, want)
}

// planPath plans the change of one path, whose present state is have.
func (a fileArgs) planPath(ctx context.Context, t module.Target, logins *login.Guard, have state, want content) (_ []module.Change, err error) {
	if a.Validator != "" {
		if want.size > validateLimit {
			return nil, fmt.Errorf("%s is too large for validation, which supports up to 1 MiB: remove the \"validate\" argument", a.Path)
		}
	}
	if have, err = a.foresee(ctx, t, have, want); err != nil {
		return nil, err
	}
	if have.sum != want.sum {
		want = want.classified(t)
	}
	if err := a.refusePublicCopy(t, have, want); err != nil {
		return nil, err
	}
	keepsReaders := !a.Mode.decidesOnOthers()
	a.Mode = a.modeFor(have, want)
	todo, cleared, err := a.decide(ctx, t, have, want)
	if err != nil {
		return nil, err
	}
	if err := a.checkNeeds(ctx, t, have, todo); err != nil {
		return nil, err
	}
	appears := cmp.Or(have.doubt, a.mayAppear(t, have))
	coming := cmp.Or(cleared.coming, want.coming, appears, todo.guess(have), a.awaitsFolder(t, have))
	if appears != "" && a.State == "absent" && todo.nothing() {
		todo = fileWork{action: module.Delete, risk: lossOf(a), replace: true}
	}
	moved, err := a.moveCopy(ctx, t, have)
	if err != nil || todo.nothing() {
		return moved, err
	}
	if err := needWritable(t, todo.summary(a), have.path); err != nil && appears == "" {
		return nil, err
	}
	if todo.content && !todo.replace && (want.isConfidential() || a.mustStayPrivate(want)) && keepsReaders {
		doubt, err := refuseExposure(ctx, t, have.path, have.shared)
		if err != nil {
			return nil, err
		}
		coming = cmp.Or(coming, doubt)
	}
	before, after, err := todo.shown(ctx, t, have, a, want)
	if err != nil {
		return nil, err
	}
	host := t.Host().Name
	changes := []module.Change{{
		ID: host + "/" + a.Path, Host: host, Summary: todo.summary(a), Action: todo.action, Risk: todo.risk,
		Inputs: []any{a.State, a.Validator},
		Before: before, After: after, Predicted: coming, Impact: impactOfFile(a.Path),
		Apply: func(ctx context.Context, t module.Target) error { return todo.apply(ctx, t, a, have, want) },
	}}
	if have.shared && todo.happensOnce(a) {
		changes[0].Slots = slotOf(host, have.path, true)
	}
	changes[0].Intent = a.intent(have, todo, want)
	old := overwrittenFile{path: a.Path, sum: have.sum, size: have.size, shared: have.shared, hasBackup: a.Backup}
	if todo.overwritesFile(have) {
		old.addResumeCopy(t, &changes[0])
	} else if todo.removesFile(have) {
		old.addRemovalCopy(t, &changes[0])
	}
	if changes, err = guardPath(ctx, logins, cleared.keepKeys(t, changes), a.touches(have)); err != nil {
		return nil, err
	}
	return append(moved, changes...), nil
}

// decide compares, and refuses a write below an unmounted mount point and the removal of what is in use.
func (a fileArgs) decide(ctx context.Context, t module.Target, have state, want content) (todo fileWork, cleared clearance, err error) {
	var coming string
	switch {
	case a.State != "absent":
		if coming, err = needMount(t, "change "+a.Path, a.Path, have.unmounted); err != nil {
			return todo, cleared, err
		}
	case have.unmounted != "" && have.kind == "absent": // what lies on the disk beneath may be removed
		t.Warn(t.Host().Name, fmt.Sprintf("%s is not mounted, so %s may still exist", have.unmounted, a.Path))
	}
	todo, err = compareFile(have, a, want)
	rewritesKey := todo.content && have.mayBeKey
	if err != nil || (!todo.takes(have) && !rewritesKey) {
		return todo, clearance{coming: coming}, err
	}
	k := taking{gate: "remove " + a.Path, path: path.Clean(a.Path), users: (*inuse.Host).OfFile, allowed: a.AllowInUse}
	if a.State != "absent" {
		k.gate = "replace " + a.Path
	}
	if a.State == "link" && have.kind == "link" { // an account loses nothing if its home is switched, as /var/www often is
		k.users = func(h *inuse.Host, name string) []inuse.Use {
			return slices.DeleteFunc(h.OfFile(name), func(u inuse.Use) bool { return u.Kind == "account" })
		}
	}
	if !todo.takes(have) {
		k = rewriting(k.path, a.AllowInUse)
	}
	cleared, err = k.check(ctx, t)
	if _, refused := errors.AsType[*module.Refusal](err); refused && rewritesKey && want.differsOnlyInLineEnd(have) {
		have.sum, have.size = want.sum, want.size // the key stays as it is spelt
		todo, err = compareFile(have, a, want)
	}
	cleared.coming = cmp.Or(coming, cleared.coming)
	return todo, cleared, err
}

// differsOnlyInLineEnd reports whether a file has this text, with or without a final newline.
func (c content) differsOnlyInLineEnd(have state) bool {
	bare := strings.TrimRight(string(c.text), "\n")
	matches := func(text string) bool { return textContent([]byte(text), false).sum == have.sum }
	return bare != "" && (matches(bare) || matches(bare+"\n"))
}

type fileResult struct {
	State  string `hcl:"state" doc:"One of file, directory, link, other, absent."`
	Mode   string `hcl:"mode" doc:"Octal permissions; empty for links and missing paths."`
	Owner  string `hcl:"owner" doc:"The user that owns the path."`
	Group  string `hcl:"group" doc:"The group that owns the path."`
	Size   int64  `hcl:"size" doc:"The size of a file in bytes."`
	SHA256 string `hcl:"sha256" doc:"The SHA-256 checksum of the file."`
	Target string `hcl:"target" doc:"The target of the symbolic link."`
}

func readFile(ctx context.Context, t module.Target, a fileArgs) (fileResult, error) {
	have, err := readState(ctx, t, a.probe())
	if err != nil {
		return fileResult{}, err
	}
	mode := ""
	if have.mode != 0 {
		mode = safefile.FormatMode(have.mode)
	}
	return fileResult{have.kind, mode, have.owner, have.group, have.size, have.sum, have.target}, nil
}

// protectedFiles are written by their own procedures only: a careless write splits or stops the cluster.
var protectedFiles = []struct{ pattern, why, fix string }{
	{`^/etc/corosync/(corosync\.conf|authkey)$`, "this copy is written by pmxcfs, and changing it would separate the node from the cluster",
		"change the cluster with cluster_create, node_join and corosync_link"},
	{`^/etc/pve/corosync\.conf(\.new)?$`, "an error or a wrong config_version in this file would stop corosync on every node",
		"change the cluster with cluster_create, node_join and corosync_link"},
	{`^/etc/pve/priv/authorized_keys(/|$)`, "authentication in the cluster depends on this file",
		`manage root's keys with the "account" module: task "account" "root" { ssh_keys = [KEY] }`},
	{`^/etc/pve/priv/(authkey\.key|known_hosts|pve-root-ca\.(key|srl)|lock)(/|$)`, "authentication in the cluster depends on this file", "let Proxmox VE manage this file"},
	{`^(/etc/pve/priv|/var/lib)/pxrun-keys/`, "this file may be the last copy of a key", "delete the file manually once no data needs the key"},
	{`^/please-remove-proxmox-ve$`, "this file would let apt remove Proxmox VE", ""},
	{`^/var/lib/pve-cluster(/|$)`, "this path belongs to the pmxcfs database", ""},
}

var guestConfig = lazy.Compile(`^/etc/pve/(nodes/[^/]+/|local/)?(qemu-server|lxc)(/|$)`)

// refuseFile says no to files that reference §14 forbids to touch.
func refuseFile(host string, a fileArgs) error {
	for _, p := range protectedFiles {
		if regexp.MustCompile(p.pattern).MatchString(a.Path) {
			return &module.Refusal{Host: host, Gate: "change " + a.Path, Saw: p.why, Want: "another path", Look: "ls -l " + a.Path, Fix: p.fix}
		}
	}
	if a.State == "absent" && guestConfig.MatchString(a.Path) {
		return &module.Refusal{
			Host: host, Gate: "remove " + a.Path, Saw: "this file is the configuration of a guest. Without this file, the guest's disks would be orphaned",
			Want: "another path", Look: "ls -l " + a.Path, Fix: "remove the guest with qm destroy or pct destroy",
		}
	}
	return nil
}

// intent tells later tasks what they will find at the path.
func (a fileArgs) intent(have state, todo fileWork, want content) forecast.Several {
	e := a.asEdit(want)
	where := forecast.Path{File: a.Path, Real: have.path, Link: a.State == "link", Exact: e != nil || a.State == "directory"}
	values := forecast.Several{where, todo.leaves(have, a, want)}
	if e != nil {
		values = append(values, *e, e)
	}
	return values
}

// asEdit is what the task does to the text at its path; nil if that is not known.
func (a fileArgs) asEdit(want content) *edit {
	e := &edit{path: a.Path, secret: want.secret || want.privateSource != ""}
	switch {
	case a.State == "absent":
		e.change, e.own = func(string) (string, error) { return "", nil }, true
	case a.State != "file" || want.local != "" || want.remote != "":
		return nil
	case want.given:
		e.change = func(string) (string, error) { return string(want.text), nil }
	default:
		e.change = func(text string) (string, error) { return text, nil }
	}
	return e
}

// accessFiles matches the paths of files that decide who may log in, connect or act as root.
// A plan that leaves out the text of another file says that it cannot judge it.
var accessFiles = lazy.Compile(`ssh|authorized_keys|sudo|doas|polkit|cron|nftables|iptables|` +
	`^/etc/(pam|security|pve|exports|samba|sssd|nsswitch|hosts\.(allow|deny)|passwd|g?shadow|group|apt/(trusted|keyrings))`)

func impactOfFile(path string) module.Impact {
	if accessFiles.MatchString(path) {
		return module.Impact{Access: []string{"*"}}
	}
	return module.Impact{Access: []string{"mode", "owner", "group"}}
}
