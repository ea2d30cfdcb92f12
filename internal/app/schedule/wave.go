package schedule

import (
	"slices"
	"time"
)

// Wave is a set of clusters that are upgraded before those of the next.
type Wave struct {
	Name     string
	Clusters []string
	// Soak is how long they must run well before the next wave begins.
	Soak        time.Duration
	MaxParallel int
}

// WaveOf is the wave that has a cluster; nil if none has.
func WaveOf(waves []Wave, cluster string) *Wave {
	for i, w := range waves {
		if slices.Contains(w.Clusters, cluster) {
			return &waves[i]
		}
	}
	return nil
}
