package members

import (
	"context"
	"errors"

	"github.com/pxrun/pxrun/engine/module"
)

// RevertAfter applies a change that reverts temporary changes, because another change has failed. It returns that failure.
func RevertAfter(ctx context.Context, t module.Target, failure error, revert module.Change) error {
	if err := revert.Apply(ctx, t); err != nil {
		return errors.Join(failure, err)
	}
	t.Warn(revert.Host, "after the failure: "+revert.Summary)
	return &module.RevertedError{Cause: failure, By: &revert}
}
