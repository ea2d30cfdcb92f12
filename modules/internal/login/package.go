package login

import (
	"context"
	_ "embed"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// needsScript names the installed packages that a login as the user $1 needs: those of its programs, of the services that bring the
// network up, and of the user database if the user is not a local one. Before the merge of /usr, dpkg knows some without it.
//
//go:embed package_needs.sh
var needsScript string

// always are needed whatever dpkg says of single files.
var always = []string{"openssh-server", "openssh-sftp-server"}

// replacements take the place of a package that a login needs.
var replacements = map[string][]string{
	"ifupdown": {"ifupdown2", "ifupdown-ng"}, "ifupdown2": {"ifupdown", "ifupdown-ng"}, "sudo": {"sudo-ldap"}, "sudo-ldap": {"sudo"},
}

// Packages judges what apt would remove and install.
func Packages(ctx context.Context, t module.Target, allowed []string, gate string, removed, installed []string) error {
	if len(removed) == 0 {
		return nil
	}
	g, err := New(ctx, t, allowed)
	if err != nil {
		return err
	}
	f, err := g.readFacts(ctx)
	if err != nil {
		return err
	}
	out, err := g.run(ctx, transport.Command{Script: needsScript, Argv: []string{g.user.Name}, Timeout: readLimit})
	if err != nil {
		return err
	}
	needed := slices.Clone(always)
	for line := range strings.Lines(out) {
		owners, _, _ := strings.Cut(line, ": ")
		for owner := range strings.SplitSeq(owners, ", ") {
			name, _, _ := strings.Cut(owner, ":")
			needed = append(needed, name)
		}
	}
	var losses []loss
	for _, name := range removed {
		name, _, _ = strings.Cut(name, ":")
		replaced := lists.Overlap(replacements[name], installed)
		if why := "apt would remove " + name; slices.Contains(needed, name) && !replaced {
			losses = append(losses, f.lose(why)...)
		} else if name == "openssh-client" && len(f.peers) > 0 {
			losses = append(losses, loss{of: OfNodes, why: why})
		}
	}
	return g.settle(gate, losses)
}

// Afterwards proves a new login after a change that has no way back.
func Afterwards(t module.Target, allowed []string, c *module.Change) {
	(&Guard{t: t, allowed: allowed}).attend(c, wayBack{})
}
