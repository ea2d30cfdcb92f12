package packages

import (
	"context"
	_ "embed"
	"strconv"
	"sync"
	"time"

	"github.com/pxrun/pxrun/internal/base/shellfile"
	"github.com/pxrun/pxrun/internal/remote/transport"
)

// FreshLists is the age up to which an upgrade trusts the package lists, unless it sets max_age.
const FreshLists = time.Hour

// refreshCommand refreshes lists that count as fresh. Older lists are left to the run, which checks the repositories
// first. After a failure the lists count as old, so that the run tries again and does not report a node as up to date.
var refreshCommand = transport.Command{
	Argv: []string{strconv.Itoa(int(FreshLists.Seconds()))}, Mutates: true, Timeout: 3 * time.Minute,
	Script: shellfile.Fill(refreshFile, "list_age", listAge, "lists_dir", listsDir) + "\n",
}

//go:embed refresh.sh
var refreshFile string

// Refresher refreshes the package lists of each host once, before a plan first reads them.
type Refresher struct {
	// Warn reports a refresh that has failed.
	Warn func(text string)

	mu   sync.Mutex
	done map[string]func() error
}

func (r *Refresher) refreshOnce(ctx context.Context, host string, conn transport.Conn) error {
	r.mu.Lock()
	if r.done == nil {
		r.done = map[string]func() error{}
	}
	refresh, known := r.done[host]
	if !known {
		refresh = sync.OnceValue(func() error { return r.refreshLists(ctx, host, conn) })
		r.done[host] = refresh
	}
	r.mu.Unlock()
	err := refresh()
	if !known {
		return err
	}
	return nil // a read that is repeated after a lost connection must not fail again
}

func (r *Refresher) refreshLists(ctx context.Context, host string, conn transport.Conn) error {
	result, err := conn.Run(ctx, refreshCommand)
	if err == nil && result.Exit != 0 {
		r.Warn(host + ": apt-get update failed, so the package lists count as outdated: " + Complaint(result.Stderr))
	}
	return err
}
