package engine

import "github.com/pxrun/pxrun/engine/module"

// beginActivity records what the run is doing on a host, for the checks that watch for incidents. The returned
// function restores the previous activity.
func (r *run) beginActivity(host string, a module.Activity) (end func()) {
	previous, _ := r.activity.Swap(host, a)
	return func() { r.activity.Store(host, previous) }
}

// BeginActivity implements module.Upgrade.
func (t *target) BeginActivity(host string, a module.Activity) (end func()) {
	if t.isPlanning() {
		return func() {}
	}
	return t.run.beginActivity(host, a)
}

// Activity implements module.Upgrade.
func (t *target) Activity(host string) module.Activity {
	if t.isPlanning() {
		return module.Idle
	}
	value, _ := t.run.activity.Load(host)
	a, _ := value.(module.Activity)
	return a
}
