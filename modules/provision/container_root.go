package provision

// This file sets root's password and keys in an existing container. Proxmox VE takes them only with an image.

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"al.essio.dev/pkg/shellescape"
	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/internal/plan/sitegate"
	"github.com/pxrun/pxrun/internal/pve/guest"
	"github.com/pxrun/pxrun/internal/pve/guestconf"
	"github.com/pxrun/pxrun/internal/pve/sshkey"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/modules/internal/applied"
	"github.com/pxrun/pxrun/modules/internal/members"
)

//go:embed container_root.sh
var rootScript string

// The names of the arguments.
const (
	rootPassword = "password"
	rootKeys     = "ssh_keys"
)

// rootCredentials are the declared password and keys of a container's root user.
type rootCredentials struct {
	secret secret.String
	// lines are the keys. hasKeys is also true for an empty list.
	lines   []string
	hasKeys bool
}

func (c rootCredentials) declared() bool { return !c.secret.Empty() || c.hasKeys }

func (c rootCredentials) password() applied.Argument {
	return applied.Argument{Name: rootPassword, Value: c.secret.Reveal(), Secret: true}
}

func (c rootCredentials) keys() applied.Argument {
	if !c.hasKeys {
		return applied.Argument{Name: rootKeys}
	}
	return applied.Argument{Name: rootKeys, Value: cmp.Or(guestconf.KeyAccess(c.lines), "none")}
}

// rotated is the entry of a credential that has changed since the creation. Plans then always check the container,
// because a restore or a rollback can bring the old credential back.
func rotated(a applied.Argument) applied.Argument {
	return applied.Argument{Name: "@rotated." + a.Name, Value: "yes"}
}

// doubtful are the declared credentials for which the record alone does not show that the container has them.
func (c rootCredentials) doubtful(r applied.Record) []applied.Argument {
	return lists.Filter([]applied.Argument{c.password(), c.keys()}, func(a applied.Argument) bool {
		return a.Value != "" && (r.Value(rotated(a).Name) != "" || r.Compare(a) != applied.Same)
	})
}

// heldBy reports whether root has one of the credentials.
func (c rootCredentials) heldBy(root guestconf.Root, r applied.Record, name string) bool {
	if name == rootPassword {
		return root.HasPassword(c.secret.Reveal())
	}
	missing, revoked := root.CompareKeys(c.lines, r.Value(rootKeys))
	return len(missing)+len(revoked) == 0
}

// inContainer runs rootScript. pct exec does the same, but needs most of a second to start.
func inContainer(id int, args ...string) transport.Command {
	return transport.Command{
		Argv:    append([]string{"lxc-attach", "-n", strconv.Itoa(id), "--clear-env", "--", "/bin/sh", "-c", rootScript, "sh"}, args...),
		Timeout: 20 * time.Second,
	}
}

var errNoShell = errors.New("/bin/sh cannot read root's files")

func readRoot(ctx context.Context, t module.Target, d guest.Detail) (guestconf.Root, error) {
	switch {
	case d.Template:
		return guestconf.Root{}, fmt.Errorf("%s is a template", d)
	case !d.Running():
		return guestconf.Root{}, fmt.Errorf("%s is not running", d)
	case d.Lock != "": // it may be frozen
		return guestconf.Root{}, fmt.Errorf("%s is locked (%s)", d, d.Lock)
	}
	r, err := members.Try(ctx, t, d.Node, inContainer(d.ID, "read"))
	if err != nil || r.Exit != 0 { // the output may hold the hash, and any text that the container chooses
		return guestconf.Root{}, fmt.Errorf("%w in %s", errNoShell, d)
	}
	hash, keys, _ := strings.Cut(string(r.Stdout), "\n")
	return guestconf.Root{Hash: hash, Keys: keys}, nil
}

// wasStopped is not 0 if a plan of this process has seen the container without a process. That plan could not show what
// the container's files lack, so the run must not change them unannounced.
func (p *planning) wasStopped() *atomic.Int64 {
	return p.t.Memory().Counter("was stopped " + p.t.Cluster().Name + " " + guestID(p.ID))
}

