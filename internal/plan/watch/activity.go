package watch

import "github.com/pxrun/pxrun/engine/module"

// Activity is what a run is currently doing to a host. It determines whether an unresponsive host counts as an
// incident.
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

// ExpectReboot marks a host as rebooting until end is called, so that it is allowed to be unreachable.
func ExpectReboot(t module.Target, host string) (end func()) {
	if keeper, ok := t.(ActivityKeeper); ok {
		return keeper.BeginActivity(host, Rebooting)
	}
	return func() {}
}
