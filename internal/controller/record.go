package controller

import (
	"context"

	"github.com/pxrun/pxrun/internal/journal"
)

// Record reads a run from the state folder.
func (c *Controller) Record(_ context.Context, _ Request, id string) (*journal.Record, error) {
	store, err := c.Store()
	if err != nil {
		return nil, err
	}
	return store.Load(id)
}
