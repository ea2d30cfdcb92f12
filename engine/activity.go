package engine

import "github.com/pxrun/pxrun/internal/plan/watch"

// beginActivity records what the run is doing on a host, for the checks that watch for incidents. The returned
// function restores the previous activity.
func (r *run) beginActivity(host string, a watch.Activity) (end func()) {
	previous, _ := r.activity.Swap(host, a)
	return func() { r.activity.Store(host, previous) }
}

// BeginActivity implements watch.ActivityKeeper.
func (t *target) BeginActivity(host string, a watch.Activity) (end func()) {
	if t.isPlanning() {
		return func() {}
	}
	return t.run.beginActivity(host, a)
}

// Activity implements watch.ActivityKeeper.
func (t *target) Activity(host string) watch.Activity {
	if t.isPlanning() {
		return watch.Idle
	}
	value, _ := t.run.activity.Load(host)
	a, _ := value.(watch.Activity)
	return a
}