// starting returns the change that leaves the container running; nil if there is none.
func (p *planning) starting(changes []module.Change) *module.Change {
	at := slices.IndexFunc(changes, func(c module.Change) bool { return c.ID == guestID(p.ID)+"/start" || c.ID == sitegate.CreationID(p.ID) })
	if at < 0 || p.State == stateStopped || p.template() {
		return nil
	}
	return &changes[at]
}

// planNewRoot gives a new clone its credentials after its first start.
func (p *planning) planNewRoot(changes []module.Change) []module.Change {
	if !p.root.declared() {
		return changes
	}
	p.wasStopped().Store(1)
	if start := p.starting(changes); start != nil && p.Clone != 0 && p.restore == nil {
		return append(changes, p.settingRoot(start.Host, p.root.doubtful(applied.Record{}), nil))
	}
	return changes
}

// planRoot adds the change of root's credentials to a task's changes. It returns the record with what it has learnt.
func (p *planning) planRoot(g guest.Guest, r applied.Record, changes []module.Change) (applied.Record, []module.Change) {
	doubtful := p.root.doubtful(r)
	if len(doubtful) == 0 {
		return r, changes
	}
	node, d := p.nodeOf(g)
	root, unread := guestconf.Root{}, node.Err
	if unread == nil {
		root, unread = readRoot(p.ctx, p.t, d)
	}
	var due []applied.Argument
	for _, a := range doubtful {
		switch state := r.Compare(a); {
		case state == applied.Unknown && (unread != nil || !p.wasEdited(g, root, r, a)):
			r = p.assumeApplied(g, root, unread == nil, r, a)
		case unread != nil && state == applied.Same:
		case unread != nil || !p.root.heldBy(root, r, a.Name):
			due = append(due, a)
		case state == applied.Edited:
			r = r.With(a, rotated(a))
		}
	}
	if !d.Running() {
		p.wasStopped().Store(1)
	}
	switch {
	case len(due) == 0:
	case !d.Running() && p.starting(changes) != nil:
		changes = append(changes, p.settingRoot(g.Node, due, nil))
	case unread != nil:
		p.reportRoot(d, r, due, unread)
	case p.wasStopped().Load() != 0:
		p.reportRoot(d, r, due, errors.New("the container was not running when the plan was made"))
	default: // before a shutdown
		missing, revoked := root.CompareKeys(p.root.lines, r.Value(rootKeys))
		present := append(lists.Without(p.root.lines, missing...), revoked...)
		changes = slices.Insert(changes, 0, p.settingRoot(g.Node, due, present))
	}
	return r, changes
}

// mayHaveDeclaredRoot reports whether a container without a record can have got root's credentials from its task.
func (p *planning) mayHaveDeclaredRoot(g guest.Guest) bool {
	return p.Clone == 0 && guestconf.Parse(g.Kind, p.texts[g.ID]).Next["ostype"] != "unmanaged"
}

// wasEdited reports whether the files of a container without a record show that it was created with another credential.
// What somebody has changed in the container since is no edit of the site, and must not be undone.
func (p *planning) wasEdited(g guest.Guest, root guestconf.Root, r applied.Record, a applied.Argument) bool {
	if !p.mayHaveDeclaredRoot(g) || p.root.heldBy(root, r, a.Name) {
		return false
	}
	if a.Name == rootPassword {
		return root.HasInitialPassword()
	}
	_, revoked := root.CompareKeys(p.root.lines, "")
	return len(revoked) > 0
}

// assumeApplied takes a declared credential as the baseline of a container without a record. A missing key is reported
// instead: the site may have added it, or somebody may have revoked it in the container.
func (p *planning) assumeApplied(g guest.Guest, root guestconf.Root, read bool, r applied.Record, a applied.Argument) applied.Record {
	switch {
	case !read || p.root.heldBy(root, r, a.Name):
	case a.Name == rootKeys && p.mayHaveDeclaredRoot(g):
		missing, _ := root.CompareKeys(p.root.lines, "")
		add := `umask 077; mkdir -p ~root/.ssh; printf "\n%s\n" "$@" >>~root/.ssh/authorized_keys`
		p.t.Output().Found(finding.Finding{
			Subject: a.Name + " of " + g.String(), State: finding.Overruled, Code: applied.NotInEffect,
			Text: fmt.Sprintf("root of %s lacks these ssh_keys: %s", g, keyLabels(missing)),
			Fix: fmt.Sprintf("remove them from the task, or run on %s: pct exec %d -- sh -c %s sh %s",
				g.Node, g.ID, shellescape.Quote(add), shellescape.QuoteCommand(missing)),
		})
		return r
	default:
		p.t.Warn(g.Node, fmt.Sprintf("%s of %s differs from the task, and may have been changed in the container. "+
			"pxrun leaves it; after the next apply, it applies each further edit", a.Name, g))
	}
	return r.With(a)
}

