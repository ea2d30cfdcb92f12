package members_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/modules/internal/members"
	"github.com/stretchr/testify/require"
)

func TestAskTakesTheFirstAnswer(t *testing.T) {
	delays := map[string]time.Duration{"slow": 7 * time.Second, "dead": time.Minute}
	for name, c := range map[string]struct {
		nodes      []string
		want, fail string
		took       time.Duration
		asked      int32
	}{
		"a healthy node alone":     {nodes: []string{"well", "slow"}, want: "well", asked: 1},
		"the next after a failure": {nodes: []string{"inquorate", "well", "slow"}, want: "well", asked: 2},
		"beside silent nodes":      {nodes: []string{"dead", "dead", "well"}, want: "well", took: 10 * time.Second, asked: 3},
		"a slow node still counts": {nodes: []string{"slow", "dead"}, want: "slow", took: 7 * time.Second, asked: 2},
		"no answer":                {nodes: []string{"dead", "inquorate"}, fail: "dead", took: time.Minute, asked: 2},
		"no node":                  {fail: "no node is available to query"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var asked atomic.Int32
				began := time.Now()
				got, err := members.Ask(t.Context(), c.nodes, func(ctx context.Context, node string) (string, error) {
					asked.Add(1)
					select {
					case <-ctx.Done():
						return "", ctx.Err()
					case <-time.After(delays[node]):
					}
					if node == "dead" || node == "inquorate" {
						return "", errors.New(node)
					}
					return node, nil
				})
				if c.fail != "" {
					require.EqualError(t, err, c.fail)
				}
				require.Equal(t, c.want, got)
				require.Equal(t, c.took, time.Since(began))
				require.Equal(t, c.asked, asked.Load())
			})
		})
	}
}
