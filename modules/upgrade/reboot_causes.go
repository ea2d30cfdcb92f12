package upgrade

import (
	"context"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/modules/internal/forecast"
)

// Upgrades and the module kernel declare whether they need a reboot. Other tasks may need one without knowing it: package
// may install a kernel, and a command may pin one. After such a task, the plan shows a conditional reboot, and the run
// decides from the node's state.

const comingPerhaps = "an earlier task may make a reboot necessary, which the run checks afterwards"

// bootFile matches the files that choose the kernel of the next boot.
var bootFile = lazy.Compile(`^/(boot|etc/kernel|etc/grub\.d|etc/default/grub(\.d)?)(/|$)`)

// otherRebootCauses names, in a few words each, the undeclared changes of a host that may make a reboot necessary.
func otherRebootCauses(earlier forecast.Earlier) (causes []string) {
	for _, name := range forecast.Each[forecast.RebootCause](earlier) {
		causes = lists.AppendNew(causes, string(name))
	}
	if earlier.Will(forecast.Upgrades) { // Commands often surround an upgrade, and must not cost drain = "auto" its purpose.
		return causes
	}
	if c, found := earlier.Find(func(c forecast.Change) bool { return bootFile.MatchString(c.Path().File) }); found {
		causes = append(causes, c.Path().File)
	}
	if earlier.May(forecast.Opaque) || earlier.Awaits(forecast.Installs) || earlier.AwaitsKind("kernel") {
		causes = append(causes, "an earlier task")
	}
	return causes
}

// mayBecomeNecessary reports whether such changes turn the decision for the node's present state into a forecast.
func mayBecomeNecessary(ctx context.Context, t module.Target, args rebootArgs, now decision) bool {
	host := t.Host().Name
	earlier := forecast.Of(t).On(host)
	switch {
	case module.AsksOnlyForWork(ctx): // Those changes are work themselves.
		return false
	case now.restart && !args.Fallback: // The reboot is certain. Only a fallback's pins depend on the kernel to come.
		return false
	case len(alone(t, host)) > 0: // The task is refused only if a node turns out to need its reboot.
		return false
	}
	return len(otherRebootCauses(earlier)) > 0
}