func (p *planning) reportRoot(d guest.Detail, r applied.Record, due []applied.Argument, why error) {
	for _, a := range due {
		fix := "apply again"
		switch {
		case errors.Is(why, errNoShell):
			fix = "set it in the container yourself"
		case d.Template:
			fix = recreateGuest
		case !d.Running():
			fix = fmt.Sprintf("run on %s: pct start %d, and apply again", d.Node, d.ID)
		}
		if r.Compare(a) == applied.Edited {
			fix += ". " + r.HowToAccept(a.Name)
		}
		p.t.Output().Found(finding.Finding{
			Subject: a.Name + " of " + d.String(), State: finding.Pending, Code: applied.NotInEffect,
			Text: fmt.Sprintf("the argument %s of %s is not in effect: %v", a.Name, d, why), Fix: fix,
		})
	}
}

// keyLabels names keys by their fingerprints and comments.
func keyLabels(lines []string) string {
	return cmp.Or(strings.Join(lists.Map(lines, func(line string) string {
		key, _ := sshkey.Parse(line)
		return strings.TrimSpace(key.Fingerprint + " " + key.Comment)
	}), ", "), "none")
}

// settingRoot is the change that sets some credentials. present are the managed keys that root is known to have.
func (p *planning) settingRoot(node string, due []applied.Argument, present []string) module.Change {
	l, names := p.lifecycle, lists.Map(due, func(a applied.Argument) string { return a.Name })
	c := module.Change{
		ID: guestID(p.ID) + "/root", Host: node, Action: module.Update, Slots: nodeSlots(node),
		Summary: fmt.Sprintf("set root's %s in %s", strings.Join(names, " and "), l), Impact: module.Impact{Access: accessKeys},
		Apply: l.withGuest(func(ctx context.Context, t module.Target, now observed) error { return l.setRoot(ctx, t, now, due) }),
	}
	after := map[string]string{}
	for _, name := range names {
		after[name] = secret.Masked
	}
	if c.After = after; after[rootKeys] != "" {
		after[rootKeys] = keyLabels(p.root.lines)
		if len(present) > 0 {
			c.Before = map[string]string{rootKeys: keyLabels(present)}
		}
	}
	return c
}

// setRoot writes credentials into the container, and then records them. If the container cannot be entered, the plan that
// follows reports them as not in effect.
func (l *lifecycle) setRoot(ctx context.Context, t module.Target, now observed, due []applied.Argument) error {
	root, unread := readRoot(ctx, t, now.Detail)
	if unread != nil {
		t.Warn(now.Node, "cannot set root's credentials: "+unread.Error())
		return nil //nolint:nilerr // the plan that follows reports it
	}
	id := now.config().Identity(l.ID)
	r, err := recordOf(ctx, t, now.Node, id)
	if err != nil {
		return err
	}
	for _, a := range due {
		if !l.root.heldBy(root, r, a.Name) {
			input := root.WithKeys(l.root.lines, r.Value(rootKeys))
			c := inContainer(l.ID, "keys", strconv.Itoa(len(input)))
			if a.Name == rootPassword {
				c, input = inContainer(l.ID, "password"), guestconf.RootHash(a.Value)+"\n"
			}
			c.Stdin = []byte(input)
			if _, err := members.Run(ctx, t, now.Node, fmt.Sprintf("set root's %s in %s", a.Name, now), c); err != nil {
				return err
			}
		}
		if r.Compare(a) != applied.Same {
			r = r.With(a, rotated(a))
		}
	}
	return withIdentity(r, id).Write(ctx, t, now.Node)
}
