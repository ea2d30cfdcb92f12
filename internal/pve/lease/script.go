package lease

import (
	_ "embed"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/internal/remote/transport"
)

// script does one step on one host. Arguments: what to do (take, claim, keep, leave, drop), the run, the seconds a lease
// lasts, the mount point of pmxcfs, the folder for local files, the host's name, the owner as one line of JSON, the holder
// (engine.Owner.Holder), the lease's number, Config.Yield. claim
// and leave are take and drop of the local lease alone; look tells who else has a lease, and writes nothing.
//
// It answers with lines: "boot ID" with the id of the host's boot; "local ok", "cluster ok", or "new" in place of "ok" when there was no
// lease of this run; "cluster away" while pmxcfs cannot be written; "cluster none" on a
// host without a cluster; "cluster later" where claim and leave left out a cluster; "local held LEFT" or "cluster held
// LEFT" with the seconds that the lease has to go, followed by the file of whoever has it; "… busy" when the guard stayed
// taken; "local off" on a host that powers off; "alias NAME" when this run has the local lease under another host name.
//
// A lease is the caller's if run and holder match. Taking one that has run out raises its number, which the line "number N" reports. A
// renewal with a lower number than the file's is refused. Files without holder and number, of older versions, count as "" and 0.
//
// The local lease is a file that the shell makes itself, with O_EXCL: of many that try, one makes it. Its clock is the
// host's uptime, which nobody sets, together with the id of the boot: a lease of an earlier boot is over. Nobody but its
// run touches a lease before its end. The run itself renews and removes it freely while a quarter of it is left; later
// than that, and for a lease that has ended, it is judged again and written under a guard. So none of this hangs on how
// long a program takes, unless that is half a minute.
//
// A file without content is about to be written, or was left by a shell that was killed in between. It is given a sixth
// of the lease's time. Whoever makes the file and took long looks at it again, lest that time had passed.
//
// In pmxcfs a lease is always written under a guard: a lock directory as Proxmox itself uses them, made atomically over
// the cluster, expiring after 120 s without a holder. Such a lock knows nodes, not controllers, which is why it only
// guards the file that does. Its time is the nodes' clock, for their uptimes have nothing in common. Local guards are
// directories that carry a time slot in their name: a guard whose holder was killed is out of date two slots later, and
// is never taken away from anyone. The slot before and the one after are looked at too, since two contenders may stand
// on different sides of the turn.
//
// Programs cost a busy host more than the tasks that the lease is for, so on a host without a cluster taking a free lease
// starts none and giving it back starts one. For the same reason the script must not say the shell's own process id: it
// would be run by a shell of its own.
//
// A connection that is cut takes neither guard nor lease into limbo: the script ignores the signals that come of it.
//
// Everybody may make folders below /run/lock. One that somebody else made is not used: its owner could put links where
// root writes.
//
//go:embed lease.sh
var script string

// stepTimeout bounds one step on one host: longer than the guard is waited for.
const stepTimeout = 60 * time.Second

func (h *holding) command(verb, host string) transport.Command {
	h.mu.Lock()
	defer h.mu.Unlock()
	l := h.l
	return transport.Command{
		Script:  script,
		Argv:    []string{verb, h.run, strconv.Itoa(int(l.cfg.TTL / time.Second)), l.cfg.Pmxcfs, l.cfg.Local, host, string(h.owner), h.holder, strconv.Itoa(h.number), l.cfg.Yield},
		Mutates: verb != "look",
		Timeout: stepTimeout,
	}
}
