package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/pxrun/pxrun/internal/pve"
	"github.com/pxrun/pxrun/internal/pve/frame"
	"github.com/pxrun/pxrun/internal/pve/major"
	"github.com/pxrun/pxrun/internal/pve/packages"
	"github.com/pxrun/pxrun/internal/pve/patch"
)

// NodeUpdates is the part of a node's maintenance that concerns its packages.
type NodeUpdates struct {
	Hostname string
	// Time is the node's clock.
	Time time.Time
	// Updates and Reboot are nil if they are unknown. Err then says why.
	Updates *Updates
	Reboot  *Reboot
	Err     error
	// Unfinished describes an installation that has not ended; "" if there is none.
	Unfinished string
}

// ReadUpdates judges a node's packages as ReadWithMaintenance does, and also each of its repositories.
// It reads nothing else, and leaves even apt's cache unchanged.
func ReadUpdates(ctx context.Context, host string, connect Connector) NodeUpdates {
	reads := slices.Concat(packages.QuickBootReads(), []frame.Read{
		pve.IdentityRead, packages.UncachedUpgradableRead("u_updates"), patch.RepositoriesRead("u_repositories"), major.UnfinishedRead, subscriptionRead,
	})
	n := readNode(ctx, host, untilDeadline(ctx, probeOf(reads)), connect)
	if n.Err != nil {
		return NodeUpdates{Err: n.Err}
	}
	found := NodeUpdates{Hostname: n.Hostname, Time: n.Time, Unfinished: n.unfinished().String()}
	kernels, err := packages.ParseBoot(n.answers)
	if found.Err = cmp.Or(err, requireNextKernel(kernels)); found.Err == nil {
		due, reasons := kernels.Reboot(packages.RebootAuto)
		found.Reboot = &Reboot{Due: due, Reasons: reasons}
	}
	var u Maintenance
	u.subscription(n) // the updates depend on it
	if found.Updates = u.updates(n, UpdateCache{}, kernels.Rejected); found.Updates == nil {
		found.Err = errors.New(u.Findings[len(u.Findings)-1].Saw)
		return found
	}
	text, err := n.text("u_repositories")
	if err != nil {
		found.Err = cmp.Or(found.Err, fmt.Errorf("cannot read apt's repositories: %w", err))
	}
	found.Updates.Incomplete = cmp.Or(found.Updates.Incomplete, IncompleteLists(found.Updates.Age, patch.ParseRepositories(text)))
	return found
}
