package scheduler

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/pxrun/pxrun/internal/app/controller"
)

const (
	// giveUpWithin bounds the wait for claims to be given up after their runs have stopped.
	giveUpWithin = 20 * time.Second
	giveUpPoll   = 100 * time.Millisecond
)

// HandOver is called before this machine shuts down. It stops the machine's detached and scheduled runs so that
// another controller can continue them, and returns their IDs. It then waits until their processes have given up their
// claims on the board, because they need the network for that.
func HandOver(ctx context.Context, c *controller.Controller) ([]string, error) {
	ids, err := c.HandOver(ctx)
	if err != nil {
		return ids, err
	}
	store, err := c.Store()
	if err != nil {
		return ids, err
	}
	state, err := c.StateDir()
	if err != nil {
		return ids, err
	}
	ctx, cancel := context.WithTimeout(ctx, giveUpWithin)
	defer cancel()
	for _, id := range ids {
		if run, unread := store.Info(id); unread == nil && run.Schedule != "" {
			err = errors.Join(err, awaitWorkers(ctx, state, run.Schedule))
		}
	}
	return ids, err
}

// awaitWorkers waits until no process on this machine works on the named schedule. Such a process holds a lock file in
// its site's folder under the state folder.
func awaitWorkers(ctx context.Context, state, name string) error {
	sites, _ := os.ReadDir(filepath.Join(state, "schedules")) // none before the first tick
	for _, site := range sites {
		lock := workLock(filepath.Join(state, "schedules", site.Name()), name)
		if _, err := os.Stat(lock.Path()); err != nil {
			continue
		}
		_, err := lock.TryRLockContext(ctx, giveUpPoll)
		if err = errors.Join(err, lock.Close()); err != nil {
			return fmt.Errorf("schedule %s is still locked, so another controller may have to wait until the lock expires: %w", name, err)
		}
	}
	return nil
}
