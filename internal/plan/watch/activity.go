package watch

import "github.com/pxrun/pxrun/engine/module"

// Activity is what a run is doing to a host right now. It decides what the host's silence means.
type Activity int

const (
	// Idle is a host on which no task of a rolling block runs.
	Idle Activity = iota
	// Working is a host whose tasks run. They have their own time limits, and a hook may reboot the host.
	Working
	// Rebooting is a host whose return from a reboot the run is waiting for.
	Rebooting
)

// ActivityKeeper is a target that knows the activity of each host.
type ActivityKeeper interface {
	Activity(host string) Activity
	BeginActivity(host string, a Activity) (end func())
}

// ActivityOf is Idle if the target does not know.
func ActivityOf(t module.Target, host string) Activity {
	if keeper, ok := t.(ActivityKeeper); ok {
		return keeper.Activity(host)
	}
	return Idle
}

// ExpectReboot excuses the silence of a host until end is called.
func ExpectReboot(t module.Target, host string) (end func()) {
	if keeper, ok := t.(ActivityKeeper); ok {
		return keeper.BeginActivity(host, Rebooting)
	}
	return func() {}
}
