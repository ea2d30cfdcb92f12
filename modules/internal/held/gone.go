package held

import (
	"context"
	"fmt"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/plan/depends"
	"github.com/pxrun/pxrun/internal/plan/finding"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// NotBack is StillLost for what only refers to a guest. In a recovery it also holds for a guest without a backup, which
// must not cost the other guests of a task their pool, HA or backups.
func NotBack(ctx context.Context, t module.Target, change string, id int) (bool, error) {
	if lost, err := StillLost(ctx, t, change, id); lost || err != nil {
		return lost, err
	}
	coming := forecast.LastOf(t, fmt.Sprint("guest/", id)) != nil || forecast.Of(t).Awaits(forecast.Guests)
	if coming || !depends.InRecovery(t) {
		return false, nil
	}
	t.Output().Found(finding.Finding{
		Subject: change, State: finding.Pending, Text: fmt.Sprintf("%s is skipped: guest %d has not been recovered", change, id),
		Fix: "create the guest again, or remove it from the site",
	})
	return true, nil
}
