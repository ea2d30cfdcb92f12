package health

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// MissingFix is a security update that a node has not installed.
type MissingFix struct {
	Node, Package, Installed string
	// The known causes. The caller of ReadMissingFixes sets HeldByArgument.
	Rejected, HeldByApt, HeldByArgument bool
}

// Key stays the same until the package is upgraded, even if a newer fix is published.
func (f MissingFix) Key() string { return f.Package + "=" + f.Installed }

// Blocked reports whether the next upgrade is known to leave the update out.
func (f MissingFix) Blocked() bool { return f.Rejected || f.HeldByApt || f.HeldByArgument }

// Advice gives the cause and the fix.
func (f MissingFix) Advice() string {
	switch {
	case f.Rejected:
		return "this version is blocked after a rollback. To install it: " + packages.HowToAllow(f.Package)
	case f.HeldByArgument:
		return "the package is listed in the upgrade's \"hold\" argument. Remove it from that list, and run apt-mark unhold " + f.Package
	case f.HeldByApt:
		return "the package is on hold in apt. Run apt-mark unhold " + f.Package
	}
	return "apt keeps the package back, or no upgrade has finished. To see why, run apt-get -s install " + f.Package
}

// ReadMissingFixes adds the rejected security updates, which apt does not list as upgradable, to a node's pending ones.
// It sends nothing if there is neither.
func ReadMissingFixes(ctx context.Context, connect Connector, n NodeMaintenance, rejected []Rejected) ([]MissingFix, error) {
	if n.Updates == nil {
		return nil, errors.New("the pending updates are unknown")
	}
	if len(n.Updates.Security)+len(rejected) == 0 {
		return nil, nil
	}
	conn, err := connect(ctx, n.Node)
	if err != nil {
		return nil, err
	}
	read := transport.Command{
		Script: missingFixesScript, Argv: lists.Map(rejected, func(r Rejected) string { return r.Package }), Timeout: 30 * time.Second,
	}
	r, err := conn.Run(ctx, read)
	if err := cmp.Or(err, r.Err(read)); err != nil {
		return nil, err
	}
	return parseMissingFixes(string(r.Stdout), n), nil
}

const missingFixesScript = `dpkg-query -W -f '${Package} ${Version} ${db:Status-Status}\n' || exit 1
echo '#'
apt-mark showhold || exit 1
echo '#'
[ $# = 0 ] || apt-cache madison "$@"`

func parseMissingFixes(text string, n NodeMaintenance) []MissingFix {
	const madisonColumns = 3
	versions, rest, _ := strings.Cut(text, "#\n")
	holds, offers, _ := strings.Cut(rest, "#\n")
	installed := pve.ParsePresentPackages([]byte(versions))
	names := slices.Clone(n.Updates.Security)
	for line := range strings.Lines(offers) {
		columns := lists.Map(strings.Split(line, "|"), strings.TrimSpace)
		if len(columns) != madisonColumns || !strings.Contains(columns[2], "-security/") {
			continue
		}
		if have := installed[columns[0]]; have != "" && !packages.AtLeast(have, columns[1]) {
			names = lists.AppendNew(names, columns[0])
		}
	}
	return lists.Map(names, func(name string) MissingFix {
		return MissingFix{
			Node: n.Node, Package: name, Installed: installed[name],
			Rejected: !slices.Contains(n.Updates.Packages, name), HeldByApt: slices.Contains(strings.Fields(holds), name),
		}
	})
}
